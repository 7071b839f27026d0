"""Copies the manual into a directory for Sphinx, and adds its navigation.

    stage.py DIRECTORY REPOSITORY_URL

It begins with README.md in the current directory, and follows the links. The navigation is
docs/README.md: a group for each heading, and an entry for each link that begins a table's row.
Links to source code lead to REPOSITORY_URL. Sphinx checks the links to headings.
"""

import os
import re
import shutil
import sys
from pathlib import Path

HOME = Path("README.md")
INDEX = Path("docs/README.md")
REFERENCES = Path("docs/clients.md")

# The site has its own copy of such files.
ATTACHED = {".json", ".png", ".svg", ".yaml"}

# Code is matched too, so that nothing in it is taken for a link.
LINK = re.compile(r"```.*?```|`[^`\n]*`|\]\((?P<path>[^)\s:#]+)(?P<anchor>#[^)\s]*)?\)", re.DOTALL)
ENTRY = re.compile(r"^\| \[([^]]+)\]\(([^)]+\.md)\)", re.MULTILINE)
BUILT_REFERENCE = re.compile(r"`bin/site/(reference/\w+/index\.html)`")


def resolve(page: Path, link: str) -> Path:
    return Path(os.path.normpath(page.parent / link))


def staged(page: Path) -> Path:
    return Path("index.md") if page == HOME else page


def toctree(entries: list[str], caption: str = "") -> str:
    options = [":hidden:", f":caption: {caption}"] if caption else [":hidden:"]
    return "\n".join(["", "```{toctree}", *options, "", *entries, "```", ""])


def navigation() -> str:
    groups = [toctree([f"All pages <{INDEX}>"])]
    for section in INDEX.read_text().split("\n## ")[1:]:
        entries = [f"{title} <{resolve(INDEX, link)}>" for title, link in ENTRY.findall(section)]
        groups.append(toctree(entries, caption=section.splitlines()[0]))
    return "".join(groups)


def convert(page: Path, repository: str) -> tuple[str, set[Path]]:
    """Returns the page's text for Sphinx, and the files that the site needs for its links."""
    needed: set[Path] = set()

    def relink(link: re.Match[str]) -> str:
        if not link["path"]:
            return link[0]
        target, anchor = resolve(page, link["path"]), link["anchor"] or ""
        if not target.exists() or not target.resolve().is_relative_to(Path.cwd()):
            sys.exit(f"{page} links to {link['path']}, which is not in the repository")
        if target.suffix not in {".md", *ATTACHED}:
            return f"]({repository}/{target}{anchor})"
        needed.add(target)
        return f"]({os.path.relpath(staged(target), page.parent)}{anchor})"

    text = LINK.sub(relink, page.read_text())
    if page == HOME:
        text += navigation()
    elif page == REFERENCES:
        text = BUILT_REFERENCE.sub(r'<a href="../\1">Open the reference</a>', text)
    elif page.parent != INDEX.parent:
        text = "---\norphan: true\n---\n" + text  # only the pages of docs/ must be in the navigation
    return text, needed


def stage(directory: Path, repository: str) -> None:
    found = {HOME, *INDEX.parent.glob("*.md")}
    waiting = sorted(found)
    while waiting:
        file = waiting.pop()
        copy = directory / staged(file)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if file.suffix in ATTACHED:
            shutil.copyfile(file, copy)
            continue
        text, needed = convert(file, repository)
        copy.write_text(text)
        waiting += needed - found
        found |= needed


if __name__ == "__main__":
    stage(Path(sys.argv[1]), sys.argv[2])
