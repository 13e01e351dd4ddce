"""Notifications: events -> one digest per recipient and window -> a mail service, or a queue with workers -> an SMTP server."""

import email
import email.policy
import importlib.util
import random
import sys
from datetime import UTC, datetime
from email.message import EmailMessage
from pathlib import Path

from examples.stack import Failure, Node, Row, Stack, announce, free_address, main, need, render

HERE = Path(__file__).parent
PEOPLE = ["ana", "ben", "chloé", "dev", "eun-ji"]
COMMENTS = ["Nice photo!", "Where is this?", 'I would call it "überfällig".', "See you on Friday 🎉"]
WORKERS = 3
# Ten deliveries span an outage of more than eight minutes.
QUEUE = [
    "share.auto.offset.reset=earliest",
    "share.isolation.level=read_committed",
    "share.delivery.count.limit=10",
    "ottla.share.retry.backoff.ms=1000",
    "errors.deadletterqueue.topic.name=dlq.digests",
]


class Notifications:
    def __init__(self, stack: Stack, has_workers: bool = False) -> None:
        aiosmtpd = need("aiosmtpd", "apt-get install python3-aiosmtpd, or pip install aiosmtpd")
        smtp, mailer = free_address(), free_address()
        self.maildir = stack.directory / "maildir"
        command = [aiosmtpd, "--nosetuid", f"--listen={smtp}", "--class=aiosmtpd.handlers.Mailbox", self.maildir]
        self.smtp = stack.start("smtp", command, smtp)
        self.node = Node(stack, {"ottla.sql.allowed.targets": mailer})
        self.node.cli("topic", "create", "activity")
        if has_workers:
            self.start_workers(stack, smtp.port)
            options = ""
        else:
            command = [sys.executable, HERE / "mailer.py", str(mailer.port), str(smtp.port), "sent.db"]
            self.mailer = stack.start("mailer", command, mailer)
            options = f"WITH ('connector' = 'http', 'url' = 'http://{mailer}/digests')"
        self.node.sql(render(HERE / "notifications.sql", options=options))

    def start_workers(self, stack: Stack, smtp_port: int) -> None:
        if importlib.util.find_spec("confluent_kafka") is None:
            raise Failure("confluent-kafka is missing. Install it with: pip install 'confluent-kafka>=2.16'")
        self.node.cli("topic", "create", "digests")
        self.node.cli("topic", "create", "dlq.digests", "--config=errors.deadletterqueue.group.enable=true")
        self.node.cli("config", "set", "--group=mailers", *QUEUE)
        command = [sys.executable, "-B", HERE / "worker.py", self.node.kafka, smtp_port]
        self.workers = [stack.start(f"worker-{number}", command) for number in range(WORKERS)]

    def mails(self) -> dict[Path, EmailMessage]:
        files = sorted(self.maildir.glob("new/*"))
        return {file: email.message_from_bytes(file.read_bytes(), policy=email.policy.default) for file in files}


def random_event(recipient: str, happened: datetime) -> Row:
    text = random.choice([None, None, random.choice(COMMENTS)])
    return {
        "recipient": recipient,
        "actor": random.choice(PEOPLE),
        "kind": "comment" if text else "like",
        "text": text,
        "happened": happened.isoformat(timespec="milliseconds"),
    }


def example(stack: Stack) -> None:
    notifications = Notifications(stack, has_workers="--workers" in sys.argv[1:])
    node = notifications.node
    announce({"events": node.hint("SELECT * FROM activity"), "mails": notifications.maildir, "console": node.url})
    shown: set[Path] = set()
    for _ in stack.ticks(0.5):
        recipient = random.choice(["kim", "lou", "max"]) + "@example.com"
        node.produce("activity", [random_event(recipient, datetime.now(UTC))])
        for file, mail in notifications.mails().items():
            if file not in shown:
                shown.add(file)
                print(mail["To"], mail["Subject"], mail.get_content().strip(), sep=" | ", flush=True)


if __name__ == "__main__":
    main(example)
