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
        internal_fields = {"hits", "seen", "past", "past_since"}
        allowed_fields = {rule_field.name for rule_field in fields(cls)} - internal_fields
        unknown_fields = sorted(name for name in rule if name not in allowed_fields)
        if unknown_fields or rule.get("kind") not in FAULT_KINDS:
            invalid_input = unknown_fields or rule.get("kind")
            valid_kinds = ", ".join(sorted(FAULT_KINDS))
            raise UnknownFaultError(f"Unknown fault kind or field: {invalid_input}. Valid kinds: {valid_kinds}.")
        if isinstance(rule.get("retry_after"), int | float):
            rule = {**rule, "retry_after": str(rule["retry_after"])}  # it is sent as a header
        return cls(**rule)

    @property
    def is_exhausted(self) -> bool:
        return self.hits >= self.times

    def is_awaiting_stale_state(self, slug: str) -> bool:
        """Return True if this is a `stale` rule for the provider that has not captured a state yet."""
        applies_to_provider = self.slug in ("", slug)
        return self.kind == "stale" and self.past is None and applies_to_provider

    def matches(self, slug: str, request: Request, mutates: bool) -> bool:
        """Return True if the rule applies to the request. A criterion that is not set matches anything."""
        if self.slug not in ("", slug) or self.method not in ("", request.method):
            return False
        if not re.search(self.path, request.original_path) or not self.matches_caller(request):
            return False
        is_read = not mutates
        return self.reads is None or self.reads == is_read

    def matches_caller(self, request: Request) -> bool:
        """Return True if the regex `mark`, which limits a fault to one caller's requests, is empty or matches."""
        if not self.mark:
            return True
        path_and_auth = f"{request.original_path}\n{request.headers.get('authorization', '')}\n"
        return bool(re.search(self.mark, path_and_auth + request.body.decode("utf-8", "replace")))

    def as_json(self) -> dict[str, object]:
        """Serialize the rule and its counters for the control API."""
        payload = {rule_field.name: getattr(self, rule_field.name) for rule_field in fields(self)}
        payload["past"] = self.past is not None  # report only whether a stale state was captured
        return payload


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
        """Remove all fault rules, or only one caller's."""
        if mark:
            self.rules = [fault for fault in self.rules if mark not in fault.mark]
        else:
            self.rules = []

    def consume_fault(self, slug: str, request: Request, mutates: bool) -> Fault | None:
        """Return the fault to inject into this request, or None. Each injection counts towards the rule's limit."""
        for fault in self.rules:
            if fault.kind == "stale" or fault.is_exhausted:  # stale reads are handled by `get_stale_state`
                continue
            if not fault.matches(slug, request, mutates):
                continue
            fault.seen += 1
            if fault.seen > fault.skip:  # the first `skip` matching requests pass unharmed
                fault.hits += 1
                return fault
        return None

    def capture_stale_state(self, slug: str, previous_state: State, request: Request) -> None:
        """Store the state from before a write on each "stale" rule that awaits one, to serve to later reads."""
        for fault in self.rules:
            if fault.is_awaiting_stale_state(slug) and fault.matches_caller(request):
                fault.slug = slug
                fault.past = previous_state
                fault.past_since = time.monotonic()

    def get_stale_state(self, slug: str, request: Request) -> dict[str, object] | None:
        """Return an earlier state to serve to this read, simulating a lagging API, or None for the current state."""
        for fault in self.rules:
            if fault.kind != "stale" or fault.is_exhausted:
                continue
            has_captured_state = fault.past is not None and fault.slug == slug
            if not has_captured_state:
                continue
            if not re.search(fault.path, request.original_path) or not fault.matches_caller(request):
                continue
            is_expired = time.monotonic() - fault.past_since > fault.seconds
            if is_expired:
                continue
            fault.hits += 1
            is_odd_hit = fault.hits % 2 == 1
            if not fault.flapping or is_odd_hit:  # a flapping rule alternates between the old and the current state
                return fault.past
        return None

    def needs_stale_state(self, slug: str) -> bool:
        """Return True if a `stale` rule needs a copy of the state from before the next write."""
        return any(fault.is_awaiting_stale_state(slug) for fault in self.rules)
