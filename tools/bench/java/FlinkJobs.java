import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.TimeZone;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;

/**
 * FlinkJobs DIR is a Flink cluster in one JVM, with its files in DIR. Each line of its input is the path of a script that
 * ends with a bounded INSERT. It prints "started" when the job is planned and submitted, and "finished" when it has ended.
 */
public class FlinkJobs {
    private static final Map<String, String> JOB = Map.of(
        "parallelism.default", "1",
        "state.backend.type", "rocksdb",
        "execution.checkpointing.mode", "EXACTLY_ONCE",
        "execution.checkpointing.interval", "10 s",
        "execution.checkpointing.incremental", "true",
        "restart-strategy.type", "none",
        "table.local-time-zone", "UTC");
    private static final Map<String, String> CLUSTER = Map.of(
        // What a task manager has with the configuration file of Flink's distribution. An embedded one has 128 MiB.
        "taskmanager.memory.managed.size", "512 mb",
        "jobmanager.bind-host", "localhost",
        "jobmanager.rpc.address", "localhost",
        "taskmanager.bind-host", "localhost",
        "taskmanager.host", "localhost",
        "rest.bind-address", "localhost",
        "rest.address", "localhost",
        "rest.bind-port", "0");

    public static void main(String[] arguments) {
        TimeZone.setDefault(TimeZone.getTimeZone("UTC"));
        try {
            serve(Path.of(arguments[0]));
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private static void serve(Path dir) throws Exception {
        var cluster = new MiniCluster(new MiniClusterConfiguration.Builder()
            .setConfiguration(Configuration.fromMap(CLUSTER)).setNumTaskManagers(1).setNumSlotsPerTaskManager(1).build());
        cluster.start();
        var settings = Configuration.fromMap(JOB);
        settings.setString("execution.target", "remote");
        settings.setString("rest.address", "localhost");
        settings.setString("rest.port", String.valueOf(cluster.getRestAddress().get().getPort()));
        settings.setString("execution.checkpointing.dir", dir.resolve("checkpoints").toUri().toString());
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String script; (script = next(input)) != null; ) {
            var flink = TableEnvironment.create(settings);
            TableResult last = null;
            for (String statement : Files.readString(Path.of(script)).strip().split("(?m);$")) {
                last = flink.executeSql(statement);
            }
            var job = last.getJobClient().orElseThrow().getJobID();
            System.out.println("started");
            cluster.requestJobResult(job).get().toJobExecutionResult(FlinkJobs.class.getClassLoader());
            System.out.println("finished");
        }
    }

    private static String next(BufferedReader input) throws IOException {
        System.out.println("ready");
        return input.readLine();
    }
}
