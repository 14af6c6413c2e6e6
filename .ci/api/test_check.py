"""Each kind of break is found, and harmless changes are not: python3 .ci/api/test_check.py"""

from check import breaks, normal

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
