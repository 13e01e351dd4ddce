import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Read BROKER TOPIC [MILLIS] prints partition 0 from its start or from a time: partition, offset, key and value. */
public class Read {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0], "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        var partition = new TopicPartition(arguments[1], 0);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            if (arguments.length > 2) {
                var found = consumer.offsetsForTimes(Map.of(partition, Long.parseLong(arguments[2])));
                consumer.seek(partition, found.get(partition).offset());
            }
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            while (consumer.position(partition) < end) {
                for (var record : consumer.poll(Duration.ofMillis(500))) {
                    System.out.printf("0\t%d\t%s\t%s%n",
                        record.offset(), Objects.toString(record.key(), ""), Objects.toString(record.value(), ""));
                }
            }
        }
    }
}
