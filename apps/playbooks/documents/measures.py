"""Parse quantities in prose: “20–30 minutes”, “within 3 business days”, “error rate >0,5 % for 5m”, “SEV1”.

A threshold is accepted only if its unit matches its signal. Ambiguous text is left unparsed.
"""

from __future__ import annotations

import re

TIME_UNIT_PATTERNS = {
    "s": r"s|secs?|seconds?|sekunden?|secondes?|segundos?|secondi|seconden|秒|초",
    "m": r"m|mins?|minutes?|minuten?|minutos?|minut[oi]|minuut|分|분",
    "h": r"h|hrs?|hours?|stunden?|std|heures?|horas?|or[ae]|uur|uren|時間|시간",
    "d": r"d|days?|tage?n?|jours?|d[ií]as?|giorn[oi]|dage?n?|日|일",
    "w": r"weeks?|wochen?|semaines?|semanas?|settimane?|weken|週間|주",
}
MINUTES_PER_UNIT = {"s": 1 / 60, "m": 1, "h": 60, "d": 24 * 60, "w": 7 * 24 * 60}
UNIT_PATTERN = rf"({'|'.join(TIME_UNIT_PATTERNS.values())})(?![a-zà-ÿ])"
NUMBER_PATTERN = r"([0-9]{1,6}(?:[.,][0-9]{1,2})?)(?![.,]?[0-9])"  # rejects “1.000”, which is locale-dependent
TO_PATTERN = r"(?:-|–|—|to|bis|à|a|tot|～|~)"
TIME_RANGE_RE = re.compile(
    rf"(?<![\w.,]){NUMBER_PATTERN} *(?:{UNIT_PATTERN})? *{TO_PATTERN} *{NUMBER_PATTERN} *{UNIT_PATTERN}", re.IGNORECASE
)
DURATION_RE = re.compile(rf"(?<![\w.,]){NUMBER_PATTERN} *{UNIT_PATTERN}", re.IGNORECASE)
BUSINESS_DAYS_RE = re.compile(rf"{NUMBER_PATTERN} *(?:business|working) days?\b", re.IGNORECASE)
SUSTAINED_RE = re.compile(
    rf"(?:\bfor|\büber|\bpendant|\bdurante|\bsustained|\bpersist\w*|\blasting)(?: +for| +over)? *(?:[>≥]"
    rf"|more than|at least)? *"
    rf"{NUMBER_PATTERN}[ -]*(?:consecutive +)?{UNIT_PATTERN}",
    re.IGNORECASE,
)
WINDOW_RE = re.compile(
    rf"(?:\bin|\bwithin|\bper) +(?:the last +)?{NUMBER_PATTERN} *(?:consecutive +)?{UNIT_PATTERN}", re.IGNORECASE
)
THRESHOLD_RE = re.compile(
    rf"(?:>=?|≥|\babove|\bover|\bmore than|\bexceed(?:s|ing)?|\bhigher than|über|mehr als|supérieur à"
    rf"|plus de|más de|mais de|più di|meer dan) *"
    rf"{NUMBER_PATTERN} *(%|x\b|ms\b|milliseconds?\b|times\b|{UNIT_PATTERN})?",
    re.IGNORECASE,
)
DEADLINE_RE = re.compile(r"\b(?:within|no (?:more|later) than|innerhalb|binnen)\b.{1,40}", re.IGNORECASE)
SINGLE_UNIT_RE = re.compile(r"\b(?:an?|one|next|first) (?=(?:business |working )?(?:hour|day|week)\b)", re.IGNORECASE)
RELATIVE_RE = re.compile(r"increase|baseline|than usual", re.IGNORECASE)
OTHER_METRIC_RE = re.compile(r"\b(?:cpu|memory|disk|budget|p99)\b", re.IGNORECASE)
PERCENT, TIME, COUNT = "%", "ms", ""
SIGNAL_PATTERNS = (
    ("sign_in_failure_percent", PERCENT, re.compile(r"auth\w* failure|(?:sign|log)[- ]?ins? fail", re.IGNORECASE)),
    ("payment_failure_percent", PERCENT, re.compile(r"payments?\b.{0,80}fail", re.IGNORECASE)),
    ("health_check_failures", COUNT, re.compile(r"health[- ]checks?\b.{0,80}fail", re.IGNORECASE)),
    ("user_reports", COUNT, re.compile(r"user[- ]report|reported", re.IGNORECASE)),
    (
        "error_rate_percent",
        PERCENT,
        re.compile(r"\berrors?\b|requests? fail|failed requests|5xx|fehlerrate|taux d.erreur|tasa de error", re.I),
    ),
    ("p95_milliseconds", TIME, re.compile(r"\bp95\b|95th", re.IGNORECASE)),
)
SEVERITY_RE = re.compile(r"\b(?:P([0-4])|(?:SEV|severity)[ -]?([0-5]))\b", re.IGNORECASE)
SEVERITY_WORD_PATTERNS = (
    ("P0", r"critical|blocker|kritisch|critique|cr[ií]tic[oa]|critic[oa]|urgent|緊急|重大|긴급|심각"),
    ("P1", r"high|major|hoch|élevée?|alt[oa]|hoog|高|높음"),
    ("P2", r"medium|moderate|mittel|moyenne?|medi[oa]|médi[oa]|gemiddeld|中|보통"),
    ("P3", r"low|minor|niedrig|faible|baj[oa]|baix[oa]|bass[oa]|laag|低|낮음"),
)


def parse_number(text: str) -> float:
    """Parse a number with either a decimal point or a decimal comma."""
    return float(text.replace(",", "."))


def to_minutes(amount: str, unit: str) -> int:
    """Convert an amount to whole minutes. A non-zero amount is at least one minute."""
    unit_key = next(key for key, pattern in TIME_UNIT_PATTERNS.items() if re.fullmatch(pattern, unit, re.IGNORECASE))
    return max(1, round(parse_number(amount) * MINUTES_PER_UNIT[unit_key])) if parse_number(amount) else 0


def parse_max_minutes(text: str) -> int | None:
    """Return the upper bound of the first time range or duration in `text`."""
    if time_range := TIME_RANGE_RE.search(text):
        return to_minutes(time_range[3], time_range[4])
    duration = DURATION_RE.search(text)
    return to_minutes(duration[1], duration[2]) if duration else None


def parse_due_fields(text: str, title: str) -> dict[str, int]:
    """Return a checklist item's deadline fields, from “within …” in its text or a period in its checklist's title."""
    deadline = DEADLINE_RE.search(text)
    for phrase in (deadline[0] if deadline else "", title):
        period = SINGLE_UNIT_RE.sub("1 ", phrase)
        if days := BUSINESS_DAYS_RE.search(text) or BUSINESS_DAYS_RE.search(period):
            return {"due_business_days": min(90, max(1, round(parse_number(days[1]))))}
        if due_minutes := parse_max_minutes(period):
            return {"due_minutes": min(due_minutes, 90 * 24 * 60)}
    return {}


def parse_severity(text: str, *, from_zero: bool = False, is_cell: bool = False) -> str:
    """Return the severity named in `text` (P0 is the highest), or an empty string.

    “SEV1” is the highest unless `from_zero` is set. Words such as “high” count only in a table cell.
    """
    if match := SEVERITY_RE.search(text):
        if match[1] is not None:
            return f"P{match[1]}" if match[1] in "0123" else ""
        level = int(match[2]) - (0 if from_zero else 1)
        return f"P{max(level, 0)}" if level < 4 else ""
    levels = (level for level, words in SEVERITY_WORD_PATTERNS if re.search(rf"\b(?:{words})\b", text, re.IGNORECASE))
    return next(levels, "") if is_cell else ""


def parse_trigger(text: str) -> dict[str, object]:
    """Return the metric trigger (signal, threshold and window) in a sentence, or an empty dict."""
    # Remove durations first, so that “for more than 5 minutes” is not read as a threshold.
    thresholds = list(THRESHOLD_RE.finditer(SUSTAINED_RE.sub(" ", WINDOW_RE.sub(" ", text))))
    signals = [(name, signal_unit) for name, signal_unit, pattern in SIGNAL_PATTERNS if pattern.search(text)]
    if len(thresholds) != 1 or not signals or OTHER_METRIC_RE.search(text):
        return {}
    signal, signal_unit = signals[0]
    amount, unit = parse_number(thresholds[0][1]), (thresholds[0][2] or "").lower()
    is_relative = unit == "%" and (signal_unit == TIME or RELATIVE_RE.search(text))
    threshold = _convert_threshold(amount, unit, signal_unit)
    if is_relative:
        threshold = {"above_usual_percent": round_amount(amount)}
    if not threshold:
        return {}
    periods = {"for_minutes": SUSTAINED_RE.search(text), "within_minutes": WINDOW_RE.search(text)}
    minutes = {name: to_minutes(period[1], period[2]) for name, period in periods.items() if period}
    return {"text": text, "signal": signal, **threshold, **minutes}


def _convert_threshold(amount: float, unit: str, signal_unit: str) -> dict[str, object]:
    """Convert a threshold to the signal's unit. Return an empty dict if the units are incompatible."""
    if unit in ("x", "times"):
        return {"above_usual_percent": round_amount((amount - 1) * 100)} if amount > 1 else {}
    if re.fullmatch(TIME_UNIT_PATTERNS["s"], unit):
        amount, unit = amount * 1000, TIME
    elif unit.startswith("milli"):
        unit = TIME
    return {"above": round_amount(amount)} if unit == signal_unit else {}


def round_amount(amount: float) -> float | int:
    """Return a whole amount as an integer, so that it is written without a decimal point."""
    return round(amount) if abs(amount - round(amount)) < 1e-9 else round(amount, 4)
