import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;

/**
 * RunScripts FILE... starts each script as Flink's SQL client would, at parallelism 2. It prints a line for each, and
 * runs them until its standard input ends.
 */
public class RunScripts {
    private static final Pattern SET = Pattern.compile("SET '(.*)' = '(.*)'");
    private static final List<String> HOSTS = List.of(
            "jobmanager.bind-host", "jobmanager.rpc.address", "taskmanager.bind-host", "taskmanager.host",
            "rest.bind-address", "rest.address");

    public static void main(String[] files) throws IOException {
        for (String file : files) {
            try {
                start(Files.readString(Path.of(file)));
                System.out.println("started");
            } catch (RuntimeException | AssertionError error) {
                System.out.println((file + ": " + error + ": " + error.getCause()).replace('\n', ' '));
            }
        }
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }

    private static void start(String script) {
        var settings = new Configuration();
        settings.setString("parallelism.default", "2");
        settings.setString("restart-strategy.type", "none");
        HOSTS.forEach(key -> settings.setString(key, "localhost"));
        var flink = TableEnvironment.create(settings);
        for (String statement : script.split(";\n+")) {
            var set = SET.matcher(statement);
            if (set.matches()) {
                flink.getConfig().set(set.group(1), set.group(2));
            } else {
                flink.executeSql(statement).getJobClient().ifPresent(job -> job.getJobExecutionResult()
                        .whenComplete((result, error) -> System.err.println(statement + ": " + rootCause(error))));
            }
        }
    }

    private static Throwable rootCause(Throwable error) {
        return error == null || error.getCause() == null ? error : rootCause(error.getCause());
    }
}
