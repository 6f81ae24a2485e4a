"""Conditions for including a step: `release.flags`, `not inputs.method is reset`, `inputs.n in [1, 2]`. No I/O."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

FACT_DESCRIPTIONS: Mapping[str, str] = {
    "release.flags": "the release enabled feature flags",
    "release.migrations": "the release ran a migration",
    "release.destructive_migrations": "the release ran a destructive migration",
    "release.reversible_migrations": "all migrations in the release are reversible",
    "release.env_changes": "the release changed environment variables",
    "incident.externally_visible": "the incident is customer-facing",
    "incident.severity": "the incident severity",
    "releases.by_hand": "releases are promoted manually in this environment",
    "connected.data": "the environment has a data connection",
    "connected.code": "the environment has a code connection",
}
NEGATED_DESCRIPTIONS: Mapping[str, str] = {
    "release.flags": "no feature flags were reported",
    "release.migrations": "no migrations were reported",
    "release.destructive_migrations": "no destructive migrations were reported",
    "release.reversible_migrations": "no migrations were reported, or not all of them are reversible",
    "release.env_changes": "no changed environment variables were reported",
    "incident.externally_visible": "the incident is not customer-facing",
    "releases.by_hand": "releases are promoted automatically in this environment",
    "connected.data": "the environment has no data connection",
    "connected.code": "the environment has no code connection",
}
# The stored name → the standard name, for facts whose released name is deprecated.
STANDARD_FACT_NAMES: Mapping[str, str] = {"releases.by_hand": "releases.manual_promotion"}
CONNECTED_PREFIX = "connected."  # true if the environment has a connection of that role
COMPARISON_FACTS = frozenset({"incident.severity"})  # must be compared with a value
VALUE_RE = re.compile(r"\S(?:[^\n]{0,98}\S)?")
BARE_ITEM_RE = re.compile(r'(?!\')[^\s,"\[\]]+(?: +[^\s,"\[\]]+)*')
JSON_ITEM_RE = re.compile(r'"(?:[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u00[0-9a-fA-F]{2})+"')
ITEM_RE = re.compile(rf"{BARE_ITEM_RE.pattern}|{JSON_ITEM_RE.pattern}|'[^'\x00-\x1f]+'")
CONDITION_RE = re.compile(
    r"(?P<negated>not )?(?P<fact>[a-z][a-z0-9_.]{0,60})"
    rf"(?: is (?P<value>{VALUE_RE.pattern})"
    rf"| in \[ *(?P<items>(?:{ITEM_RE.pattern})(?: *, *(?:{ITEM_RE.pattern}))*) *\])?"
)


@dataclass(frozen=True)
class Condition:
    """A test on one fact about the release, the incident or a proposer's input."""

    fact: str
    value: str = ""
    negated: bool = False
    any_of: tuple[str, ...] = ()  # set instead of `value` by `in [...]`
    # The parser copies these from the input's declaration. They affect only the description.
    input_title: str = field(default="", compare=False)
    is_yes_no: bool = field(default=False, compare=False)

    def __str__(self) -> str:
        """Return the condition in playbook syntax, with the fact's stored name."""
        text = f"{self.fact} is {self.value}" if self.value else self.fact
        if self.any_of:
            items = (
                item if BARE_ITEM_RE.fullmatch(item) else json.dumps(item, ensure_ascii=False) for item in self.any_of
            )
            text += f" in [{', '.join(items)}]"
        return f"not {text}" if self.negated else text

    @property
    def values(self) -> tuple[str, ...]:
        """The values that the fact is compared with. Empty if the condition tests whether the fact is set."""
        return (self.value,) if self.value else self.any_of

    @property
    def qualified_fact(self) -> str:
        """The fact's full name. A playbook may name an input without the `inputs.` prefix."""
        return self.fact if "." in self.fact else f"inputs.{self.fact}"

    def evaluate(self, facts: Mapping[str, object]) -> bool:
        """Return whether the condition holds. `facts` holds values by name, such as `inputs.method`."""
        actual = facts.get(self.qualified_fact)
        if self.values:
            is_true = str(actual) in self.values
        else:  # inputs are text, so the answer "no" must count as false too
            is_true = bool(actual) and str(actual).lower() != "no"
        return not is_true if self.negated else is_true

    def describe(self) -> str:
        """Return the condition as a clause, such as "the release ran a migration"."""
        name = f"“{self.input_title or self.fact.removeprefix('inputs.')}”"
        subject = FACT_DESCRIPTIONS.get(self.fact, name)
        # Unquoted, the value "not reset" would read as a negation.
        values = ", ".join(f"“{value}”" if re.search(r"[\s,]", value) else value for value in self.values)
        if self.any_of:
            return f"{subject} is {'none' if self.negated else 'any'} of {values}"
        if self.value:
            return f"{subject} {'is not' if self.negated else 'is'} {values}"
        state = "yes" if self.is_yes_no else "set"
        if self.negated:
            return NEGATED_DESCRIPTIONS.get(self.fact, f"{name} is not {state}")
        return FACT_DESCRIPTIONS.get(self.fact, f"{name} is {state}")


def split_values(text: str) -> tuple[str, ...]:
    """Return the values in a comma-separated list, without their quotes."""
    items = ITEM_RE.findall(text)
    return tuple(json.loads(item) if item[0] == '"' else item[1:-1] if item[0] == "'" else item for item in items)


def parse_condition(text: str, inputs: Collection[str]) -> Condition | str:
    """Parse a condition. Return an error message instead if the text is invalid."""
    match = CONDITION_RE.fullmatch(text)
    if match is None:
        return "Invalid condition. Examples: “not release.flags”, “incident.severity in [P0, P1]”."
    fact = match["fact"]  # the variable under test, such as "release.flags"
    value = match["value"] or ""
    any_of = split_values(match["items"] or "")
    # A renamed fact can be written under either name, but is always stored under its original one.
    original_by_current_name = {STANDARD_FACT_NAMES.get(name, name): name for name in FACT_DESCRIPTIONS}
    original_name = original_by_current_name.get(fact, fact)

    is_built_in = original_name in FACT_DESCRIPTIONS
    is_input = fact.removeprefix("inputs.") in inputs
    if not is_built_in and not is_input:
        return f"Unknown condition “{fact}”. Expected one of: {', '.join(original_by_current_name)}, inputs.<name>."
    if fact in COMPARISON_FACTS and not (value or any_of):
        return f"“{fact}” requires a value, for example “{fact} is P0”."
    is_boolean = is_built_in and fact not in COMPARISON_FACTS
    if is_boolean and (value or any_of):
        return f"“{fact}” is a boolean and takes no value. Use it alone or prefix it with “not”."
    return Condition(original_name, value, bool(match["negated"]), any_of)
