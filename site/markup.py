"""A Sphinx extension that gives the theme its navigation, and the markup for narrow screens."""

import posixpath
import re
from typing import Any

CODE = re.compile(r"(?<=<pre>)<span></span>(.*?)\n(?=</pre>)", re.DOTALL)
TABLE = re.compile(r"<table.*?</table>", re.DOTALL)
COLUMN = re.compile(r"<th\b[^>]*>(.*?)</th>", re.DOTALL)
TAG = re.compile(r"<[^>]*>")


def groups(index: Any, current: str) -> list[dict[str, Any]]:
    """Returns the navigation's groups. A page that is in none belongs to the README beside it."""
    trees = [tree for tree in index.findall(lambda node: node.tagname == "toctree") if tree["caption"]]
    listed = {page for tree in trees for page in tree["includefiles"]}
    if current not in listed:
        current = posixpath.join(posixpath.dirname(current), "README")
    return [
        {"title": t["caption"], "pages": t["entries"], "open": current in t["includefiles"]} for t in trees
    ]


def mark_lines(code: re.Match[str]) -> str:
    """Gives each line an element that knows its indentation, so that it can wrap below itself."""

    def mark(line: str) -> str:
        text = TAG.sub("", line)
        indent = text.removesuffix(text.lstrip())
        tabs, spaces = indent.count("\t"), indent.count(" ")
        return f'<span class="line" style="--tabs:{tabs};--spaces:{spaces}">{line}</span>\n' if line else "\n"

    return "".join(map(mark, code[1].split("\n")))


def label_cells(table: re.Match[str]) -> str:
    """Gives each cell the name of its column, for screens on which a row's cells are stacked."""
    names = [TAG.sub("", name) for name in COLUMN.findall(table[0])]
    first, *cells = table[0].split("<td")
    rest = "".join(f'<td data-column="{names[i % len(names)]}"{cell}' for i, cell in enumerate(cells))
    return f'<div class="table">{first}{rest}</div>'


def extend_page(app: Any, page: str, _template: str, context: dict[str, Any], _doctree: Any) -> None:
    context["groups"] = groups(app.env.tocs[app.config.root_doc], page)
    context["body"] = TABLE.sub(label_cells, CODE.sub(mark_lines, context.get("body", "")))


def setup(app: Any) -> dict[str, bool]:
    app.connect("html-page-context", extend_page)
    return {"parallel_read_safe": True}
