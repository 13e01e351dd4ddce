"""Faults and checks for the tests of the examples. From the root of the repository:

OTTLA=target/debug/ottla PYTHONPATH=tests/interop/uses python3 -m unittest test_tracking
"""

import contextlib
import json
import random
import signal
import threading
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

from examples.stack import Failure, Stack, wait_for

# Event times are in the past, and tests choose when they pass the end of a window.
START = datetime(2020, 1, 1, tzinfo=UTC)


class UseTest(unittest.TestCase):
    def run_in_stack(self, scenario):
        random.seed(1)
        with Stack() as stack:
            scenario(stack)

    def assert_becomes(self, what, read, expected):
        """Waits until `read` returns these items, each as often and in any order."""
        expected, found = Counter(expected), Counter()
        self.assertTrue(expected, f"no {what} are expected")

        def is_equal():
            nonlocal found
            found = Counter(read())
            return found == expected

        try:
            wait_for(what, is_equal)
        except Failure as failure:
            missing, surplus = list((expected - found).elements()), list((found - expected).elements())
            self.fail(f"{failure}\n- {len(missing)} missing: {missing[:5]}\n+ {len(surplus)} surplus: {surplus[:5]}")

    def assert_no_dead_letters(self, node):
        for name in (listed["name"] for listed in json.loads(node.cli("job", "list", "--output=json"))):
            self.assertEqual(await_job(node, name, "running")["dead_letters"], 0, name)


def kill(process):
    """Kills only the process itself, so its children have to notice."""
    process.check()
    process.child.send_signal(signal.SIGKILL)
    process.child.wait()


def restart(process):
    process.start()
    process.wait_until_ready()


def recover(database):
    """PostgreSQL refuses to start until the children of the killed server have exited."""

    def is_ready():
        if database.process.child.poll() is not None:
            database.process.start()
        return database.is_ready()

    wait_for("the database to recover", is_ready)


def freeze(process):
    process.child.send_signal(signal.SIGSTOP)


def thaw(process):
    process.child.send_signal(signal.SIGCONT)


def job(node, name):
    return json.loads(node.cli("job", "describe", name, "--output=json"))


def await_job(node, name, state):
    return wait_for(f"job {name} to be {state}", lambda: (status := job(node, name))["state"] == state and status)


def await_progress(what, measure):
    before = measure()
    wait_for(what, lambda: measure() > before)


@contextlib.contextmanager
def repeating(step):
    """Calls `step` again and again in the background, while the block runs."""
    done = threading.Event()

    def repeat():
        while not done.wait(0.05):
            step()

    with ThreadPoolExecutor() as threads:
        repeated = threads.submit(repeat)
        try:
            yield
        finally:
            done.set()
            repeated.result()


def window_start(time, seconds):
    return datetime.fromtimestamp(time.timestamp() // seconds * seconds, UTC)
