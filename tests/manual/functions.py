"""Checks docs/reference/functions.md against the SQL engine, or rewrites it with UPDATE=1.

The page is functions.txt, with a table for each run of lines `> SIGNATURE; ALIAS | meaning | example`. The results come
from running the examples.
"""

import difflib
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from common import DOCS, OTTLA, environment, finish

PAGE = DOCS / "reference/functions.md"
ENTRY = re.compile(r"^> (.+) \| (.+) \| (.+)$", re.MULTILINE)
HEAD = "| function | meaning | example | result |\n|---|---|---|---|\n"
TABLE = "CREATE TABLE samples (x INT, ts TIMESTAMP(0), stock MAP<STRING, INT>)"
ROWS = [{"x": x, "ts": "2026-03-02 10:17:45", "stock": {"north": 3, "south": 5}} for x in (4, 1, None, 2)]


def run(statements):
    """The lines of JSON that the statements print. They need no cluster."""
    with tempfile.TemporaryDirectory() as home:
        Path(home, "samples.jsonl").write_text("".join(f"{json.dumps(row)}\n" for row in ROWS))
        command = [OTTLA, "sql", "--format", "json", "--input", "samples=samples.jsonl", ";\n".join(statements)]
        result = subprocess.run(command, cwd=home, env=environment(home), capture_output=True, text=True, timeout=300)
    if result.returncode:
        sys.exit(result.stderr)
    return result.stdout.splitlines()


def name(signature):
    return re.search(r"[A-Z][A-Z0-9_]*", signature)[0]


def coverage(entries):
    listed = {json.loads(line)["name"] for line in run(["SHOW FUNCTIONS"])}
    described = {name(signature) for signatures, _, _ in entries for signature in signatures.split("; ")}
    yield from (f"{missing} is missing from tests/manual/functions.txt" for missing in sorted(listed - described))
    yield from (f"SHOW FUNCTIONS does not list {extra}" for extra in sorted(described - listed))
    for signatures, _, example in entries:
        if name(signatures) not in re.findall(r"\w+", example):
            yield f"The example of {signatures} does not call it"


def render(template):
    examples = [example for _, _, example in ENTRY.findall(template)]
    lines = run([TABLE, *(f"SELECT {example} AS r FROM samples LIMIT 1" for example in examples)])
    # Parsing the JSON would lose the digits of decimals.
    results = {example: line.removeprefix('{"r":')[:-1] for example, line in zip(examples, lines, strict=True)}

    def row(entry):
        signatures, meaning, example = entry.groups()
        return f"| `{signatures.replace('; ', '`, `')}` | {meaning} | `{example}` | `{results[example]}` |"

    return ENTRY.sub(row, template.replace("\n\n> ", f"\n\n{HEAD}> "))


def main():
    template = Path(__file__).with_suffix(".txt").read_text()
    entries, page = ENTRY.findall(template), render(template)
    if os.environ.get("UPDATE") == "1":
        PAGE.write_text(page)
    problems = list(coverage(entries))
    if page != PAGE.read_text():
        problems += difflib.unified_diff(PAGE.read_text().splitlines(), page.splitlines(), n=0, lineterm="")
        problems.append(f"{PAGE} is stale: run `UPDATE=1 python3 tests/manual/functions.py`")
    finish(problems, f"The {len(entries)} examples of the function reference have their results")


if __name__ == "__main__":
    main()
