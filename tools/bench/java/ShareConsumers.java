import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ShareGroupDescription;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Share consumers with their default settings accept records from the beginning of a topic. The measurement begins when each
 * has had its first records, and counts confirmed acknowledgements.
 *
 * ShareConsumers SERVERS TOPIC BROKER_PID CONSUMERS RECORDS SECONDS
 */
public class ShareConsumers {
    static final String GROUP = UUID.randomUUID().toString();
    static final AtomicLong accepted = new AtomicLong();

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Admin admin = Admin.create(Map.of("bootstrap.servers", arguments[0]));
        var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, GROUP), List.of(earliest))).all().get();
        int consumers = Integer.parseInt(arguments[3]);
        CountDownLatch ready = new CountDownLatch(consumers);
        for (int n = 0; n < consumers; n++) {
            new Thread(() -> consume(arguments[0], arguments[1], ready)).start();
        }
        ready.await();
        int epoch = describe(admin).groupEpoch();
        long before = accepted.get();
        double cpu = cpu(arguments[2]);
        long start = System.nanoTime();
        long end = start + Long.parseLong(arguments[5]) * 1_000_000_000;
        while (accepted.get() < Long.parseLong(arguments[4]) && System.nanoTime() < end) {
            Thread.sleep(10);
        }
        System.out.println("records=" + (accepted.get() - before) + " seconds=" + (System.nanoTime() - start) / 1e9);
        System.out.println("broker_cpu=" + (cpu(arguments[2]) - cpu));
        ShareGroupDescription group = describe(admin);
        System.out.println("members=" + group.members().size() + " epoch_changes=" + (group.groupEpoch() - epoch));
        Runtime.getRuntime().halt(0);
    }

    static void consume(String servers, String topic, CountDownLatch ready) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", GROUP);
        var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.setAcknowledgementCommitCallback((offsets, error) -> {
            if (error == null) {
                offsets.values().forEach(confirmed -> accepted.addAndGet(confirmed.size()));
            }
        });
        consumer.subscribe(List.of(topic));
        while (consumer.poll(Duration.ofSeconds(1)).isEmpty()) {
            Thread.yield();
        }
        consumer.commitSync();
        ready.countDown();
        try {
            ready.await();
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
        while (true) {
            consumer.poll(Duration.ofSeconds(1));
        }
    }

    static ShareGroupDescription describe(Admin admin) throws Exception {
        return admin.describeShareGroups(List.of(GROUP)).all().get().get(GROUP);
    }

    /** The user and system time of a process, in seconds. */
    static double cpu(String pid) throws Exception {
        String stat = Files.readString(Path.of("/proc", pid, "stat"));
        String[] fields = stat.substring(stat.lastIndexOf(')') + 2).split(" ");
        return (Long.parseLong(fields[11]) + Long.parseLong(fields[12])) / 100.0;
    }
}
