"""What the tests of the packages and of the containers share.

They run as root, in namespaces of their own for the network, mounts and processes. So they can use the default ports, and
nothing that they mount or start outlasts them.
"""

import os
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

PACKAGING = Path(__file__).resolve().parent.parent
ROOT = PACKAGING.parent


def isolate():
    """Starts this program again as the first process of new namespaces."""
    if os.environ.get("IS_ISOLATED") != "yes":
        unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        path = os.environ["PATH"] + ":/usr/sbin:/sbin"
        environment = {**os.environ, "IS_ISOLATED": "yes", "PATH": path}
        os.execvpe("unshare", [*unshare, sys.executable, "-B", "-u", *sys.argv], environment)
    # It hides the machine's systemd, and its named network namespaces.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")


def run(*command, timeout=60, **options):
    """The output of a command that must succeed."""
    command = [str(word) for word in command]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=timeout, **options)
    assert ended.returncode == 0, f"{' '.join(command)} failed with {ended.returncode}: {ended.stdout}{ended.stderr}"
    return ended.stdout


def until(what, holds, seconds=30):
    deadline = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < deadline, f"failed to see within {seconds} s: {what}"
        time.sleep(0.05)


def status(url):
    """The HTTP status, or None without a response."""
    try:
        return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=5).status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return None


def produce_and_consume(ottla, broker, topic="orders"):
    """`ottla` runs the command line. The records have keys, so that every partition's leader gets some."""
    ottla("topic", "create", topic, "-p", "3", "-b", broker)
    ottla("produce", topic, "-K", ":", "-b", broker, input="".join(f"{n}:{n}\n" for n in range(30)))
    consume(ottla, broker, topic)


def consume(ottla, broker, topic="orders"):
    found = ottla("consume", topic, "-n", "30", "-b", broker).split()
    assert sorted(map(int, found)) == list(range(30)), found
