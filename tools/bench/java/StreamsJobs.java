import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * StreamsJobs DIR runs Kafka Streams applications with exactly_once_v2, one after the other, with their stores in DIR.
 * Each line of its input is "window|notes HOST:PORT INPUT OUTPUT". It prints "started" when the application has its
 * partition, and "finished" when it has committed all input. Then it closes the application and deletes its stores.
 */
public class StreamsJobs {
    @JsonIgnoreProperties(ignoreUnknown = true)
    record Click(String page, String note) {}

    private static final ObjectReader CLICKS = new ObjectMapper().readerFor(Click.class);
    private static final DateTimeFormatter TIME = DateTimeFormatter.ofPattern("uuuu-MM-dd HH:mm:ss").withZone(ZoneOffset.UTC);

    public static void main(String[] arguments) {
        try {
            var input = new BufferedReader(new InputStreamReader(System.in));
            for (String line; (line = next(input)) != null; ) {
                String[] words = line.split(" ");
                run(words[0], words[1], words[2], words[3], arguments[0]);
            }
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
    }

    private static void run(String kind, String node, String input, String output, String dir) throws Exception {
        var builder = new StreamsBuilder();
        var clicks = builder.stream(input, Consumed.with(Serdes.String(), Serdes.ByteArray())).mapValues(StreamsJobs::parse);
        (kind.equals("window") ? window(clicks) : notes(clicks)).to(output);
        var settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, output);
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, node);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, dir);
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        // A static member replaces its predecessor at once, so that a restart does not wait for a session timeout.
        settings.put(StreamsConfig.mainConsumerPrefix("group.instance.id"), "only");
        var streams = new KafkaStreams(builder.build(), settings);
        try (var admin = Admin.create(Map.of("bootstrap.servers", node))) {
            var partition = new TopicPartition(input, 0);
            long end = admin.listOffsets(Map.of(partition, OffsetSpec.latest())).partitionResult(partition).get().offset();
            streams.start();
            while (streams.metadataForLocalThreads().stream().allMatch(thread -> thread.activeTasks().isEmpty())) {
                pause(streams, 5);
            }
            System.out.println("started");
            while (committed(admin, output, partition) < end) {
                pause(streams, 100);
            }
            System.out.println("finished");
        }
        streams.close();
        streams.cleanUp();
    }

    /** The clicks per page and minute. The key is the page already, so no repartition topic is needed. */
    private static KStream<String, String> window(KStream<String, Click> clicks) {
        return clicks.groupByKey()
            .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), Duration.ofSeconds(5)))
            .count()
            .toStream()
            .map((window, count) -> {
                String key = "{\"page\":\"" + window.key() + "\",\"since\":\"" + TIME.format(window.window().startTime()) + "\"";
                return KeyValue.pair(key + "}", key + ",\"n\":" + count + "}");
            });
    }

    /** Keeps the last note of each page, and writes its length. */
    private static KStream<String, String> notes(KStream<String, Click> clicks) {
        return clicks.mapValues(Click::note).groupByKey().reduce((old, note) -> note).toStream()
            .mapValues((page, note) -> "{\"page\":\"" + page + "\",\"n\":" + note.length() + "}");
    }

    private static Click parse(byte[] json) {
        try {
            return CLICKS.readValue(json);
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }

    private static long committed(Admin admin, String group, TopicPartition partition) throws Exception {
        var offset = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().get(partition);
        return offset == null ? 0 : offset.offset();
    }

    private static void pause(KafkaStreams streams, long millis) throws InterruptedException {
        if (!streams.state().isRunningOrRebalancing()) {
            throw new IllegalStateException("the application is in the state " + streams.state());
        }
        Thread.sleep(millis);
    }

    private static String next(BufferedReader input) throws IOException {
        System.out.println("ready");
        return input.readLine();
    }
}
