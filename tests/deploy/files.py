"""Readers for the files in examples/deploy."""

import json
import re
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parent.parent.parent / "examples/deploy"


def text(name):
    return (EXAMPLES / name).read_text()


def lines(content):
    return [line for line in content.splitlines() if line.strip() and not line.lstrip().startswith("#")]


def readme(marker):
    """The commands in the README's block after the comment `test: MARKER`."""
    return re.search(rf"<!-- test: {marker} -->\n```sh\n(.*?)```", text("README.md"), re.DOTALL)[1]


def unit(path=EXAMPLES / "yakt.service"):
    return dict(line.split("=", 1) for line in lines(path.read_text()) if not line.startswith("["))


def machines():
    """The host names in yakt.toml."""
    return re.findall(r'"\d+/(.+):\d+"', text("yakt.toml"))


def image():
    """The last stage of the Containerfile: the arguments of each instruction, in their order."""
    instructions = {}
    for line in lines(text("Containerfile").rsplit("\nFROM ", 1)[1])[1:]:
        name, arguments = line.split(" ", 1)
        instructions.setdefault(name, []).append(arguments)
    return instructions


def yaml(name):
    """The documents of a YAML file. Python has no reader, so this one knows only what the examples
    use: blocks, anchors of blocks, `<<`, plain scalars, and JSON within a line."""
    return [block(lines(document), {}) for document in text(name).split("\n---\n")]


def block(rows, anchors):
    depth = len(rows[0]) - len(rows[0].lstrip())
    starts = [n for n, row in enumerate(rows) if row[depth] != " "]
    entries = [rows[start:end] for start, end in zip(starts, [*starts[1:], len(rows)], strict=True)]
    if rows[0][depth:].startswith("- "):
        return [block([first.replace("-", " ", 1), *rest], anchors) for first, *rest in entries]
    if not re.match(r"\S+:( |$)", rows[0][depth:]):
        (row,) = rows
        return scalar(row.strip())
    mapping = {}
    for first, *rest in entries:
        key, value = re.fullmatch(r" *(\S+):(?: (.*))?", first).groups("")
        if key == "<<":
            mapping = anchors[value.removeprefix("*")] | mapping
        else:
            mapping[key] = block(rest, anchors) if rest else scalar(value)
        if value.startswith("&"):
            anchors[value[1:]] = mapping[key]
    return mapping


def scalar(value):
    return json.loads(value) if re.fullmatch(r'["\[{].*|\d+|true|false', value) else value
