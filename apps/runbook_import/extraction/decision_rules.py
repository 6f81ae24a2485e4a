"""Convert a row of a decision table to a decision rule, but only if the portal can evaluate all of its conditions."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from apps.runbook_import.outline.topics import NEGATION_RE, ROLLBACK_RE
from apps.runbook_import.text.blocks import Block
from apps.runbook_import.text.measures import (
    NUMBER_PATTERN,
    RELATIVE_RE,
    parse_max_minutes,
    parse_number,
    parse_severity,
    round_amount,
)
from apps.runbook_import.text.plain_text import THRESHOLD_HEADER_RE, cache_per_block, strip_markdown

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
SUBJECT_RE = re.compile(r"(?P<errors>error|5xx)|user|customer|affected", re.IGNORECASE)
USER_WORDS_RE = re.compile(r"\b(?:all|any|of|the|users?|customers?|affected|impacted)\b|\W", re.IGNORECASE)
DEFER_RE = re.compile(r"\b(?:later|next (?:sprint|release|day)|scheduled|backlog|fix it|no action)\b", re.IGNORECASE)
HOTFIX_RE = re.compile(r"hot ?fix|fix forward|forward fix|patch", re.IGNORECASE)
STOP_WORDS = frozenset(["immediate", "deployment", "procedure", "option", "switch", "from", "with", "instant", "steps"])
STEM_LENGTH = 6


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


class _RowCells(NamedTuple):
    """A row's text by recognised column, and its other cells, which are conditions."""

    columns: dict[str, str]
    conditions: list[_Cell]


def _read_cells(block: Block) -> _RowCells:
    """Sort a table row's cells into recognised columns, such as "severity", and conditions."""
    columns: dict[str, str] = {}
    conditions: list[_Cell] = []
    for raw_header, raw_text in zip(block.headers, block.cells, strict=False):
        header = strip_markdown(raw_header)
        text = strip_markdown(raw_text)
        column = next((name for name, pattern in COLUMN_PATTERNS if re.search(pattern, header.lower())), "")
        continues_last_condition = conditions and THRESHOLD_HEADER_RE.fullmatch(header)  # “Error rate” | “>5%”
        header_names_action = column == "action" and text.lower() == "yes"  # “Yes” under “Roll back?”
        is_latency_condition = column == "time" and re.match(r">|.{0,20}[0-9] ?(?:x|ms)\b", text)  # “> 500 ms”, “2x”
        if continues_last_condition:
            previous = conditions[-1]
            conditions[-1] = _Cell(previous.header, f"{previous.text} {text}")
        elif header_names_action:
            columns.setdefault(column, header)
        elif column and not is_latency_condition:
            columns.setdefault(column, text)
        elif text:
            conditions.append(_Cell(header, text))
    return _RowCells(columns, conditions)


@cache_per_block
def parse_row(block: Block, severity_from_zero: bool, draft_names: tuple[str, ...]) -> ParsedRow:
    """Convert a row of an imported decision table to a playbook rule, or report why it cannot be.

    `draft_names` are the playbooks found in the document. `severity_from_zero` means that its scale starts at SEV0.
    """
    columns, conditions = _read_cells(block)
    action = _parse_action(columns.get("action", ""), draft_names)
    severity = parse_severity(columns.get("severity", ""), from_zero=severity_from_zero, is_cell=True)
    if not severity:
        return ParsedRow(action.draft_name, rule=None)  # ignored, without reporting a problem
    rule = _parse_conditions(conditions)
    if not rule:
        return ParsedRow(action.draft_name, problem="The portal cannot evaluate this condition.")
    if not action.recommendation:
        return ParsedRow(action.draft_name, problem="Could not determine which playbook this row recommends.")

    rule["severity"] = severity
    recommends_own_playbook = action.recommendation == "this"
    if not recommends_own_playbook:  # the default needs no key
        rule["choose"] = action.recommendation
    response_time = columns.get("time", "")
    is_immediate = re.match("immediate|at once", response_time, re.IGNORECASE)
    minutes = 0 if is_immediate else parse_max_minutes(response_time)
    if minutes is not None:
        rule["respond_minutes"] = minutes
    return ParsedRow(action.draft_name, rule)


def _parse_conditions(cells: list[_Cell]) -> Fields:
    """Convert a table row's conditions to rule fields: a description ("issue"), symptoms and percentage bounds.

    Return {} if there is no condition or any cell is not fully understood, since a partial rule would match too much.
    """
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

    has_error_rate_bound = any(name.startswith("error_rate") for name in bounds)
    is_only_about_errors = all(symptom == "errors" for symptom in symptoms)
    if has_error_rate_bound and is_only_about_errors:
        # A bound on the error rate implies the symptom. An open-ended one, such as “>5%”, also covers an outage.
        is_open_ended = "error_rate_up_to_percent" not in bounds
        symptoms = ["errors", "outage"] if is_open_ended else ["errors"]
    rule: Fields = {"issue": ", ".join(descriptions)}
    if symptoms:
        rule["wrong"] = list(dict.fromkeys(symptoms))  # the playbook key for symptoms
    return rule | bounds


def _has_unknown_condition(text: str, symptoms: list[str]) -> bool:
    """Return True if the text has a threshold other than a percentage, or words that name no symptom."""
    without_percentages = BOUND_RE.sub("", text)
    has_other_number = re.search(r"\d", without_percentages.replace("5xx", ""))  # 5xx is a status, not a threshold
    if has_other_number or RELATIVE_RE.search(text):  # a relative threshold is, for example, “above baseline”
        return True
    unrecognised_words = USER_WORDS_RE.sub("", without_percentages)  # ignores filler such as “of users affected”
    return not symptoms and bool(unrecognised_words)


def _parse_bounds(cell: _Cell, symptoms: list[str]) -> Fields | None:
    """Parse percentage limits on affected users or the error rate: “>10% of users” gives `{"above_percent": 10}`.

    Return None for a limit on anything else, which the portal cannot evaluate.
    """
    matches = list(BOUND_RE.finditer(cell.text))
    if not matches:
        return {}  # a condition does not need a limit
    subject = SUBJECT_RE.search(cell.text) or SUBJECT_RE.search(cell.header)  # what is counted: users or errors
    if subject is None:
        return None
    is_error_rate = bool(subject["errors"])
    has_other_symptom = any(symptom != "errors" for symptom in symptoms)
    if is_error_rate and has_other_symptom:  # such as payment errors, which are not the overall error rate
        return None

    limits = {}
    for match in matches:
        above_keyword, limit, range_start, range_end = match.groups()
        if not limit:  # a range, such as “5–10%”
            limits["above_percent"] = range_start
            limits["up_to_percent"] = range_end
        elif above_keyword:  # such as “>” or “more than”
            limits["above_percent"] = limit
        else:
            limits["up_to_percent"] = limit
    prefix = "error_rate_" if is_error_rate else ""
    return {prefix + name: round_amount(parse_number(number_text)) for name, number_text in limits.items()}


def _describe_condition(cell: _Cell, symptoms: list[str]) -> str:
    """Return the cell as a phrase that stands alone, such as “>10% of users affected” or “Error rate >5%”."""
    is_share_of_users = BOUND_RE.search(cell.text) and re.search(r"users?$", cell.text)
    if is_share_of_users and not symptoms:  # no symptom says what happens to them
        return f"{cell.text} affected"
    is_only_a_bound = not BOUND_RE.sub("", cell.text).strip()
    return f"{cell.header} {cell.text}" if is_only_a_bound else cell.text


def _parse_action(text: str, draft_names: tuple[str, ...]) -> _Action:
    """Parse an action cell into a recommendation, and which of the document's playbooks (`draft_names`) stores it.

    The recommendation is "this" (run that playbook), "hotfix" or "later".
    """
    not_understood = _Action()
    hotfix = HOTFIX_RE.search(text)
    rollback = ROLLBACK_RE.search(text)
    first_draft = draft_names[0] if draft_names else ""  # stores the recommendations that name no playbook
    if hotfix:  # in “hotfix or roll back”, the option that is mentioned first wins
        is_mentioned_first = rollback is None or hotfix.start() <= rollback.start()
        if is_mentioned_first:
            return _Action("hotfix", first_draft)
    if not rollback and DEFER_RE.search(text):
        return _Action("later", first_draft)
    if NEGATION_RE.search(text):  # it says only what not to do
        return not_understood
    if draft_name := _find_named_draft(text, draft_names):
        return _Action("this", draft_name)
    has_single_playbook = len(draft_names) <= 1  # a plain “roll back” can then mean only that one
    return _Action("this") if rollback and has_single_playbook else not_understood


def _find_named_draft(text: str, draft_names: tuple[str, ...]) -> str:
    """Return the draft name that shares the most keywords with the text, or "" if there is no single one."""
    overlaps = [len(_get_keyword_stems(text) & _get_keyword_stems(name)) for name in draft_names]
    best = max(overlaps, default=0)
    if best == 0 or overlaps.count(best) > 1:
        return ""
    return draft_names[overlaps.index(best)]


@lru_cache(maxsize=64)
def _get_keyword_stems(text: str) -> frozenset[str]:
    words = re.findall(r"[^\W\d_]{4,}", ROLLBACK_RE.sub("", text.lower()))
    return frozenset(word[:STEM_LENGTH] for word in words if word not in STOP_WORDS)
