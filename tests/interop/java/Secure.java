import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's own clients over TLS: BROKER CA USER PASSWORD ISSUER KDC_DIRECTORY. Logs in by each mechanism, and is refused what it may not do. */
class Secure {
    static final String PACKAGE = "org.apache.kafka.common.security.";

    public static void main(String[] arguments) throws Exception {
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", arguments[4] + "/token");
        System.setProperty("java.security.krb5.conf", arguments[5] + "/krb5.conf");
        for (String mechanism : List.of("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI")) {
            Map<String, Object> settings = settings(arguments, mechanism, arguments[3]);
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                producer.send(new ProducerRecord<>("orders", mechanism)).get();
                expect(TopicAuthorizationException.class, () -> producer.send(new ProducerRecord<>("salaries", "x")).get());
            }
            read(settings, mechanism);
            System.out.println("login\t" + mechanism);
        }
        var wrong = settings(arguments, "SCRAM-SHA-512", "wrong");
        try (var producer = new KafkaProducer<>(wrong, new StringSerializer(), new StringSerializer())) {
            expect(SaslAuthenticationException.class, () -> producer.partitionsFor("orders"));
        }
    }

    static Map<String, Object> settings(String[] arguments, String mechanism, String password) {
        String broker = arguments[0], ca = arguments[1], user = arguments[2], issuer = arguments[4], kdc = arguments[5];
        String account = " required username=\"%s\" password=\"%s\";".formatted(user, password);
        String login = switch (mechanism) {
            case "PLAIN" -> PACKAGE + "plain.PlainLoginModule" + account;
            case "OAUTHBEARER" -> PACKAGE + "oauthbearer.OAuthBearerLoginModule required clientId=\"robot-2\" clientSecret=secret;";
            case "GSSAPI" -> "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true serviceName=kafka"
                + " keyTab=\"%s/%s.keytab\" principal=%s;".formatted(kdc, user, user);
            default -> PACKAGE + "scram.ScramLoginModule" + account;
        };
        var settings = new HashMap<String, Object>(Map.of(
            "bootstrap.servers", broker, "security.protocol", "SASL_SSL", "ssl.truststore.type", "PEM",
            "ssl.truststore.location", ca, "sasl.mechanism", mechanism, "sasl.jaas.config", login,
            "group.id", "readers-java", "auto.offset.reset", "earliest"));
        if (mechanism.equals("OAUTHBEARER")) {
            settings.put("sasl.login.callback.handler.class", PACKAGE + "oauthbearer.OAuthBearerLoginCallbackHandler");
            settings.put("sasl.oauthbearer.token.endpoint.url", issuer + "/token");
        }
        return settings;
    }

    static void read(Map<String, Object> settings, String expected) {
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            for (long end = System.nanoTime() + 30_000_000_000L; System.nanoTime() < end; ) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    if (record.value().equals(expected)) return;
                }
            }
        }
        throw new AssertionError("the record is not there");
    }

    interface Action {
        void run() throws Exception;
    }

    static void expect(Class<? extends Exception> expected, Action action) throws Exception {
        try {
            action.run();
        } catch (Exception error) {
            Throwable cause = error instanceof ExecutionException ? error.getCause() : error;
            if (expected.isInstance(cause)) return;
            throw error;
        }
        throw new AssertionError("expected " + expected);
    }
}
