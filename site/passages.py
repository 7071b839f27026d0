"""Prints the sections of the pages that Sphinx has built, for search.ts.

    passages.py DIRECTORY

The output is a script, because a page that is opened from a disk may not fetch JSON.
"""

import json
import sys
from dataclasses import asdict, dataclass, field
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import urljoin

INDEX = "docs/README.html"
HEADINGS = {"h1", "h2", "h3", "h4", "h5", "h6"}
PASSAGES = {"p", "pre", "tr"}


@dataclass
class Section:
    url: str
    heading: str
    page: str
    """The page's title, unless that is the heading."""
    about: str = ""
    """For a page's first section, the page's row in the list of all pages."""
    passages: list[str] = field(default_factory=list)


class Page(HTMLParser):
    """Collects a page's sections with their paragraphs, table rows and code blocks."""

    def __init__(self, site: Path, url: str) -> None:
        super().__init__()
        self.sections: list[Section] = []
        self.rows: dict[str, str] = {}  # by the page to which they link first
        self._url = url
        self._anchor = self._open_tag = self._text = self._link = ""
        self.feed((site / url).read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        values = dict(attrs)
        if tag == "section" and "id" in values:
            self._anchor = f"#{values['id']}"
        elif self._anchor and not self._open_tag and tag in HEADINGS | PASSAGES:
            self._open_tag, self._text, self._link = tag, "", ""
        elif tag in {"td", "th"} and self._text.strip():
            self._text += " | "
        elif tag == "a" and not self._link:
            self._link = urljoin(self._url, values.get("href"))

    def handle_data(self, data: str) -> None:
        self._text += data

    def handle_endtag(self, tag: str) -> None:
        if tag == "article":
            self._anchor = ""
        if tag != self._open_tag:
            return
        self._open_tag = ""
        text = " ".join(self._text.split())
        if tag in HEADINGS:
            page = self.sections[0].heading if self.sections else ""
            self.sections.append(Section(self._url + self._anchor, text.removesuffix("#"), page))
        else:
            self.sections[-1].passages.append(text)
        if tag == "tr":
            self.rows[self._link] = text


def main(site: Path) -> None:
    rows = Page(site, INDEX).rows
    sections: list[Section] = []
    for url in sorted({file.relative_to(site).as_posix() for file in site.rglob("*.html")} - {INDEX}):
        found = Page(site, url).sections
        if url in rows:
            found[0].about = rows[url]
        sections += found
    print("const sections =", json.dumps([{"id": i, **asdict(one)} for i, one in enumerate(sections)]))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
