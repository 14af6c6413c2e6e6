"""`check.py SOURCES BOOK` checks the book that mdBook has built from the folder SOURCES.

It fails if a page of SOURCES is missing from the book, or if a link within the book has no target.
Links to other sites are not followed.
"""

import sys
from collections.abc import Iterator
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors and the links of an HTML file."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[str] = set()
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.anchors.update(value for name, value in attrs if value and name == "id")
        if tag in ("a", "img"):
            self.links.update(value for name, value in attrs if value and name in ("href", "src"))


def missing_pages(sources: Path, book: Path) -> Iterator[str]:
    for source in sorted(sources.rglob("*.md")):
        path = source.relative_to(sources.parent)
        if source != sources / "SUMMARY.md" and not (book / path).with_suffix(".html").exists():
            yield f"{path} is missing from {sources.name}/SUMMARY.md"


def broken_links(book: Path) -> Iterator[str]:
    pages = {path: Page(path) for path in sorted(book.rglob("*.html"))}
    for path, page in pages.items():
        for link in sorted(page.links):
            url = urlsplit(link)
            if url.scheme or url.netloc:
                continue
            target = (path.parent / unquote(url.path)).resolve() if url.path else path
            anchors = pages[target].anchors if target in pages else set()
            exists = target.is_relative_to(book) and target.is_file()
            if not exists or (url.fragment and unquote(url.fragment) not in anchors):
                yield f"{path.relative_to(book)} has a broken link: {link}"


def main() -> None:
    sources, book = (Path(argument).resolve() for argument in sys.argv[1:])
    if problems := [*missing_pages(sources, book), *broken_links(book)]:
        sys.exit("\n".join(problems))


if __name__ == "__main__":
    main()
