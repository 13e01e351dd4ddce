"""Paths and Markdown parsing for the checks of the manual."""

import os
import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
OTTLA = Path(os.environ.get("OTTLA", ROOT / "target/debug/ottla")).absolute()
FENCE = re.compile(r"^ *```(?P<language>[^\n`]*)\n(?P<code>.*?)^ *```$", re.MULTILINE | re.DOTALL)


def environment(home):
    """Variables for the programs under test, without the caller's profiles, settings and proxies."""
    path = [str(OTTLA.parent), str(Path(sys.executable).parent), os.environ["PATH"], "/usr/sbin", "/sbin"]
    return {"PATH": os.pathsep.join(path), "HOME": str(home), "LC_ALL": "C.UTF-8"}


def finish(problems, summary):
    if problems:
        sys.exit("\n".join(problems))
    print(summary)
