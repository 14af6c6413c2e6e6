"""Tells schemathesis the rules of docs/api/requests.md, "Input", that no schema can state.

A node reads "7" as a number, and 7 as a config's value. A schema cannot allow the first without
losing the number's range. A node also refuses an unknown name that resembles a known one.

Two names of tokens are reserved. A pattern would need a lookahead, which many clients cannot read.

The hook drops only these verdicts. Every other check still judges the same answer.
"""

import re
from typing import Any

import schemathesis  # type: ignore[import-not-found]
from schemathesis.core import failures  # type: ignore[import-not-found]
from schemathesis.openapi import checks  # type: ignore[import-not-found]

NUMBER_OR_FLAG = re.compile(r"\s*([-+]?\d+(\.\d+)?(e[-+]?\d+)?|true|false)\s*", re.IGNORECASE)

# These fields are texts that may look like numbers.
TEXTS = {"brokerPort", "port", "value", "resourceName"}

# These fields also take a number or a boolean.
SCALARS = {"value", "resourceName"}

# Refusals that depend on a second field or on the state, and the gap between no throttle and the lowest one.
RELATIONS = {
    "/alter_guard_rails": "the protected topics have no entry|names can be protected|send at least one of",
    "/alter_healing": "is also in beginMaintenance|throttle: expected|or another setting of healing",
    "/alter_job": "action: send an action|throttle: expected",
    "/elect_unclean_leaders": "partitions: name 1 to 500 different ones",
    "/plan_moves": "send topic and replicationFactor together|scope: (racks belongs|.* needs brokers)",
    "/repair_partitions": "offset: it is in the future",
    "/start_job": "kind: only a drain|kind: replicate needs|brokers: expected|throttle: expected"
    "|scope: (racks belongs|.* needs brokers)",
}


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


def repeats_fields(body: object) -> bool:
    """Whether an envelope repeats one of its fields beside `fields`, with the same value."""
    if not isinstance(body, dict) or not isinstance(body.get("fields"), dict):
        return False
    return any(name != "name" and name in body and body[name] == it for name, it in body["fields"].items())


def names_reserved_token(case: Any) -> bool:
    """Whether the request asks for a token with a reserved name: see docs/security.md."""
    name = case.body.get("name") if isinstance(case.body, dict) else None
    return bool(case.path == "/cluster/tokens" and name in ("anonymous", "unknown"))


def filter_failure(_context: object, failure: object, case: Any, response: Any) -> bool:
    """Whether `failure` counts."""
    if isinstance(failure, failures.AcceptedNegativeData):
        return not (is_lenient("", case.body) or repeats_fields(case.body))
    if isinstance(failure, checks.RejectedPositiveData):
        if case.path in RELATIONS and re.search(RELATIONS[case.path], response.text):
            return False
        return " is unknown; " not in response.text and not names_reserved_token(case)
    return True


schemathesis.hook(filter_failure)
