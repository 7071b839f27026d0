"""Prints the text of the pages that Sphinx has built, for search.ts.

    passages.py DIRECTORY

The output is a script, because a page that is opened from a disk may not fetch JSON.
"""

import json
import sys
from html.parser import HTMLParser
from pathlib import Path

HEADINGS = {"h1", "h2", "h3", "h4", "h5", "h6"}
PASSAGES = {"p", "pre", "tr"}


class Page(HTMLParser):
    """Collects a page's paragraphs, table rows and code blocks, each with its section."""

    def __init__(self, url: str) -> None:
        super().__init__()
        self.passages: list[dict[str, str]] = []
        self._url = url
        self._anchor = self._page_title = self._title = ""
        self._open_tag = self._text = ""

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag == "section":
            self._anchor = f"#{dict(attrs)['id']}"
        elif self._anchor and not self._open_tag and tag in HEADINGS | PASSAGES:
            self._open_tag, self._text = tag, ""
        elif tag in {"td", "th"} and self._text.strip():
            self._text += " | "

    def handle_data(self, data: str) -> None:
        self._text += data

    def handle_endtag(self, tag: str) -> None:
        if tag == "article":
            self._anchor = ""
        if tag != self._open_tag:
            return
        self._open_tag = ""
        text = " ".join(self._text.removesuffix("¶").split())
        if tag == "h1":
            self._page_title = self._title = text
        elif tag in HEADINGS:
            self._title = f"{self._page_title}: {text}"
        else:
            self.passages.append({"url": self._url + self._anchor, "title": self._title, "text": text})


def main(site: Path) -> None:
    passages: list[dict[str, str]] = []
    for file in sorted(site.rglob("*.html")):
        page = Page(file.relative_to(site).as_posix())
        page.feed(file.read_text("utf-8"))
        passages += page.passages
    print("const passages =", json.dumps([{"id": i, **passage} for i, passage in enumerate(passages)]))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
