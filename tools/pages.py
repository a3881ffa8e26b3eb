"""A hook of MkDocs: files in the repository's root, such as README.md, are pages of the site as well.

A page says which parts it takes, with links that also work on GitHub:

    <!-- include -->
    See [Limits](../README.md#limits).

On the site, each link of this paragraph is replaced by the section, or by the whole file. Any other link to
such a file leads to the page that includes it.
"""

import re
from pathlib import Path
from typing import Any

from sharing_affinity import __version__

ROOT = Path(__file__).resolve().parent.parent
INCLUDE = re.compile(r"^<!-- include -->\n(.+?)(?:\n\n|\Z)", re.MULTILINE | re.DOTALL)
SOURCE = re.compile(r"\]\((?:\.\./)+([A-Z]+\.md)(?:#([\w-]+))?\)")

#: The page that has the sections of each file.
PAGES = {
    "README.md": "index.md",
    "SECURITY.md": "security.md",
    "CONTRIBUTING.md": "contributing.md",
    "CHANGELOG.md": "changelog.md",
}


def on_config(config: Any) -> None:
    """Called by MkDocs before a build. Shows the version in the header of each page."""
    config.site_name += f" (v{__version__})"


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Called by MkDocs for each page."""
    markdown = INCLUDE.sub(
        lambda found: "\n\n".join(section(*link) for link in SOURCE.findall(found[1])) + "\n\n", markdown
    )
    # A section with the page's own title needs no second heading.
    title = markdown.partition("\n")[0]
    markdown = markdown.replace(f"\n#{title}\n", "\n") if title.startswith("# ") else markdown
    top = "../" * page.file.src_uri.count("/")
    return SOURCE.sub(lambda link: f"]({top}{PAGES[link[1]]}{f'#{link[2]}' if link[2] else ''})", markdown)


def section(name: str, anchor: str = "") -> str:
    """A file without its title, or one section of it, with links as seen from `docs`."""
    title, text = (ROOT / name).read_text().split("\n", 1)
    parts = re.split(r"^(?=## )", text, flags=re.MULTILINE)
    if anchor:
        named = {_anchor(part.split("\n", 1)[0]): part for part in parts[1:]}
        text = {_anchor(title): parts[0], **named}[anchor]
    # What is neither a page nor on the web has no address here; its name stays.
    text = re.sub(r"\[([^\]]*)\]\((?!https?:|#|docs/)[^)]*\)", r"\1", text)
    return text.replace("](docs/", "](").strip()


def _anchor(heading: str) -> str:
    """GitHub's and MkDocs' anchor for a heading of plain words."""
    return re.sub(r"[^\w -]", "", heading).strip().lower().replace(" ", "-")
