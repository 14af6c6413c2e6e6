"""Lists the traits of every public type, also derived and automatic ones: traits.py JSON

A line has a path and its traits, such as `a::List Clone(T:Clone) Send(*) Sync`. Brackets contain the
conditions. `*` stands for conditions on other types than parameters, because they name private types.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# Programs cannot name these traits in stable Rust.
UNSTABLE = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}


def types(index: Json, module: Json, path: str) -> Iterator[tuple[str, Json]]:
    """The structs and enums in a module, under each of their public paths."""
    for number in module["items"]:
        item = index[str(number)]
        name = f"{path}::{item['name']}"
        if use := item["inner"].get("use"):
            name = path if use["is_glob"] else f"{path}::{use['name']}"
            item = index.get(str(use["id"]))
        if item is None:
            continue
        [(kind, inner)] = item["inner"].items()
        if kind == "module":
            yield from types(index, inner, name)
        elif kind in ("struct", "enum"):
            yield name, {**inner, "id": item["id"]}


def name_of(trait: Json) -> str:
    return str(trait["path"]).split("::")[-1]


def conditions(generics: Json) -> set[str]:
    bounded = [(it["name"], it["kind"]["type"]["bounds"]) for it in generics["params"] if "type" in it["kind"]]
    for predicate in generics["where_predicates"]:
        if it := predicate.get("bound_predicate"):
            bounded.append((it["type"].get("generic"), it["bounds"]))
    return {
        f"{parameter}:{name_of(bound['trait_bound']['trait'])}" if parameter else "*"
        for parameter, bounds in bounded
        for bound in bounds
        if "trait_bound" in bound and bound["trait_bound"]["modifier"] == "none"
    }


def listing(crate: Json) -> Iterator[str]:
    index = crate["index"]
    root = index[str(crate["root"])]
    for path, declared in types(index, root["inner"]["module"], root["name"]):
        words = set()
        for it in (index[str(number)]["inner"]["impl"] for number in declared["impls"]):
            # rustdoc also lists the implementations for other types that mention this one.
            if it["for"].get("resolved_path", {}).get("id") != declared["id"]:
                continue
            if it["trait"] and not (it["blanket_impl"] or it["is_negative"] or name_of(it["trait"]) in UNSTABLE):
                needs = ",".join(sorted(conditions(it["generics"]) - conditions(declared["generics"])))
                words.add(name_of(it["trait"]) + (f"({needs})" if needs else ""))
        yield " ".join([path, *sorted(words)])


def parse(lines: set[str]) -> dict[tuple[str, str], list[set[str]]]:
    """The conditions of each implementation, by type and trait."""
    found: dict[tuple[str, str], list[set[str]]] = {}
    for path, *words in map(str.split, lines):
        for word in words:
            trait, _, needs = word.rstrip(")").partition("(")
            found.setdefault((path, trait), []).append(set(needs.split(",")) - {""})
    return found


def breaks(released: set[str], found: set[str]) -> list[str]:
    """Describes each trait that is lost, or has a further condition."""
    today = parse(found)
    return [
        f"{path} has lost {trait}"
        for (path, trait), former in sorted(parse(released).items())
        if not all(any(new <= old for new in today.get((path, trait), [])) for old in former)
    ]


if __name__ == "__main__":
    print(*sorted(set(listing(json.loads(Path(sys.argv[1]).read_text())))), sep="\n")
