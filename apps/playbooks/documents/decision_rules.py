"""Convert a row of a decision table to a decision rule, but only if the portal can evaluate all of its conditions."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from apps.playbooks.documents.blocks import Block
from apps.playbooks.documents.measures import (
    NUMBER_PATTERN,
    RELATIVE_RE,
    parse_max_minutes,
    parse_number,
    parse_severity,
    round_amount,
)
from apps.playbooks.documents.plain_text import THRESHOLD_HEADER_RE, cache_per_block, strip_markdown
from apps.playbooks.documents.topics import NEGATION_RE, ROLLBACK_RE

Fields = dict[str, object]
COLUMN_PATTERNS = (  # any other column is a condition
    ("severity", r"severity|priority|schwere|gravit|重要度|심각도"),
    ("note", r"approv|downtime|note|rationale|example|owner|who\b|notif"),
    ("time", r"time|within"),
    ("action", r"action|decision|response$|roll ?back|recommend|\bdo$|maßnahme|acción|ação|対応|조치"),
)
SYMPTOM_PATTERNS = (
    (
        "outage",
        r"(?:^|(?:complete|full|total|service) )outage"
        r"|\b(?:site|service|app|application|api|system|production|completely) (?:is )?(?:down|unavailable)\b",
    ),
    ("sign-in", r"\bauth(?:entication)?\b|\b(?:sign|log)[ -]?in\b"),
    ("payments", r"payment|checkout|\bpay\b"),
    ("data", r"data(?:base)? (?:corrupt|loss|integrity)"),
    ("security", r"security|vulnerab|privacy"),
    ("errors", r"error rate|requests fail|\berrors\b"),
    ("slow", r"performance|\bslow"),
    ("appearance", r"ui/ux|appearance|layout|typo|cosmetic"),
)
BOUND_RE = re.compile(
    rf"(?:(>=?|≥|above|over|more than)|<=?|≤|below|under|up to|(?:less|fewer) than) ?{NUMBER_PATTERN} ?%"
    rf"|{NUMBER_PATTERN} ?%? ?(?:-|–|to) ?{NUMBER_PATTERN} ?%",
    re.IGNORECASE,
)
SUBJECT_RE = re.compile(r"(error|5xx)|user|customer|affected", re.IGNORECASE)
USER_WORDS_RE = re.compile(r"\b(?:all|any|of|the|users?|customers?|affected|impacted)\b|\W", re.IGNORECASE)
DEFER_RE = re.compile(r"\b(?:later|next (?:sprint|release|day)|scheduled|backlog|fix it|no action)\b", re.IGNORECASE)
HOTFIX_RE = re.compile(r"hot ?fix|fix forward|forward fix|patch", re.IGNORECASE)
STOP_WORDS = frozenset(["immediate", "deployment", "procedure", "option", "switch", "from", "with", "instant", "steps"])


@dataclass(frozen=True)
class ParsedRow:
    """A row's rule, or else the `problem` with it. A row without a severity has neither.

    `draft_name` names the draft that the row belongs to, if that is known.
    """

    draft_name: str
    rule: Fields | None = None
    problem: str = ""


class _Cell(NamedTuple):
    header: str
    text: str


class _Action(NamedTuple):
    """A row's recommendation and the name of the draft that holds the rule. Each is empty if it is unclear."""

    recommendation: str = ""
    draft_name: str = ""


@cache_per_block
def parse_row(block: Block, severity_from_zero: bool, draft_names: tuple[str, ...]) -> ParsedRow:
    """Convert a row of a decision table."""
    columns: dict[str, str] = {}
    conditions: list[_Cell] = []
    for header, cell in zip(map(strip_markdown, block.headers), map(strip_markdown, block.cells), strict=False):
        column = next((name for name, pattern in COLUMN_PATTERNS if re.search(pattern, header.lower())), "")
        is_latency = column == "time" and re.match(r">|.{0,20}[0-9] ?(?:x|ms)\b", cell)
        if THRESHOLD_HEADER_RE.fullmatch(header) and conditions:
            previous = conditions.pop()
            conditions.append(_Cell(previous.header, f"{previous.text} {cell}"))
        elif column and not is_latency:
            columns.setdefault(column, header if column == "action" and cell.lower() == "yes" else cell)
        elif cell:
            conditions.append(_Cell(header, cell))
    action = _parse_action(columns.get("action", ""), draft_names)
    severity = parse_severity(columns.get("severity", ""), from_zero=severity_from_zero, is_cell=True)
    if not severity:
        return ParsedRow(action.draft_name)
    rule = _parse_conditions(conditions)
    if not rule:
        return ParsedRow(action.draft_name, problem="The portal cannot evaluate this condition.")
    if not action.recommendation:
        return ParsedRow(action.draft_name, problem="Could not determine which playbook this row recommends.")
    rule["severity"] = severity
    if action.recommendation != "this":
        rule["choose"] = action.recommendation
    response_time = columns.get("time", "")
    minutes = 0 if re.match("immediate|at once", response_time, re.IGNORECASE) else parse_max_minutes(response_time)
    if minutes is not None:
        rule["respond_minutes"] = minutes
    return ParsedRow(action.draft_name, rule)


def _parse_conditions(cells: list[_Cell]) -> Fields:
    """Return the rule's issue and conditions, or {} if any cell is not fully understood."""
    bounds: Fields = {}
    symptoms: list[str] = []
    descriptions = []
    for cell in cells:
        cell_symptoms = [name for name, pattern in SYMPTOM_PATTERNS if re.search(pattern, cell.text, re.IGNORECASE)]
        cell_bounds = _parse_bounds(cell, cell_symptoms)
        if cell_bounds is None or _has_unknown_condition(cell.text, cell_symptoms):
            return {}
        bounds |= cell_bounds
        symptoms += cell_symptoms
        descriptions.append(_describe_condition(cell, cell_symptoms))
    if not symptoms and not bounds:
        return {}
    if any(name.startswith("error_rate") for name in bounds) and set(symptoms) <= {"errors"}:
        symptoms = ["errors"] if "error_rate_up_to_percent" in bounds else ["errors", "outage"]
    rule: Fields = {"issue": ", ".join(descriptions)}
    if symptoms:
        rule["wrong"] = list(dict.fromkeys(symptoms))
    return rule | bounds


def _has_unknown_condition(text: str, symptoms: list[str]) -> bool:
    """Return True if the text has a threshold other than a percentage, or words that name no symptom."""
    rest = BOUND_RE.sub("", text)
    if re.search(r"\d", rest.replace("5xx", "")) or RELATIVE_RE.search(text):
        return True
    return not symptoms and bool(USER_WORDS_RE.sub("", rest))


def _parse_bounds(cell: _Cell, symptoms: list[str]) -> Fields | None:
    """Return the cell's bounds on the affected users or the error rate. Return None if it bounds anything else."""
    matches = list(BOUND_RE.finditer(cell.text))
    if not matches:
        return {}
    subject = SUBJECT_RE.search(cell.text) or SUBJECT_RE.search(cell.header)
    if subject is None:
        return None
    is_error_rate = bool(subject[1])
    if is_error_rate and set(symptoms) - {"errors"}:  # such as payment errors
        return None
    limits = {}
    for match in matches:
        is_lower_bound, limit, range_start, range_end = match.groups()
        if limit:
            limits["above_percent" if is_lower_bound else "up_to_percent"] = limit
        else:
            limits |= {"above_percent": range_start, "up_to_percent": range_end}
    prefix = "error_rate_" if is_error_rate else ""
    return {prefix + name: round_amount(parse_number(limit)) for name, limit in limits.items()}


def _describe_condition(cell: _Cell, symptoms: list[str]) -> str:
    if not symptoms and BOUND_RE.search(cell.text) and re.search(r"users?$", cell.text):
        return f"{cell.text} affected"
    is_only_a_bound = not BOUND_RE.sub("", cell.text).strip()
    return f"{cell.header} {cell.text}" if is_only_a_bound else cell.text


def _parse_action(text: str, draft_names: tuple[str, ...]) -> _Action:
    hotfix, rollback = HOTFIX_RE.search(text), ROLLBACK_RE.search(text)
    is_hotfix_first = hotfix and not (rollback and rollback.start() < hotfix.start())
    is_deferred = not rollback and DEFER_RE.search(text)
    if is_hotfix_first or is_deferred:
        return _Action("hotfix" if hotfix else "later", next(iter(draft_names), ""))
    if NEGATION_RE.search(text):
        return _Action()
    if draft_name := _find_named_draft(text, draft_names):
        return _Action("this", draft_name)
    return _Action("this") if rollback and len(draft_names) < 2 else _Action()


def _find_named_draft(text: str, draft_names: tuple[str, ...]) -> str:
    """Return the draft name that shares the most keywords with the text, or "" if there is no single one."""
    overlaps = [len(_get_keyword_stems(text) & _get_keyword_stems(name)) for name in draft_names]
    best = max(overlaps, default=0)
    return draft_names[overlaps.index(best)] if best and overlaps.count(best) == 1 else ""


@lru_cache(maxsize=64)
def _get_keyword_stems(text: str) -> frozenset[str]:
    words = re.findall(r"[^\W\d_]{4,}", ROLLBACK_RE.sub("", text.lower()))
    return frozenset(word[:6] for word in words if word not in STOP_WORDS)
