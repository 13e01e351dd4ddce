"""An mdBook preprocessor that adds the files outside `docs` to which the manual links.

The same relative links then work in a checkout and in the site. Markdown becomes a page, whose links are followed too.
Any other file is shown as code, and a directory as its README or as a list of its files.
"""

import json
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
APPENDIX = Path("repository")
CODE_OR_LINK = re.compile(
    r"(?P<fence>```+).*?(?P=fence)|`[^`\n]*`|\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)", re.DOTALL
)

Item = dict[str, Any]


def chapters(items: list[Item]) -> Iterator[Item]:
    for item in items:
        if "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def is_in_book(file: Path) -> bool:
    return file.is_relative_to(DOCS) and file.is_file()


def place(file: Path) -> Path:
    """The path of a file in the book."""
    if is_in_book(file):
        path = file.relative_to(DOCS)
    else:
        path = APPENDIX / f"{str(file.relative_to(ROOT)).removesuffix('.md')}.md"
    return path.with_name("index.md") if path.name == "README.md" else path


def relink(text: str, source: Path, linked: list[Path]) -> str:
    """Points the links of a page into the book, and appends new targets outside it to `linked`."""

    def replace(link: re.Match[str]) -> str:
        if not link["path"]:
            return link[0]
        target = (source.parent / link["path"]).resolve()
        if not target.exists():
            sys.exit(f"{source} links to {link['path']}, which does not exist")
        if (target / "README.md").exists():
            target /= "README.md"
        if not is_in_book(target) and target not in linked:
            linked.append(target)
        return f"]({os.path.relpath(place(target), place(source).parent)}{link['anchor'] or ''})"

    return CODE_OR_LINK.sub(replace, text)


def markdown(file: Path) -> str:
    title = f"# {file.relative_to(ROOT)}\n\n"
    if file.is_dir():
        names = sorted(entry.name for entry in file.iterdir() if entry.is_file())
        return title + "".join(f"- [`{name}`]({file.name}/{name})\n" for name in names)
    text = file.read_text(encoding="utf-8")
    return text if file.suffix == ".md" else f"{title}``````{file.suffix[1:]}\n{text.rstrip()}\n``````\n"


def chapter(name: str, content: str, path: Path, number: list[int], children: list[Item]) -> Item:
    fields = {"name": name, "content": content, "path": str(path), "number": number, "sub_items": children}
    return {"Chapter": {**fields, "source_path": None, "parent_names": []}}


def extend(items: list[Item]) -> None:
    linked: list[Path] = []
    for page in chapters(items):
        if page["source_path"]:
            page["content"] = relink(page["content"], DOCS / page["source_path"], linked)
    # The list grows while it is read.
    contents = {file: relink(markdown(file), file, linked) for file in linked}
    index, children = "# Linked files\n\nThe manual refers to these files of the repository.\n\n", []
    for number, file in enumerate(sorted(linked), 1):
        name = str(file.relative_to(ROOT))
        index += f"- [{name}]({place(file)})\n"
        children.append(chapter(name, contents[file], place(file), [len(items), number], []))
    items.append(chapter("Linked files", index, APPENDIX.with_suffix(".md"), [len(items)], children))


# mdBook first asks, with arguments, whether its renderer is supported.
if __name__ == "__main__" and len(sys.argv) == 1:
    _context, book = json.load(sys.stdin.buffer)
    extend(book["items"])
    json.dump(book, sys.stdout)
