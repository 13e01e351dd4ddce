"""tutorials.py [PAGE]...: runs the examples of the manual, and compares their output with the page.

The `sh` and `sql` blocks of a page run in order in one shell, the latter through `ottla sql`. Every command has to
succeed. A `text` block directly after a block is its output, in which `…` matches any part of a line, and the number of
spaces between words does not count. A comment on the line before a block changes how it runs:

    <!-- test: skip -->       Not at all.
    <!-- test: file NAME -->  It is saved under this name.
    <!-- test: dev -->        It is `ottla dev` in a terminal of its own, where it replaces the previous one.
    <!-- test: retry -->      Until it passes. It has to be safe to repeat.
    <!-- test: exit N -->     It has to fail with this exit code.

`<!-- test: until COMMAND -->` needs no block. It waits for something that is over before a reader has typed the next
command. Each page has its own directory, network and process ids, so it can use the default ports and leaves nothing
behind. VERBOSE=1 prints all output.
"""

import os
import re
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from common import DOCS, FENCE, OTTLA, environment, finish

PAGES = [
    *sorted(DOCS.glob("learning/tutorial-*.md")),
    DOCS / "learning/getting-started.md",
    DOCS / "learning/jobs.md",
    DOCS / "reference/sql.md",
]
UNSHARE = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
TOKEN = re.compile(rf"^<!-- test: (?P<mode>\w+) ?(?P<argument>[^\n]*?) -->$|{FENCE.pattern}", FENCE.flags)
READY = "curl -fsS http://127.0.0.1:8080/health/ready"
STEP_SECONDS = 120


class Failure(Exception):
    pass


@dataclass
class Step:
    line: int
    mode: str
    code: str
    argument: str = ""
    output: str | None = None


def parse(page):
    steps, mode, argument, step_end = [], None, "", 0
    for token in TOKEN.finditer(page):
        line, language, code = page.count("\n", 0, token.start()) + 1, token["language"], token["code"]
        if token["mode"] == "until":
            steps.append(Step(line, "retry", token["argument"]))
        elif token["mode"]:
            mode, argument = token["mode"], token["argument"]
        elif mode or language in ("sh", "sql"):
            if language == "sql" and mode != "file":
                code = f"ottla sql {shlex.quote(code)}"
            steps.append(Step(line, mode or "run", code, argument))
            mode, argument, step_end = None, "", token.end()
        elif language == "text" and not page[step_end : token.start()].strip():
            steps[-1].output = code
        else:
            raise Failure(f"line {line}: this block is neither a command nor its output; mark it with `skip`")
    return [step for step in steps if step.mode != "skip"]


def matches(expected, actual):
    def normalize(text):
        return "\n".join(" ".join(line.split()) for line in text.strip().splitlines())

    return re.fullmatch(".*".join(map(re.escape, normalize(expected).split("…"))), normalize(actual)) is not None


class Terminal:
    """A shell that keeps its variables and background jobs from block to block."""

    def __init__(self):
        self.shell = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
        self.shell.stdin.write("set -o pipefail; trap '_status=$?' ERR\n")
        self.dev = None

    def perform(self, step):
        match step.mode:
            case "file":
                Path(step.argument).write_text(step.code)
            case "dev":
                self.start_dev(step)
            case "retry":
                self.retry(step)
            case "run" | "exit":
                self.check(step)
            case _:
                raise Failure(f"line {step.line}: unknown mode {step.mode}")

    def start_dev(self, step):
        if self.dev:
            self.dev.send_signal(signal.SIGINT)
            self.dev.wait(STEP_SECONDS)
        with open("dev.log", "w") as log:
            self.dev = subprocess.Popen(shlex.split(step.code), stdout=log, stderr=log)
        self.retry(Step(step.line, "retry", READY))

    def retry(self, step):
        deadline, pause = time.monotonic() + STEP_SECONDS, 0.1
        while time.monotonic() < deadline:
            try:
                return self.check(step)
            except Failure:
                time.sleep(pause)
                pause = min(2 * pause, 2)
        self.check(step)

    def check(self, step):
        Path(".block").write_text(step.code)
        self.shell.stdin.write("_status=0; source ~/.block </dev/null >~/.output 2>&1; echo $_status\n")
        has_ended = select.select([self.shell.stdout], [], [], STEP_SECONDS)[0]
        status = self.shell.stdout.readline().strip() if has_ended else "none: it still runs"
        output = Path(".output").read_text()
        report = f"line {step.line}:\n{step.code.strip()}\n--- printed, with the exit code {status}:\n{output}"
        if status != (step.argument or "0") or (step.output is not None and not matches(step.output, output)):
            failure = Failure if has_ended else TimeoutError
            raise failure(f"{report}--- expected, with the exit code {step.argument or 0}:\n{step.output or '…'}")
        print(report)


def follow(page):
    """Runs inside the namespaces."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    terminal = Terminal()
    try:
        for step in parse(page.read_text()):
            terminal.perform(step)
    except (Failure, TimeoutError) as failure:
        logs = [[f"--- end of {log}:", *log.read_text().splitlines()[-10:]] for log in sorted(Path().glob("*.log"))]
        sys.exit("\n".join([str(failure), *map("\n".join, logs)]))


def isolate(page):
    """Returns the failure of a page, if any."""
    start = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="ottla-manual-") as home:
        command = [*UNSHARE, sys.executable, "-B", __file__, "--inside", page]
        result = subprocess.run(command, cwd=home, env=environment(home), input="", capture_output=True, text=True)
    if os.environ.get("VERBOSE"):
        print(result.stdout)
    print(f"{page.name}: {'FAILED' if result.returncode else 'ok'} in {time.monotonic() - start:.0f} s", flush=True)
    return f"{page}: {result.stderr}" if result.returncode else None


def main(arguments):
    if arguments[:1] == ["--inside"]:
        return follow(Path(arguments[1]))
    if OTTLA.name != "ottla" or not OTTLA.is_file():
        sys.exit(f"{OTTLA} is not a program named ottla: build it, or set OTTLA")
    pages = [Path(page).resolve() for page in arguments] or PAGES
    with ThreadPoolExecutor(3) as pool:
        finish(list(filter(None, pool.map(isolate, pages))), f"The examples of {len(pages)} pages work as written")


if __name__ == "__main__":
    main(sys.argv[1:])
