"""kafka-python over TLS: BROKER CA USER PASSWORD ISSUER. Logs in by each mechanism, and is refused what it may not do."""

import base64
import json
import sys
import urllib.request

from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import TopicAuthorizationFailedError
from kafka.net.sasl.oauth import AbstractTokenProvider

broker, ca, user, password, issuer = sys.argv[1:6]


class Tokens(AbstractTokenProvider):
    def token(self):
        login = {"Authorization": "Basic " + base64.b64encode(b"robot-3:secret").decode()}
        return json.load(urllib.request.urlopen(urllib.request.Request(f"{issuer}/token", b"", login)))["access_token"]


for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"):
    settings = {
        "bootstrap_servers": broker,
        "security_protocol": "SASL_SSL",
        "ssl_cafile": ca,
        "sasl_mechanism": mechanism,
        "sasl_plain_username": user,
        "sasl_plain_password": password,
        "sasl_oauth_token_provider": Tokens(),
    }
    producer = KafkaProducer(**settings)
    producer.send("orders", mechanism.encode()).get(timeout=20)
    try:
        producer.send("salaries", b"x").get(timeout=20)
        raise SystemExit("a forbidden record is accepted")
    except TopicAuthorizationFailedError:
        pass
    producer.close()
    consumer = KafkaConsumer(
        "orders", group_id="readers-kafka-python", auto_offset_reset="earliest", consumer_timeout_ms=20_000, **settings
    )
    assert any(message.value == mechanism.encode() for message in consumer), "the record is not there"
    consumer.close()
    print("login", mechanism, sep="\t")
