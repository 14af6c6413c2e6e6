"""Keeps schemathesis from expecting a refusal of the lenient forms in docs/api.md.

A node reads "7" as a number, and 7 as a config's value. A schema cannot allow the first without
losing the number's range, so the API's description says both in words.
"""

import re
from typing import Any

import schemathesis  # type: ignore[import-not-found]

NUMBER_OR_FLAG = re.compile(r"\s*([-+]?\d+(\.\d+)?(e[-+]?\d+)?|true|false)\s*", re.IGNORECASE)

# These fields are texts that may look like numbers.
TEXTS = {"brokerPort", "port", "value", "resourceName"}

# These fields also take a number or a boolean.
SCALARS = {"value", "resourceName"}


def is_lenient(name: str, value: object) -> bool:
    """Whether the field `name` contains a lenient form, at any depth."""
    if isinstance(value, dict):
        is_config_map = name == "configs"
        return any(is_lenient("value" if is_config_map else key, it) for key, it in value.items())
    if isinstance(value, list):
        return any(is_lenient("", item) for item in value)
    if isinstance(value, str):
        return name not in TEXTS and NUMBER_OR_FLAG.fullmatch(value) is not None
    return name in SCALARS and value is not None


def may_be_mistyped_move(case: Any) -> bool:
    """Whether a move has an unknown field instead of `replicas`. It must not count as a cancellation."""
    if case.path != "/reassign_partition" or not isinstance(case.body, dict):
        return False
    return "replicas" not in case.body and not case.body.keys() <= {"topicUUID", "partitionId", "validateOnly"}


def filter_case(_context: object, case: Any) -> bool:
    """Drops the cases that count as illegal, but may be legal in a lenient form, and mistyped moves."""
    is_negative = case.meta is not None and case.meta.generation.mode.is_negative
    return not (is_lenient("", case.body) if is_negative else may_be_mistyped_move(case))


schemathesis.hook(filter_case)
