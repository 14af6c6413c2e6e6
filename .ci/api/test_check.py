"""Each kind of break is found, and harmless changes are not: python3 .ci/api/test_check.py"""

import json
import subprocess
import tempfile
from pathlib import Path

import routes
import traits
import variants
from items import breaks, normal

HERE = Path(__file__).parent

RELEASED = [
    "pub enum a::Kind",
    "pub a::Kind::One",
    "#[non_exhaustive] pub struct a::Open",
    "pub struct a::Node<E: a::env::Env, M: a::Machine>",
    "pub trait a::Machine",
    "pub fn a::make(a::old::Thing) -> u8",
]


def count(removed=None, added=None):
    found = [line for line in RELEASED if line != removed] + ([added] if added else [])
    return len(breaks(set(map(normal, RELEASED)), set(map(normal, found))))


assert count(added="pub a::Open::field: u8") == 0
assert count(RELEASED[5], "#[deprecated] pub fn a::make(a::new::place::Thing) -> u8") == 0
assert count(RELEASED[3], "pub struct a::Node<E: a::env::Env, M: a::Machine = a::b::State>") == 0
assert count(RELEASED[5]) == 1
assert count(RELEASED[5], "pub fn a::make(a::old::Thing) -> u16") == 1
assert count(RELEASED[5], "pub fn a::b::make(a::old::Thing) -> u8") == 1
assert count(RELEASED[0], "#[non_exhaustive] pub enum a::Kind") == 1
assert count(added="pub a::Kind::Two(u8)") == 1
assert count(added="private Node") == 1
assert count(added="required Machine::apply") == 1

real = set((HERE / "0.3.0/yakt.txt").read_text().splitlines())
assert not breaks(real, real)
for module in ("yakt::kraft::kafka", "yakt::recovery"):
    assert f"removed or changed: pub mod {module}" in breaks(real, {line for line in real if module not in line})


def traits_of(derived, field):
    source = f"mod private {{ #[derive({derived})] pub struct A<T>(fn(T), {field}); }} pub use private::*;"
    with tempfile.TemporaryDirectory() as folder:
        flags = ["--crate-name=a", "--edition=2024", "-Zunstable-options", "--output-format=json", "-o", folder]
        subprocess.run([HERE / "rustdoc", "-", *flags], input=source.encode(), check=True)
        return set(traits.listing(json.loads(Path(folder, "a.json").read_text())))


plain = traits_of("Clone, Copy", "u8")
assert not traits.breaks(plain, traits_of("Clone, Copy, Debug", "u16"))
assert traits.breaks(plain, traits_of("Clone", "u8")) == ["a::A has lost Copy"]
assert traits.breaks(plain, traits_of("Clone, Copy", "*const u8")) == ["a::A has lost Send", "a::A has lost Sync"]
assert "a::A has lost Send" in traits.breaks(plain, traits_of("Clone, Copy", "T"))


def variant_breaks(*lines):
    source = "#[derive(Serialize, Deserialize)]\nenum Op {\n" + "".join(f"    {line}\n" for line in lines) + "}\n"
    return len(variants.breaks({"Op A B"}, set(variants.listing(source)), {"Format": 5, "Version": 2}))


assert variant_breaks("A,", "B(u8),") == 0
assert variant_breaks("A,", "B,", "/// New. Version 3.", "C,", "/// Format 6.", "D,") == 0
assert variant_breaks("A,", "B,", "/// New. Version 3.", "C,", "D,") == 1
assert variant_breaks("A,", "B,", "/// Format 5.", "C,") == 1
assert variant_breaks("A,", "/// Format 6.", "C,", "B,") == 1
assert variant_breaks("A,") == 1


def route(path="/a", status="201", required=(), **fields):
    schema = {"type": "object", "required": required, "properties": {name: {"type": it} for name, it in fields.items()}}
    operation = {"requestBody": {"content": {"application/json": {"schema": schema}}}, "responses": {status: {}}}
    return routes.listing({"components": {"schemas": {}}, "paths": {path: {"post": operation}}})


assert not routes.breaks(route(required=["x"], x="string"), route(x=["string", "null"], y="string"))
for change in ({"path": "/b"}, {"status": "200"}, {"required": ["x"]}, {"x": "integer"}):
    assert routes.breaks(route(x="string"), route(**{"x": "string", **change}))
