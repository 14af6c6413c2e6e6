"""Lists the variants of the enums that nodes store or send to each other: variants.py SOURCES

postcard writes a variant as its position, and an older node stops at one that it does not know. So a
new variant comes last, and its comment names the open `Format N.` or `Version N.` that it waits for.
The listing has this mark after the name, as in `Upgrade@Format5`.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

# Most of these enums are private, so rustdoc omits them. rustfmt guarantees this layout.
ENUM = re.compile(
    r"^#\[derive\([^)]*\bDeserialize\b(?:.+\n)+?(?:pub\S* )?enum (\w+).*\{\n((?:.*\n)*?)\}"
    r"|^(codes)! \{\n((?:.*\n)*?)\}",
    re.MULTILINE,
)
VARIANT = re.compile(r"^    ([A-Z]\w*)", re.MULTILINE)
MARK = re.compile(r"\b(Format|Version)[\s/]+(\d+)\.")

# postcard stores no name, so an enum may get another one. The listings keep its released name.
RELEASED_NAMES = {"MigrationRequest": "Wish"}

# Their enums are only written as text, or only in tests.
OTHER_FOLDERS = {"api", "cli", "client", "http", "tests", "view"}


def listing(source: str) -> Iterator[str]:
    for enum in ENUM.finditer(source):
        name, body = (group for group in enum.groups() if group is not None)
        name = RELEASED_NAMES.get(name, name)
        parts = VARIANT.split(body)
        marks = ("".join(f"@{kind}{number}" for kind, number in MARK.findall(it)[-1:]) for it in parts[:-1:2])
        yield " ".join([name, *(variant + mark for variant, mark in zip(parts[1::2], marks, strict=True))])


def breaks(released: set[str], found: set[str], closed: dict[str, int]) -> list[str]:
    """Describes each change that a node of the release would misread. `closed` has its newest versions."""

    def names(words: list[str]) -> list[str]:
        return [word.split("@")[0] for word in words]

    def is_later(variant: str) -> bool:
        mark = re.search(r"@(\D+)(\d+)", variant)
        return mark is not None and int(mark[2]) > closed[mark[1]]

    reasons = []
    for old in map(str.split, sorted(released)):
        # Two enums may have one name.
        matches = [new for new in map(str.split, found - released) if names(new[: len(old)]) == names(old)]
        if " ".join(old) in found:
            continue
        if not matches:
            reasons.append(f"the variants of {old[0]} must begin with {', '.join(names(old[1:]))}")
        reasons += [
            f"{old[0]}::{variant} could reach an old node; hold it back until its version is active, and end its "
            f"comment with `Format {closed['Format'] + 1}.` or `Version {closed['Version'] + 1}.`"
            for new in matches
            for variant in new[len(old) :]
            if not is_later(variant)
        ]
    return reasons


if __name__ == "__main__":
    top = Path(sys.argv[1])
    files = (file for file in top.rglob("*.rs") if OTHER_FOLDERS.isdisjoint(file.relative_to(top).parts))
    print(*sorted(line for file in files for line in listing(file.read_text())), sep="\n")
