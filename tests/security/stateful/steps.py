"""The steps of a sequence. They refer to objects by label, so they can be replayed and printed."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Protocol

from tests.racing import race_pool
from tests.security.stateful.objects import LABEL_RE
from tests.security.stateful.operations import JSON, Operation
from tests.security.stateful.pools import CURRENT_HASH
from tests.security.stateful.portal import Portal


class Step(Protocol):
    def run(self, portal: Portal) -> bool:
        """Return False if the step was refused, and so changed nothing."""

    def simplify(self) -> Iterator[Step]:
        """Yield simpler steps, for shrinking."""


@dataclass(frozen=True)
class Call:
    """One request by one of the actor's accounts."""

    account: str
    operation: Operation
    path: str
    body: Any

    def run(self, portal: Portal) -> bool:
        if self.account not in portal.actor_accounts:  # shrinking removed the step that gave it to the actor
            return False
        operation = self.operation
        response = portal.send(
            self.account, operation.method, self.path, self._insert_hash(portal), operation.media_type or JSON
        )
        if operation.name == "create_invite_link" and response.is_success and response.body["url"]:
            portal.accept_invitation(LABEL_RE.findall(self.path)[0], response.body["url"])
        return response.is_success

    def simplify(self) -> Iterator[Step]:
        if isinstance(self.body, dict):
            required_names = self.operation.resolve(self.operation.schema).get("required", ())
            for omitted_name in sorted(self.body.keys() - required_names):
                yield replace(self, body={name: value for name, value in self.body.items() if name != omitted_name})

    def _insert_hash(self, portal: Portal) -> Any:
        text, labels = json.dumps(self.body), LABEL_RE.findall(self.path)
        if CURRENT_HASH not in text or not labels:
            return self.body
        row = portal.objects.find_row(labels[0])
        current_hash = getattr(row, "plan_hash", "") or getattr(row, "decision_hash", "")
        return json.loads(text.replace(CURRENT_HASH, current_hash))

    def __str__(self) -> str:
        body = "" if self.body is None else json.dumps(self.body)
        return f"{self.account} {self.operation.method} {self.path} {body}"


@dataclass(frozen=True)
class Race:
    """Two requests at the same time, in separate transactions. The seed does not determine their order."""

    calls: tuple[Call, Call]

    def run(self, portal: Portal) -> bool:
        with race_pool(2) as pool:
            outcomes = pool.run_simultaneously(*(partial(call.run, portal) for call in self.calls))
        return any(outcome.value for outcome in outcomes)

    def simplify(self) -> Iterator[Step]:
        yield from self.calls

    def __str__(self) -> str:
        return "at the same time:" + "".join(f"\n    {call}" for call in self.calls)
