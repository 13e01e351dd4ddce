"""confluent-kafka over TLS: BROKER CA USER PASSWORD ISSUER. Logs in by each mechanism, and is refused what it may not do."""

import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

broker, ca, user, password, issuer = sys.argv[1:6]
WITH_PASSWORD = {"sasl.username": user, "sasl.password": password}
WITH_TOKEN = {
    "sasl.oauthbearer.method": "oidc",
    "sasl.oauthbearer.token.endpoint.url": f"{issuer}/token",
    "sasl.oauthbearer.client.id": "robot-1",
    "sasl.oauthbearer.client.secret": "secret",
}


def settings(mechanism, **more):
    return {
        "bootstrap.servers": broker,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": ca,
        "sasl.mechanism": mechanism,
        **(WITH_TOKEN if mechanism == "OAUTHBEARER" else WITH_PASSWORD),
        **more,
    }


def deliver(producer, topic, value):
    errors = []
    producer.produce(topic, value, callback=lambda error, _: errors.append(error))
    assert producer.flush(20) == 0, "not delivered in time"
    return errors[0]


for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"):
    producer = Producer(settings(mechanism))
    assert deliver(producer, "orders", mechanism) is None
    consumer = Consumer(settings(mechanism, **{"group.id": "readers-confluent", "auto.offset.reset": "earliest"}))
    consumer.subscribe(["orders"])
    while True:
        message = consumer.poll(20)
        assert message is not None and message.error() is None, message and message.error()
        if message.value() == mechanism.encode():
            break
    consumer.close()
    refused = deliver(producer, "salaries", "x")
    assert refused.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED, refused
    print("login", mechanism, sep="\t")

wrong = []
producer = Producer(settings("SCRAM-SHA-512", **{"sasl.password": "wrong", "error_cb": wrong.append}))
try:
    producer.list_topics(timeout=5)
    raise SystemExit("a wrong password is accepted")
except KafkaException:
    pass
producer.poll(1)
assert any(error.code() == KafkaError._AUTHENTICATION for error in wrong), wrong
