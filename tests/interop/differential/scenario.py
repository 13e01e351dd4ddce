"""One seed: a topic with random settings, random operations on it, and all that a client observes meanwhile.

Compaction and retention are switched off between the steps that run them to completion, so the observations do not
depend on timing. docs/reference/deviations.md lists the differences that are left out here.
"""

import random
import time
import zlib
from dataclasses import dataclass, field

from batches import CODECS, CONTROL, LOG_APPEND_TIME, TRANSACTIONAL, Record, encode
from consumer import consume
from protocol import LATEST, MAX_TIMESTAMP, Topic, until

HOUR = 3_600_000
DAY = 24 * HOUR
NO_CLEANUP: dict[str, object] = {"min.compaction.lag.ms": 9_000 * DAY, "retention.ms": -1, "retention.bytes": -1}
# Tolerated of Kafka only.
MISLED_LOOKUP = "a deleted record has misled the lookup"
LIMITS = [1, 100, 700, 5_000, 1 << 20]


def now() -> int:
    return time.time_ns() // 1_000_000


@dataclass
class Producer:
    transactional_id: str | None = None
    identity: tuple[int, int] | None = None
    sequence: int = 0
    in_transaction: bool = False
    recent: list[bytes] = field(default_factory=list)


class Scenario:
    def __init__(self, address: str, seed: int, began: int) -> None:
        self.random, self.began = random.Random(seed), began
        choice = self.random.choice
        self.policy = choice(["delete", "delete", "compact", "compact", "compact,delete"])
        self.settings: dict[str, object] = {
            "cleanup.policy": self.policy,
            "compression.type": choice(["producer"] * 6 + CODECS),
            "message.timestamp.type": choice(["CreateTime"] * 5 + ["LogAppendTime"]),
            "message.timestamp.before.max.ms": choice([2**63 - 1, 200 * DAY]),
            "max.message.bytes": choice([50_000, 1_000_000]),
            "segment.bytes": choice([1 << 20, 1 << 30]),
            "segment.ms": choice([2 * HOUR, 12 * HOUR, 7 * DAY, 1_000 * DAY]),
            "index.interval.bytes": choice([0, 300, 4096]),
            "delete.retention.ms": choice([0, DAY, DAY]),
            "min.cleanable.dirty.ratio": choice(["0", "1.0E-9"]),
        }
        name = f"differential-{began}-{seed}"
        self.topic = Topic(address, name, self.settings | NO_CLEANUP)
        # Kafka applies retention to compacted topics on another thread, which the canaries have to share.
        policy = "delete" if self.policy == "delete" else "compact,delete"
        expiring = NO_CLEANUP | {"cleanup.policy": policy, "retention.ms": 1}
        self.canaries = [Topic(address, f"{name}-canary-{number}", expiring) for number in range(2)]
        self.producers = [Producer(), Producer(None, self.topic.init_producer(None))]
        for number in range(choice([0, 0, 1, 3])):
            self.producers.append(Producer(f"{name}-{number}", self.topic.init_producer(f"{name}-{number}")))
        self.keys = choice([2, 10, 100])
        # The time of new records. They are whole hours old, so no retention limit depends on the speed of the test.
        self.clock = self.first_time = began - 100 * DAY
        self.is_compacted = False
        self.observations = [f"settings: {self.settings}"]

    def run(self) -> None:
        steps = {self.produce: 30, self.retry: 2, self.end_transaction: 5, self.delete_records: 1, self.observe: 2}
        for _ in range(3):
            for step in self.random.choices(list(steps), list(steps.values()), k=self.random.randint(5, 50)):
                step()
                # No two batches get the same timestamp from the broker.
                time.sleep(0.002)
            self.observe()
            if self.random.choice(self.policy.split(",")) == "compact":
                self.compact()
            else:
                self.retain()
            self.observe()

    def note(self, what: str, result: object) -> None:
        self.observations.append(f"{what}: {result}")

    def age(self, timestamp: int) -> str:
        if timestamp < 0:
            return "none"
        return "now" if timestamp >= self.began else f"{(self.began - timestamp) / HOUR}h"

    def record(self) -> Record:
        rng = self.random
        self.clock += rng.choice([0, 0, HOUR])
        times = {self.clock: 200, self.clock - 9 * HOUR: 20, self.began + DAY: 1, self.began - 300 * DAY: 1}
        key = None if rng.random() < 0.02 else b"key-%d" % rng.randrange(self.keys)
        size = rng.choices([0, 20, 300, 3_000, 390_000], [10, 100, 50, 10, 1])[0]
        value = None if rng.random() < 0.15 else rng.randbytes(size)
        headers = ((b"trace", rng.randbytes(4)), (b"", None))[: rng.randrange(3)]
        return Record(rng.choices(list(times), list(times.values()))[0], key, value, headers)

    def produce(self) -> None:
        rng = self.random
        producer, codec = rng.choice(self.producers), rng.choice([0, 0, 0, 1, 2, 3, 4])
        records = [self.record() for _ in range(rng.choice([1, 1, 2, 5, 12]))]
        # Ottla trusts a plausible max timestamp in a compressed batch.
        max_timestamp = rng.choice([None, None, None, -1, None if codec else records[-1].timestamp])
        if producer.transactional_id and producer.identity and not producer.in_transaction:
            self.topic.begin_transaction(producer.transactional_id, producer.identity)
            producer.in_transaction = True
        gap = 7 if producer.recent and rng.random() < 0.05 else 0
        identity = (*producer.identity, producer.sequence + gap) if producer.identity else (-1, -1, -1)
        batch = encode(records, codec | (TRANSACTIONAL if producer.in_transaction else 0), identity, max_timestamp)
        acks = -1 if producer.identity else rng.choice([1, -1])
        error, offset = self.topic.produce(batch, acks, producer.transactional_id)
        shown = [(record.key, self.age(record.timestamp)) for record in records]
        what = (
            f"producer {self.producers.index(producer)} sends {len(batch)} bytes, {CODECS[codec]}, gap {gap}, {shown}"
        )
        self.note(what, (error, offset, self.topic.end()))
        if error == 0 and producer.identity:
            producer.sequence += gap + len(records)
            producer.recent = [*producer.recent[-4:], batch]

    def retry(self) -> None:
        producer = self.random.choice(self.producers)
        if producer.recent:
            self.note("retry", self.topic.produce(self.random.choice(producer.recent), -1, producer.transactional_id))

    def end_transaction(self, producer: Producer | None = None) -> None:
        producer = producer or self.random.choice(self.producers)
        if producer.transactional_id and producer.identity and producer.in_transaction:
            commit = self.random.random() < 0.6
            self.topic.end_transaction(producer.transactional_id, producer.identity, commit)
            producer.in_transaction, producer.recent = False, []
            self.note(f"producer {self.producers.index(producer)} ends, commit={commit}", self.topic.end())

    def delete_records(self) -> None:
        offset = self.random.randint(-1, self.topic.end() + 2)
        self.note(f"delete records before {offset}", self.topic.delete_records(offset))

    def compact(self) -> None:
        for producer in self.producers:
            self.end_transaction(producer)
        # The first pass sets the delete horizon of tombstones, and the second removes them.
        for _ in range(1 if self.settings["delete.retention.ms"] else 2):
            self.compact_once()
        self.is_compacted = True
        self.note("compacted", self.topic.end())

    def compact_once(self) -> None:
        topic = self.topic
        superseded = topic.produce(encode([Record(self.clock, b"probe", b"old")]))[1]
        topic.produce(encode([Record(self.clock, b"probe", b"new")]))
        topic.configure({"segment.ms": 1})
        time.sleep(0.005)
        topic.produce(encode([Record(now(), b"roll", b"")]))
        topic.configure({"segment.ms": self.settings["segment.ms"], "min.compaction.lag.ms": 0})
        until(lambda: next(consume(topic, superseded))[1].offset > superseded, f"the compaction of {topic.label}")
        topic.configure(NO_CLEANUP)

    def retain(self) -> None:
        hours = (self.began - self.random.randint(self.first_time, self.clock + HOUR)) // HOUR
        by_age: dict[str, object] = {"retention.ms": hours * HOUR + HOUR * 9 // 10}
        limits = [by_age, by_age, {"retention.ms": 1}]
        # Sizes differ once a broker has compressed batches itself.
        if self.settings["compression.type"] == "producer" and not self.is_compacted:
            limits.append({"retention.bytes": self.random.choice([0, 2_000, 20_000, 500_000])})
        limit = self.random.choice(limits)
        self.topic.configure(limit)
        # A pass can empty a topic repeatedly, but never returns to it. So these five span a whole pass.
        for turn in range(5):
            self.expire(self.canaries[turn % 2])
        self.topic.configure(NO_CLEANUP)
        self.note(f"log start after {limit}", self.topic.start())

    def expire(self, canary: Topic) -> None:
        canary.produce(encode([Record(self.first_time, b"", b"")]))
        until(lambda: canary.start() == canary.end(), f"the retention of {canary.label}")

    def observe(self) -> None:
        rng, topic = self.random, self.topic
        start, end = topic.start(), topic.end()
        for committed in False, True:
            # Kafka's last stable offset can be below the log start offset.
            self.note(f"bounds, committed={committed}", (start, max(start, topic.list_offset(LATEST, committed)[2])))
            for offset in start - 1, end, end + 1:
                fetched = topic.fetch(offset, 1, committed, 12)
                watermark, stable, first = fetched.offsets
                self.note(f"fetch at {offset}", (fetched.error, watermark, max(stable, first), first, fetched.batches))
            for offset in start, rng.randint(start, end):
                self.read(offset, rng.choice(LIMITS), committed, rng.choice([11, 12]))
            self.look_up(committed)
        backlog = sum(batch.size for batch in topic.fetch(start, 1 << 20, False, 12).batches)
        limit = int(backlog * rng.random())
        self.note("min_bytes below the backlog", topic.fetch(start, limit, False, 12, min_bytes=limit).error)

    def markers_expire(self) -> bool:
        return self.is_compacted and not self.settings["delete.retention.ms"] and len(self.producers) > 2

    def read(self, offset: int, limit: int, committed: bool, version: int) -> None:
        self.note("read", f"from {offset}, limit {limit}, committed={committed}, version {version}")
        for batch, record in consume(self.topic, offset, limit, committed, version):
            if not batch.attributes & CONTROL:
                value = None if record.value is None else zlib.crc32(record.value)
                attributes = batch.attributes & (7 | LOG_APPEND_TIME | TRANSACTIONAL)
                times = self.age(record.timestamp), self.age(batch.max_timestamp)
                self.note(f"  record {record.offset}", (record.key, value, record.headers, times, attributes))
            elif not self.markers_expire():
                self.note(f"  marker {record.offset}", record.key)

    def look_up(self, committed: bool) -> None:
        hours = [self.random.randrange(self.first_time - HOUR, self.clock + 2 * HOUR, HOUR) for _ in range(6)]
        targets = [] if self.markers_expire() else [0, *hours, hours[0] + 1, self.began]
        start, end = self.topic.start(), self.topic.list_offset(LATEST, committed)[2]
        newest = max((record.timestamp for _, record in consume(self.topic, start) if record.offset < end), default=-1)
        for target in *targets, self.began + DAY, MAX_TIMESTAMP:
            error, timestamp, offset = self.topic.list_offset(target, committed)
            is_misled = 0 <= offset < start if target == MAX_TIMESTAMP else offset < 0 < start and target <= newest
            if is_misled:
                self.observations.append(MISLED_LOOKUP)
                continue
            what = {MAX_TIMESTAMP: "max timestamp", 0: "1970"}.get(target) or self.age(target)
            self.note(f"offset for {what}, committed={committed}", (error, self.age(timestamp), offset))
