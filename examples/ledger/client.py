"""Calls a new ledger through the package that openapi-python-client generates for it.

Usage: python client.py http://127.0.0.1:5011
"""

# The package exists only after it is generated.
# mypy: ignore-errors

import json
import sys

from ledger_client import Client
from ledger_client.api.service import propose, query
from ledger_client.models import CommandOpen, CommandPay, CommandPayFields, Payment

client = Client(sys.argv[1])
first = propose.sync(client=client, body=CommandOpen.OPEN)
second = propose.sync(client=client, body=CommandOpen.OPEN)
pay = CommandPayFields(from_=first, to=second, amount=30, delay_seconds=0)
propose.sync(client=client, body=CommandPay(pay))

with client.get_httpx_client().stream("GET", "/events?after=0-0") as events:
    data = next(line for line in events.iter_lines() if line.startswith("data: "))
    print("paid", Payment.from_dict(json.loads(data.removeprefix("data: "))).amount)
print("balance", query.sync(client=client, body=second))
