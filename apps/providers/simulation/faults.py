"""Fault injection rules: which requests fail, how, and how many times."""

import re
import time
from dataclasses import dataclass, field, fields
from typing import Any

from .messages import Request
from .world import State

BEFORE_EFFECT_KINDS = frozenset({"status", "hang_before", "reset_before", "redirect"})  # nothing is applied
AFTER_EFFECT_KINDS = frozenset(
    {"status_after", "hang_after", "reset_after"}
)  # applied, but the response is lost or wrong
CORRUPT_RESPONSE_KINDS = frozenset(
    {"truncate", "html", "not_json", "error_body", "wrong_id", "drip", "big", "gzip_bomb"}
)
OTHER_KINDS = frozenset({"delay", "stale"})
FAULT_KINDS = BEFORE_EFFECT_KINDS | AFTER_EFFECT_KINDS | CORRUPT_RESPONSE_KINDS | OTHER_KINDS


class UnknownFaultError(ValueError):
    """A fault rule has an unknown kind or field."""


@dataclass
class Fault:
    """One fault injection rule. Durations are in seconds.

    `kind` is one of `FAULT_KINDS`. The first `skip` matching requests pass, then the next `times` are hit. `path` is a
    regex searched in the path; `mark` is a regex searched in the path, Authorization header and body together. By
    default a rule matches only writes; `reads: true` matches only reads, and `reads: null` both.

    A `stale` rule serves the previous state to reads for `seconds` after the next write, or to every other read if it
    is `flapping`.
    """

    kind: str
    slug: str = ""
    method: str = ""
    path: str = ""
    mark: str = ""
    reads: bool | None = False
    times: int = 1
    skip: int = 0
    status: int = 500
    retry_after: str | None = None
    seconds: float = 3600
    location: str = "http://127.0.0.1:9/elsewhere"  # nothing listens there
    flapping: bool = False
    body: str = ""
    hits: int = 0
    seen: int = 0
    past: State | None = field(default=None, repr=False)  # the state that a `stale` rule serves
    past_since: float = 0.0

    @classmethod
    def from_rule(cls, rule: dict[str, Any]) -> "Fault":
        """Parse a rule. Raises UnknownFaultError for an unknown kind or field."""
        unknown_fields = set(rule) - (
            {rule_field.name for rule_field in fields(cls)} - {"hits", "seen", "past", "past_since"}
        )
        if unknown_fields or rule.get("kind") not in FAULT_KINDS:
            raise UnknownFaultError(
                f"Unknown fault kind or field: {sorted(unknown_fields) or rule.get('kind')}. Valid kinds: "
                f"{', '.join(sorted(FAULT_KINDS))}."
            )
        if isinstance(rule.get("retry_after"), int | float):
            rule = {**rule, "retry_after": str(rule["retry_after"])}
        return cls(**rule)

    def matches(self, slug: str, request: Request, mutates: bool) -> bool:
        return (
            self.slug in ("", slug)
            and self.method in ("", request.method)
            and bool(re.search(self.path, request.original_path))
            and self.matches_mark(request)
            and (self.reads is None or self.reads != mutates)
        )

    def matches_mark(self, request: Request) -> bool:
        """Return True if the rule has no `mark`, or the request contains it."""
        if not self.mark:
            return True
        path_and_auth = f"{request.original_path}\n{request.headers.get('authorization', '')}\n"
        return bool(re.search(self.mark, path_and_auth + request.body.decode("utf-8", "replace")))

    def as_json(self) -> dict[str, object]:
        """Serialize the rule and its counters for the control API."""
        return {rule_field.name: getattr(self, rule_field.name) for rule_field in fields(self)} | {
            "past": self.past is not None
        }


class FaultInjector:
    """An ordered list of fault rules. Each is exhausted after `times` hits."""

    def __init__(self) -> None:
        self.rules: list[Fault] = []

    def add(self, rule: dict[str, Any]) -> Fault:
        """Parse and append a rule."""
        fault = Fault.from_rule(rule)
        self.rules.append(fault)
        return fault

    def clear(self, mark: str = "") -> None:
        """Remove all rules, or only those whose mark contains `mark`."""
        self.rules = [fault for fault in self.rules if mark and mark not in fault.mark]

    def consume_fault(self, slug: str, request: Request, mutates: bool) -> Fault | None:
        """Return the first rule that hits this request and count the hit, or None."""
        for fault in self.rules:
            if fault.kind == "stale" or fault.hits >= fault.times or not fault.matches(slug, request, mutates):
                continue
            fault.seen += 1
            if fault.seen > fault.skip:
                fault.hits += 1
                return fault
        return None

    def capture_stale_state(self, slug: str, previous_state: State, request: Request) -> None:
        """After a write, store the previous state in each matching `stale` rule that has none yet."""
        for fault in self.rules:
            if (
                fault.kind == "stale"
                and fault.past is None
                and fault.slug in ("", slug)
                and fault.matches_mark(request)
            ):
                fault.slug, fault.past, fault.past_since = slug, previous_state, time.monotonic()

    def get_stale_state(self, slug: str, request: Request) -> dict[str, object] | None:
        """Return the stale state to serve to this read, or None for the current state. Flapping rules alternate."""
        for fault in self.rules:
            if fault.kind != "stale" or fault.past is None or fault.slug != slug or fault.hits >= fault.times:
                continue
            if not re.search(fault.path, request.original_path) or not fault.matches_mark(request):
                continue
            if time.monotonic() - fault.past_since > fault.seconds:
                continue
            fault.hits += 1
            if not fault.flapping or fault.hits % 2:
                return fault.past
        return None

    def needs_stale_state(self, slug: str) -> bool:
        """Return True if a `stale` rule needs a copy of the state from before the next write."""
        return any(fault.kind == "stale" and fault.past is None and fault.slug in ("", slug) for fault in self.rules)
