"""Conditions for including a step: `release.migrations`, `not release.flags`, `inputs.method is reset`. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

FACT_DESCRIPTIONS: Mapping[str, str] = {
    "release.flags": "the release turned flags on",
    "release.migrations": "the release ran a migration",
    "release.destructive_migrations": "the release ran a destructive migration",
    "release.reversible_migrations": "every migration of the release can be undone",
    "release.env_changes": "the release changed settings of the environment",
    "incident.externally_visible": "customers see the incident",
    "incident.severity": "the incident's severity",
    "releases.by_hand": "people promote each release by hand there",
    "connected.data": "a data connection is there",
    "connected.code": "a code connection is there",
}
NEGATED_DESCRIPTIONS: Mapping[str, str] = {
    "release.flags": "the release turned no flag on",
    "release.migrations": "the release ran no migration",
    "release.destructive_migrations": "the release ran no destructive migration",
    "release.reversible_migrations": "there is no migration that can be undone, or not all of them can",
    "release.env_changes": "the release changed no setting of the environment",
    "incident.externally_visible": "customers do not see the incident",
    "releases.by_hand": "releases go live automatically there",
    "connected.data": "no data connection is there",
    "connected.code": "no code connection is there",
}
CONNECTED_PREFIX = "connected."  # true if the environment has a connection of that role
COMPARISON_FACTS = frozenset({"incident.severity"})  # must be compared with a value
CONDITION_RE = re.compile(r"(?P<negated>not )?(?P<fact>[a-z][a-z0-9_.]{0,60})(?: is (?P<value>\S(?:[^\n]{0,98}\S)?))?")


@dataclass(frozen=True)
class Condition:
    """A test on one fact about the release, the incident or a proposer's input."""

    fact: str
    value: str = ""
    negated: bool = False

    def __str__(self) -> str:
        """Return the condition in playbook syntax."""
        return f"{'not ' if self.negated else ''}{self.fact}{f' is {self.value}' if self.value else ''}"

    def evaluate(self, facts: Mapping[str, Any]) -> bool:
        """Evaluate against `facts`, which has every known fact and `inputs.<name>`. "no" counts as false."""
        actual = facts.get(self.fact)
        if self.value:
            return (str(actual) == self.value) is not self.negated
        return (bool(actual) and str(actual).lower() != "no") is not self.negated

    def describe(self) -> str:
        """Return the condition as a clause, such as "the release ran a migration"."""
        name = f"“{self.fact.removeprefix('inputs.')}”"
        if self.value:
            return f"{FACT_DESCRIPTIONS.get(self.fact, name)} is {'not ' if self.negated else ''}{self.value}"
        if self.negated:
            return NEGATED_DESCRIPTIONS.get(self.fact, f"{name} is empty or “no”")
        return FACT_DESCRIPTIONS.get(self.fact, f"{name} was filled in")


def parse_condition(text: str, inputs: Collection[str]) -> Condition | str:
    """Parse a condition. Return an error message instead if the text is invalid."""
    match = CONDITION_RE.fullmatch(text)
    if match is None:
        return "Write a condition as “release.migrations”, “not release.flags” or “inputs.method is reset”."
    fact, value = match["fact"], match["value"] or ""
    if fact not in FACT_DESCRIPTIONS and fact.removeprefix("inputs.") not in inputs:
        return f"“{fact}” is not known here. Known are: {', '.join(FACT_DESCRIPTIONS)}, and inputs.<name>."
    if fact in COMPARISON_FACTS and not value:
        return f"Say what “{fact}” must be, for example “{fact} is P0”."
    if value and fact in FACT_DESCRIPTIONS and fact not in COMPARISON_FACTS:
        return f"“{fact}” is so or not; write it alone, or with “not” before it."
    return Condition(fact, value, bool(match["negated"]))
