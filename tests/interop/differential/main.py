"""usage: main.py OTTLA [KAFKA FIRST_SEED[-LAST_SEED]]

Runs each seed against two single brokers and prints the first difference between their observations. Without KAFKA, the
seeds and Kafka's observations are the recorded ones. With it, UPDATE=1 records them.
"""

import json
import lzma
import os
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from itertools import zip_longest
from pathlib import Path

from scenario import MISLED_LOOKUP, Scenario, now

# Seeds mostly wait for compaction and retention.
CONCURRENT_SEEDS = 12
RECORDING = Path(__file__).with_name("kafka.json.xz")


def observe(address: str, seed: int) -> list[str]:
    scenario = Scenario(address, seed, now())
    try:
        scenario.run()
    except (AssertionError, OSError):
        # The label differs between the brokers, so this is a difference even if both fail.
        scenario.note(scenario.topic.label, traceback.format_exc())
    else:
        for topic in scenario.topic, *scenario.canaries:
            topic.delete()
    return scenario.observations


def observe_all(address: str, seeds: list[int]) -> dict[int, list[str]]:
    with ThreadPoolExecutor(CONCURRENT_SEEDS) as pool:
        return dict(zip(seeds, pool.map(lambda seed: observe(address, seed), seeds), strict=True))


def agrees(seed: int, ottla: list[str], kafka: list[str]) -> bool:
    for step, (ours, theirs) in enumerate(zip_longest(ottla, kafka)):
        if ours == MISLED_LOOKUP or theirs not in (ours, MISLED_LOOKUP):
            context = [ottla[0], *ottla[max(1, step - 3) : step]]
            print("\n".join([f"seed {seed} failed: Kafka (-) and Ottla (+)", *context, f"- {theirs}", f"+ {ours}", ""]))
            return False
    return True


def main() -> None:
    match sys.argv[2:]:
        case [] if len(sys.argv) == 2:
            kafka = {int(seed): seen for seed, seen in json.loads(lzma.decompress(RECORDING.read_bytes())).items()}
        case [address, seeds]:
            first, _, last = seeds.partition("-")
            kafka = observe_all(address, list(range(int(first), int(last or first) + 1)))
            if "UPDATE" in os.environ:
                RECORDING.write_bytes(lzma.compress(json.dumps(kafka, indent=0).encode()))
        case _:
            sys.exit(__doc__)
    ottla = observe_all(sys.argv[1], list(kafka))
    passed = sum(agrees(seed, ottla[seed], kafka[seed]) for seed in kafka)
    print(f"{passed} seeds passed, {len(kafka) - passed} failed")
    sys.exit(0 if kafka and passed == len(kafka) else 1)


if __name__ == "__main__":
    main()
