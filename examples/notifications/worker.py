"""worker.py BROKERS SMTP_PORT: takes digests from the queue, and sends a mail for each.

A digest is accepted after its mail is sent. If this process crashes in between, another worker sends the mail again,
with the same Message-ID.
"""

import json
import smtplib
import sys

from confluent_kafka import AcknowledgeType, Message, ShareConsumer
from mailer import HOST, compose


def handle(message: Message, smtp_port: int) -> AcknowledgeType:
    key = f"{message.partition()}-{message.offset()}"
    try:
        mail = compose(key, json.loads(message.value()))
    except (KeyError, TypeError, ValueError) as error:
        print(f"rejected {key}: {error!r}", flush=True)
        return AcknowledgeType.REJECT
    try:
        with smtplib.SMTP(HOST, smtp_port, local_hostname="localhost", timeout=5) as smtp:
            smtp.send_message(mail)
    except OSError as error:
        print(f"postponed {key}: {error!r}", flush=True)
        return AcknowledgeType.RELEASE
    print(f"sent {key}", flush=True)
    return AcknowledgeType.ACCEPT


def work(brokers: str, smtp_port: int) -> None:
    settings = {"bootstrap.servers": brokers, "group.id": "mailers", "share.acknowledgement.mode": "explicit"}
    with ShareConsumer(settings) as consumer:
        consumer.subscribe(["digests"])
        while True:
            for message in consumer.poll(1.0):
                consumer.acknowledge(message, handle(message, smtp_port))
            consumer.commit_sync()


if __name__ == "__main__":
    work(sys.argv[1], int(sys.argv[2]))
