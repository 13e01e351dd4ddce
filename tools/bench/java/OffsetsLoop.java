import java.util.Arrays;
import java.util.Map;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** {@code load offsets-loop} with the Java producer at its defaults. Arguments: SERVERS TOPIC PARTITIONS SECONDS. */
public final class OffsetsLoop {
    /** Records for each partition in a transaction. */
    private static final int RECORDS = 10;
    /** How long transactions are made before they count. */
    private static final long WARM_NANOS = 3_000_000_000L;

    @SuppressWarnings("removal") // The loop has no consumer to ask for the group's metadata.
    public static void main(String[] args) {
        String topic = args[1];
        int partitions = Integer.parseInt(args[2]);
        double seconds = Double.parseDouble(args[3]);
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "transactional.id", topic);
        var group = new ConsumerGroupMetadata(topic);
        byte[] value = new byte[1024];
        Arrays.fill(value, (byte) 'v');
        LongStream.Builder micros = LongStream.builder();
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            long start = System.nanoTime();
            for (long offset = 1; System.nanoTime() - start < WARM_NANOS + seconds * 1e9; offset++) {
                long begin = System.nanoTime();
                producer.beginTransaction();
                for (int record = 0; record < partitions * RECORDS; record++) {
                    producer.send(new ProducerRecord<>(topic, record / RECORDS, null, value));
                }
                producer.sendOffsetsToTransaction(Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(offset)), group);
                producer.commitTransaction();
                long end = System.nanoTime();
                if (end - start > WARM_NANOS) {
                    micros.add((end - begin) / 1_000);
                }
            }
        }
        long[] times = micros.build().sorted().toArray();
        System.out.println("transactions_per_s=" + times.length / seconds);
        System.out.println("p50=" + times[times.length / 2]);
        System.out.println("p99=" + times[times.length * 99 / 100]);
    }
}
