import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

/**
 * RunScript SCRIPT CHECKPOINTS runs a script of `ottla job export` on a Flink cluster inside this process, as Flink's
 * SQL client does on a real one. It continues at the latest checkpoint in the directory.
 */
public class RunScript {
    private static final Pattern SET = Pattern.compile("SET '(.*)' = '(.*)'");
    private static final Map<String, String> SETTINGS = Map.of(
        "parallelism.default", "1",
        "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
        "jobmanager.bind-host", "localhost",
        "jobmanager.rpc.address", "localhost",
        "taskmanager.bind-host", "localhost",
        "taskmanager.host", "localhost",
        "rest.bind-address", "localhost",
        "rest.address", "localhost");

    public static void main(String[] arguments) throws Exception {
        Path checkpoints = Files.createDirectories(Path.of(arguments[1]).toAbsolutePath());
        var settings = Configuration.fromMap(SETTINGS);
        settings.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        latest(checkpoints).ifPresent(path -> settings.setString("execution.state-recovery.path", path.toString()));
        var flink = TableEnvironment.create(settings);
        for (String statement : Files.readString(Path.of(arguments[0])).strip().split(";(\n+|$)")) {
            var set = SET.matcher(statement);
            if (set.matches()) {
                flink.getConfig().set(set.group(1), set.group(2));
            } else {
                flink.executeSql(statement).await();
            }
        }
    }

    private static Optional<Path> latest(Path checkpoints) throws IOException {
        try (var files = Files.walk(checkpoints)) {
            return files.filter(file -> file.endsWith("_metadata"))
                .max(Comparator.comparingLong(file -> file.toFile().lastModified()));
        }
    }
}
