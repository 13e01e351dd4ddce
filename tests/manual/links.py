"""Checks the relative links and anchors of all Markdown files, and that docs/SUMMARY.md lists every page."""

import os
import re
from collections import Counter
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

from common import DOCS, FENCE, ROOT, finish

# The links of a template are relative to the page that is generated from it.
TEMPLATES = {
    ROOT / "crates/cluster/src/config/reference.md": DOCS / "reference/config.md",
    ROOT / "crates/broker/tests/scripts/summary.md": DOCS / "reference/deviations.md",
    ROOT / "crates/broker/tests/scripts/unscripted.md": DOCS / "reference/deviations.md",
}
CODE_OR_LINK = re.compile(r"(`+).*?\1|\]\((?P<inline>[^)\s]+)[^)]*\)|^\[[^\]]+\]: +(?P<defined>\S+)", re.MULTILINE)


def markdown_files():
    for directory, children, names in os.walk(ROOT):
        children[:] = sorted(set(children) - {".git", ".venv", "target", "node_modules"})
        yield from (Path(directory, name) for name in sorted(names) if name.endswith(".md"))


def prose(file):
    """The text without its code blocks, on the same lines."""
    return FENCE.sub(lambda block: "\n" * block[0].count("\n"), file.read_text())


@cache
def anchors(file):
    headings = re.findall(r"^#+ +(.*)", re.sub(r"\]\([^)]*\)", "", prose(file)), re.MULTILINE)
    slugs = Counter(re.sub(r"[^\w -]", "", heading.strip().lower()).replace(" ", "-") for heading in headings)
    return {f"{slug}-{n}" if n else slug for slug, count in slugs.items() for n in range(count)}


def links(file):
    """The line, the target and the anchor of each link within the repository."""
    text, base = prose(file), TEMPLATES.get(file, file)
    for link in CODE_OR_LINK.finditer(text):
        url = urlsplit(link["inline"] or link["defined"] or "")
        if not url.scheme and (url.path or url.fragment):
            target = (base.parent / unquote(url.path)).resolve() if url.path else base
            yield text.count("\n", 0, link.start()) + 1, target, unquote(url.fragment)


def problems(files):
    summary = DOCS / "SUMMARY.md"
    listed = {summary, *(target for _, target, _ in links(summary))}
    for file in files:
        name = file.relative_to(ROOT)
        if file.is_relative_to(DOCS) and file not in listed:
            yield f"{name} is not in docs/SUMMARY.md"
        for line, target, anchor in links(file):
            if not (target.exists() and target.is_relative_to(ROOT)):
                yield f"{name}:{line}: the repository has no {os.path.relpath(target, ROOT)}"
            elif anchor and target.suffix == ".md" and anchor not in anchors(target):
                yield f"{name}:{line}: {target.relative_to(ROOT)} has no heading #{anchor}"


if __name__ == "__main__":
    found = list(markdown_files())
    finish(list(problems(found)), f"The links of {len(found)} Markdown files are intact")
