import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.IntPredicate;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Three share consumers of a group with key order. Each record is accepted or rejected once, in the order of its key, although
 * some are released first and one is renewed for longer than its lock lasts.
 *
 * Queue BROKERS TOPIC GROUP
 */
public class Queue {
    static final int RECORDS = 3_000;
    static final int KEYS = 100;
    static final int SLOW = 1;
    static final long SLOW_MILLIS = 12_000;
    static final Map<String, List<Integer>> finished = new ConcurrentHashMap<>();
    static final AtomicInteger count = new AtomicInteger();
    static final CountDownLatch renewed = new CountDownLatch(1);

    public static void main(String[] arguments) throws Exception {
        // While the client renews a lock, it withholds the records that it has prefetched, and their locks expire.
        // So the slow record's key comes first and alone: key order leaves nothing to prefetch.
        produce(arguments, n -> n % KEYS == SLOW);
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        List<Thread> workers = new ArrayList<>();
        for (String mode : List.of("batch_optimized", "record_limit", "record_limit")) {
            workers.add(new Thread(() -> work(arguments, mode)));
        }
        workers.forEach(Thread::start);
        if (!renewed.await(180, TimeUnit.SECONDS)) {
            throw new AssertionError("the slow record was not finished");
        }
        produce(arguments, n -> n % KEYS != SLOW);
        for (Thread worker : workers) {
            worker.join();
        }
        for (int key = 0; key < KEYS; key++) {
            List<Integer> expected = IntStream.iterate(key, n -> n < RECORDS, n -> n + KEYS).boxed().toList();
            if (!expected.equals(finished.get("k" + key))) {
                throw new AssertionError("wrong order: " + new TreeMap<>(finished));
            }
        }
    }

    static void produce(String[] arguments, IntPredicate isChosen) {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "compression.type", "zstd");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            IntStream.range(0, RECORDS).filter(isChosen).forEach(n ->
                producer.send(new ProducerRecord<>(arguments[1], "k" + n % KEYS, String.valueOf(n))));
        }
    }

    static void work(String[] arguments, String mode) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0],
            "group.id", arguments[2],
            "share.acknowledgement.mode", "explicit",
            "share.acquire.mode", mode,
            "max.poll.records", 20);
        long end = System.currentTimeMillis() + 180_000;
        long slowUntil = 0;
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(arguments[1]));
            while (count.get() < RECORDS && System.currentTimeMillis() < end) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                    int n = Integer.parseInt(record.value());
                    int delivery = record.deliveryCount().orElseThrow();
                    if (delivery > (n % 7 == 0 ? 2 : 1)) {
                        throw new AssertionError("record " + n + " has the delivery count " + delivery);
                    }
                    if (n == SLOW && slowUntil == 0) {
                        slowUntil = System.currentTimeMillis() + SLOW_MILLIS;
                    }
                    if (n == SLOW && System.currentTimeMillis() < slowUntil) {
                        consumer.acknowledge(record, AcknowledgeType.RENEW);
                    } else if (n % 7 == 0 && delivery == 1) {
                        consumer.acknowledge(record, AcknowledgeType.RELEASE);
                    } else {
                        finished.computeIfAbsent(record.key(), key -> new java.util.Vector<>()).add(n);
                        count.incrementAndGet();
                        renewed.countDown();
                        consumer.acknowledge(record, n % 500 == 3 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                    }
                }
                for (Optional<KafkaException> error : consumer.commitSync().values()) {
                    if (error.isPresent()) {
                        throw error.get();
                    }
                }
            }
        }
    }
}
