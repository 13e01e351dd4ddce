import java.time.Duration;
import java.util.Arrays;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes numbered records of 10 kB whose values follow from their keys, or reads and checks all of them.
 *
 * LongHistory BROKERS TOPIC RECORDS produce|consume|share
 */
public class LongHistory {
    static final int VALUE_BYTES = 10_000;
    static final byte[] LETTERS = new byte[1 << 22];
    static final Duration STALL_MAX = Duration.ofMinutes(5);

    public static void main(String[] arguments) {
        var random = new Random(1);
        for (int at = 0; at < LETTERS.length; at++) {
            LETTERS[at] = (byte) ('a' + random.nextInt(26));
        }
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[0], "group.id", arguments[3]));
        int records = Integer.parseInt(arguments[2]);
        switch (arguments[3]) {
            case "produce" -> produce(settings, arguments[1], records);
            case "consume" -> consume(settings, arguments[1], records);
            case "share" -> share(settings, arguments[1], records);
            default -> throw new IllegalArgumentException(arguments[3]);
        }
    }

    static byte[] value(int number) {
        return Arrays.copyOfRange(LETTERS, 3 * number, 3 * number + VALUE_BYTES);
    }

    static int checkedNumber(ConsumerRecord<String, byte[]> record) {
        int number = Integer.parseInt(record.key());
        if (!Arrays.equals(record.value(), value(number))) {
            throw new AssertionError("record " + number + " has another value");
        }
        return number;
    }

    static void produce(Map<String, Object> settings, String topic, int records) {
        // A full disk holds writes up until the store is back.
        int patience = (int) STALL_MAX.toMillis();
        settings.putAll(Map.of("delivery.timeout.ms", patience, "max.block.ms", patience, "batch.size", 1 << 18));
        var failure = new AtomicReference<Exception>();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new ByteArraySerializer())) {
            for (int number = 0; number < records && failure.get() == null; number++) {
                var record = new ProducerRecord<>(topic, String.valueOf(number), value(number));
                producer.send(record, (metadata, error) -> failure.compareAndSet(null, error));
            }
        }
        if (failure.get() != null) {
            throw new AssertionError(failure.get());
        }
        System.out.println(records + " records acknowledged");
    }

    static void consume(Map<String, Object> settings, String topic, int records) {
        settings.put("auto.offset.reset", "earliest");
        var last = new HashMap<Integer, Integer>();
        var progress = new Progress(records);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (progress.goesOn()) {
                for (var record : consumer.poll(Duration.ofMillis(500))) {
                    int number = checkedNumber(record);
                    Integer before = last.put(record.partition(), number);
                    if (!progress.add(number) || (before != null && before > number)) {
                        throw new AssertionError("record " + number + " is duplicated or out of order");
                    }
                }
            }
        }
        System.out.println("the consumer has read " + records + " records, once and in order");
    }

    /** A record may only be delivered again if its acknowledgement has failed. */
    static void share(Map<String, Object> settings, String topic, int records) {
        var progress = new Progress(records);
        var acknowledged = new BitSet();
        var errors = new TreeMap<String, Integer>();
        int redelivered = 0;
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (progress.goesOn()) {
                var numbers = new HashMap<Integer, BitSet>();
                for (var record : consumer.poll(Duration.ofMillis(500))) {
                    int number = checkedNumber(record);
                    if (acknowledged.get(number)) {
                        throw new AssertionError("record " + number + " is delivered after its acknowledgement");
                    }
                    redelivered += progress.add(number) ? 0 : 1;
                    numbers.computeIfAbsent(record.partition(), partition -> new BitSet()).set(number);
                }
                consumer.commitSync().forEach((partition, error) -> error.ifPresentOrElse(
                    cause -> errors.merge(cause.getClass().getSimpleName(), 1, Integer::sum),
                    () -> acknowledged.or(numbers.getOrDefault(partition.partition(), new BitSet()))));
            }
        }
        System.out.println("the share group has read " + records + " records, " + redelivered
            + " of them again after failed acknowledgements " + errors);
    }

    /** The records that have been read. */
    static class Progress {
        final BitSet seen = new BitSet();
        int missing;
        long lastAt = System.nanoTime();

        Progress(int records) {
            missing = records;
        }

        boolean add(int number) {
            if (seen.get(number)) {
                return false;
            }
            seen.set(number);
            missing--;
            lastAt = System.nanoTime();
            return true;
        }

        boolean goesOn() {
            if (System.nanoTime() - lastAt > STALL_MAX.toNanos()) {
                throw new AssertionError(missing + " records are missing, the first is " + seen.nextClearBit(0));
            }
            return missing > 0;
        }
    }
}
