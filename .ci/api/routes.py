"""Lists the promises of the HTTP API: routes.py OPENAPI

A line has a place in the document, and words: the statuses of a route, or the types and values of a
parameter or field. A word that begins with `!` names something that a request must have.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]


def of_schema(place: str, schema: Json, is_request: bool) -> Iterator[tuple[str, str]]:
    kinds = schema.get("type", [])
    for word in ([kinds] if isinstance(kinds, str) else kinds) + schema.get("enum", []):
        yield place, str(word) or '""'
    if "$ref" in schema:
        yield place, schema["$ref"].split("/")[-1]
    if is_request:
        yield from ((place, f"!{name}") for name in schema.get("required", []))
    parts = [(f"{place}.{name}", part) for name, part in schema.get("properties", {}).items()]
    parts += [(place, part) for key in ("allOf", "anyOf", "oneOf") for part in schema.get(key, [])]
    parts += [(f"{place}[]", schema.get(key)) for key in ("items", "additionalProperties")]
    for inner, part in parts:
        if isinstance(part, dict):
            yield from of_schema(inner, part, is_request)


def promises(document: Json) -> Iterator[tuple[str, str]]:
    for name, schema in document["components"]["schemas"].items():
        yield from of_schema(name, schema, name.endswith("Request"))
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            route = method.upper() + path
            yield from ((route, status) for status in operation["responses"])
            for parameter in operation.get("parameters", []):
                yield from of_schema(f"{route}?{parameter['name']}", parameter["schema"], True)
                if parameter.get("required"):
                    yield route, f"!{parameter['name']}"
            bodies = {status: it for status, it in operation["responses"].items() if status.startswith("2")}
            for name, body in {"body": operation.get("requestBody", {}), **bodies}.items():
                for content in body.get("content", {}).values():
                    yield from of_schema(f"{route}:{name}", content.get("schema", {}), name == "body")


def listing(document: Json) -> set[str]:
    places: dict[str, set[str]] = {}
    for place, word in promises(document):
        places.setdefault(place, set()).add(word)
    return {" ".join([place, *sorted(words)]) for place, words in places.items()}


def breaks(released: set[str], found: set[str]) -> list[str]:
    """Describes each lost promise, and each new demand."""
    today = {place: set(words) for place, *words in map(str.split, found)}
    reasons = []
    for place, *words in map(str.split, released):
        new = today.get(place, set())
        reasons += [f"{place} has lost {word}" for word in set(words) - new if word[0] != "!"]
        reasons += [f"{place} now requires {word[1:]}" for word in new - set(words) if word[0] == "!"]
    return sorted(reasons)


if __name__ == "__main__":
    print(*sorted(listing(json.loads(Path(sys.argv[1]).read_text()))), sep="\n")
