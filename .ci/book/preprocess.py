"""An mdBook preprocessor that lets the book include pages from the whole repository.

Each page gets its path from the repository's root, so the links between pages work as they are
written. Images are embedded, because mdBook copies only those in its own folder. The book contains
no source files, so a link to one becomes its text and the file's path.
"""

import base64
import json
import mimetypes
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
DEFINITION = re.compile(r"^\[([^\]]+)\]: +(\S+)", re.MULTILINE)
# The alternatives without groups match text that must stay as it is.
LINK = re.compile(
    r"""
    ^[ ]*```.*?^[ ]*```
    | ^\[[^\]\n]+\]:
    | \\.
    | `[^`]*`
    | (?P<image>!)? \[ (?P<text>(?:`[^`]*`|[^\[\]`])*) \]
      (?: \( (?P<target>[^)\s]+) \) | \[ (?P<label>[^\]]*) \] )?
    """,
    re.DOTALL | re.MULTILINE | re.VERBOSE,
)


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    for item in items:
        if isinstance(item, dict) and (chapter := item.get("Chapter")):
            if chapter["path"]:
                yield chapter
            yield from chapters(chapter["sub_items"])


def normal(label: str) -> str:
    return " ".join(label.lower().split())


def rewrite(content: str, page: str, pages: set[str]) -> str:
    """The Markdown of `page` with its images embedded, and without links to other files than `pages`."""
    defined = {normal(label): target for label, target in DEFINITION.findall(content)}

    def replace(link: re.Match[str]) -> str:
        text = link["text"]
        if text is None:
            return link[0]
        target = link["target"] or defined.get(normal(link["label"] or text), "")
        file = target.partition("#")[0]
        path = os.path.normpath(Path(page).parent / file)
        # A link to a missing file stays, so that check.py reports it.
        if not file or path in pages or not (ROOT / path).exists():
            return link[0]
        if link["image"]:
            data = base64.b64encode((ROOT / path).read_bytes()).decode()
            return f"![{text}](data:{mimetypes.guess_type(path)[0]};base64,{data})"
        if text.startswith("`") and path.endswith(text.strip("`/")):
            return f"`{path}`"
        return f"{text} <small>(`{path}`)</small>"

    return LINK.sub(replace, content)


def main() -> None:
    # mdBook first asks `supports RENDERER`, and exit code 0 means yes.
    if sys.argv[1:]:
        return
    _, book = json.load(sys.stdin.buffer)
    for chapter in chapters(book["items"]):
        chapter["path"] = os.path.normpath(Path("docs") / chapter["path"])
    pages = {chapter["path"] for chapter in chapters(book["items"])}
    for chapter in chapters(book["items"]):
        chapter["content"] = rewrite(chapter["content"], chapter["path"], pages)
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
