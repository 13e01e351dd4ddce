"""Checks the links, anchors and assets of the site that `mdbook build` has written, and its search index."""

from html.parser import HTMLParser
from urllib.parse import unquote, urlsplit

from common import ROOT, finish

SITE = (ROOT / "target/site").resolve()


class Page(HTMLParser):
    def __init__(self, file):
        super().__init__()
        self.ids, self.links = set(), set()
        self.feed(file.read_text())

    def handle_starttag(self, tag, attributes):
        for name, value in attributes:
            if name == "id":
                self.ids.add(value)
            elif name in ("href", "src") and tag != "base":
                self.links.add(value)


def problems(pages):
    if not any("learning/getting-started.html" in index.read_text() for index in SITE.glob("searchindex*.js")):
        yield f"{SITE} has no search index: run `cargo xtask site`"
    for file, page in pages.items():
        for link in sorted(page.links):
            url = urlsplit(link)
            if url.scheme:
                continue
            target = (file.parent / unquote(url.path)).resolve() if url.path else file
            if not (target.is_file() and target.is_relative_to(SITE)):
                yield f"{file.relative_to(SITE)}: {link} is not in the site"
            elif url.fragment and target in pages and unquote(url.fragment) not in pages[target].ids:
                yield f"{file.relative_to(SITE)}: the anchor of {link} does not exist"


if __name__ == "__main__":
    found = {file: Page(file) for file in sorted(SITE.rglob("*.html"))}
    finish(list(problems(found)), f"The links of the site's {len(found)} pages are intact")
