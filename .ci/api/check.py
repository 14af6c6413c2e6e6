"""Compares today's listings with those of each release: check.py RELEASES FOUND

Prints the additions since the last release, and fails on a break.
"""

import sys
from pathlib import Path

import items
import routes
import traits
import variants


def read(listing: Path) -> set[str]:
    return set(listing.read_text().splitlines())


def breaks(name: str, released: set[str], found: set[str], closed: dict[str, int]) -> list[str]:
    if name == "variants":
        return variants.breaks(released, found, closed)
    if name == "routes":
        return routes.breaks(released, found)
    if name.endswith("-traits"):
        return traits.breaks(released, found)
    return items.breaks(set(map(items.normal, released)), set(map(items.normal, found)))


def main() -> int:
    releases = [line.split() for line in Path(sys.argv[1]).read_text().splitlines()]
    reasons = []
    for version, _, newest_format, machine in releases:
        closed = {"Format": int(newest_format), "Version": int(machine)}
        for listing in sorted((Path(__file__).parent / version).glob("*.txt")):
            released, found = read(listing), read(Path(sys.argv[2], listing.name))
            reasons += [f"breaks {version}: {it}" for it in breaks(listing.stem, released, found, closed)]
            if version == releases[-1][0]:
                for line in sorted(found - released):
                    print(f"new in {listing.stem}: {line}", flush=True)
    for reason in reasons:
        print(reason, file=sys.stderr)
    return 1 if reasons else 0


if __name__ == "__main__":
    sys.exit(main())
