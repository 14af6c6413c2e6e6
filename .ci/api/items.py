"""Lists the public items of a package: yakt-api JSON | items.py JSON

JSON is rustdoc's description of the package. The listing also has the lines of `facts`.
"""

import json
import re
import sys
from pathlib import Path

PATH = re.compile(r"\b[a-z_][a-z0-9_]*(?:::[a-z_][a-z0-9_]*)*::(?=[A-Z])")
ITEM = re.compile(r"(.*?\bpub (?:[a-z]+ )*[\w:]+)(.*)")
MEMBER = re.compile(r"(?:#\[non_exhaustive\] )?pub (\w+(?:::\w+)*)::\w+(?!\w|::)")


def normal(line: str) -> str:
    """Removes what may change without a break: deprecation, defaults of parameters, and the modules of used types."""
    line = re.sub(r"#\[(deprecated|doc\(hidden\))[^\]]*\] ", "", line)
    item = ITEM.match(line)
    name, rest = item.groups() if item else ("", line)
    rest = PATH.sub("", rest)
    if " fn " in name:
        # A method is listed under only one of the paths of its type.
        name = PATH.sub("", name)
    return name + (re.sub(r" = \w+>", ">", rest) if re.search(r"pub (struct|enum) ", name) else rest)


def facts(description: Path) -> set[str]:
    """The required items of traits, and the structs that have private fields."""
    index = json.loads(description.read_text())["index"]
    found = set()
    for item in index.values():
        kind = item["inner"].get("struct", {}).get("kind")
        if isinstance(kind, dict) and (kind.get("plain", {}).get("has_stripped_fields") or None in kind.get("tuple", [])):
            found.add(f"private {item['name']}")
    for trait in index.values():
        if trait["crate_id"] != 0 or "trait" not in trait["inner"]:
            continue
        for item in (index[str(number)] for number in trait["inner"]["trait"]["items"]):
            [(kind, inner)] = item["inner"].items()
            if not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]:
                found.add(f"required {trait['name']}::{item['name']}")
    return found


def breaks(released: set[str], found: set[str]) -> list[str]:
    """Describes each break."""
    types = {kind[1] for line in released if (kind := re.match(r"pub (?:struct|enum) ([\w:]+)", line))}
    exhaustive = {path for path in types if f"private {path.split('::')[-1]}" not in released}
    traits = {kind[1] for line in released if (kind := re.match(r"pub trait (?:\w+::)*(\w+)", line))}
    reasons = [f"removed or changed: {line}" for line in released - found if not re.match("required |private ", line)]
    for line in found - released:
        if (member := MEMBER.match(line)) and member[1] in exhaustive:
            reasons.append(f"an exhaustive type has grown: {line}")
        if line.startswith("private ") and any(path.endswith("::" + line.split()[1]) for path in exhaustive):
            reasons.append(f"an exhaustive type has grown: {line}")
        if (item := re.match(r"required (\w+)", line)) and item[1] in traits:
            reasons.append(f"a trait has grown: {line}")
    return sorted(reasons)


if __name__ == "__main__":
    print(*sorted(set(map(normal, sys.stdin.read().splitlines())) | facts(Path(sys.argv[1]))), sep="\n")
