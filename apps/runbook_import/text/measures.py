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
MAX_DUE_DAYS = 90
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
    quantity = parse_number(amount)
    return max(1, round(quantity * MINUTES_PER_UNIT[unit_key])) if quantity else 0


def parse_max_minutes(text: str) -> int | None:
    """Return the upper bound of the first time range or duration in `text`."""
    if time_range := TIME_RANGE_RE.search(text):
        _lower_amount, _lower_unit, amount, unit = time_range.groups()
    elif duration := DURATION_RE.search(text):
        amount, unit = duration.groups()
    else:
        return None
    return to_minutes(amount, unit)


def parse_due_fields(text: str, title: str) -> dict[str, int]:
    """Return a checklist item's deadline fields, from “within …” in its `text` or else from the checklist's `title`."""
    deadline = DEADLINE_RE.search(text)
    deadline_phrase = deadline.group() if deadline else ""
    # “3 business days” anywhere in the text takes precedence, even without “within”.
    business_days_in_text = BUSINESS_DAYS_RE.search(text)
    for phrase in (deadline_phrase, title):
        period = SINGLE_UNIT_RE.sub("1 ", phrase)  # “an hour” becomes “1 hour”
        if business_days := business_days_in_text or BUSINESS_DAYS_RE.search(period):
            days = round(parse_number(business_days[1]))
            return {"due_business_days": min(max(days, 1), MAX_DUE_DAYS)}
        if due_minutes := parse_max_minutes(period):
            return {"due_minutes": min(due_minutes, MAX_DUE_DAYS * 24 * 60)}
    return {}


def parse_severity(text: str, *, from_zero: bool = False, is_cell: bool = False) -> str:
    """Return the severity named in `text` (P0 is the highest), or an empty string.

    “SEV1” maps to P0, or to P1 if the document's scale starts at SEV0 (`from_zero`). Words such as “high” count only
    if `text` is a table cell (`is_cell`).
    """
    if match := SEVERITY_RE.search(text):
        p_number, sev_number = match.groups()
        if p_number is not None:
            level = int(p_number)
        elif from_zero:
            level = int(sev_number)
        else:
            level = max(int(sev_number) - 1, 0)
        return f"P{level}" if level <= 3 else ""  # P3 is the lowest severity
    if is_cell:
        for severity, words in SEVERITY_WORD_PATTERNS:
            if re.search(rf"\b(?:{words})\b", text, re.IGNORECASE):
                return severity
    return ""


def parse_trigger(text: str) -> dict[str, object]:
    """Parse a sentence such as “error rate above 5% for 10 minutes” into the fields of a trigger.

    Return an empty dict unless it names a supported metric (a signal) and exactly one threshold.
    """
    # Remove durations first, so that “for more than 5 minutes” is not read as a threshold.
    without_durations = SUSTAINED_RE.sub(" ", WINDOW_RE.sub(" ", text))
    thresholds = list(THRESHOLD_RE.finditer(without_durations))
    signals = [(name, signal_unit) for name, signal_unit, pattern in SIGNAL_PATTERNS if pattern.search(text)]
    is_ambiguous = len(thresholds) != 1 or OTHER_METRIC_RE.search(text)
    if not signals or is_ambiguous:
        return {}

    signal, signal_unit = signals[0]
    threshold = _parse_threshold(thresholds[0], signal_unit, text)
    if not threshold:
        return {}

    trigger = {"text": text, "signal": signal, **threshold}
    if sustained := SUSTAINED_RE.search(text):
        trigger["for_minutes"] = to_minutes(amount=sustained[1], unit=sustained[2])
    if window := WINDOW_RE.search(text):
        trigger["within_minutes"] = to_minutes(amount=window[1], unit=window[2])
    return trigger


def _parse_threshold(match: re.Match[str], signal_unit: str, sentence: str) -> dict[str, object]:
    """Convert a matched threshold, such as “above 5%”, to trigger fields. Return {} if its unit does not fit."""
    amount = parse_number(match[1])
    written_unit = (match[2] or "").lower()
    # Latency is not measured in percent, so “p95 above 50%” must mean 50% above its usual value.
    is_latency = signal_unit == TIME
    percent_means_increase = is_latency or RELATIVE_RE.search(sentence)
    if written_unit == "%" and percent_means_increase:
        return {"above_usual_percent": round_amount(amount)}
    return _convert_threshold(amount, written_unit, signal_unit)


def _convert_threshold(amount: float, unit: str, signal_unit: str) -> dict[str, object]:
    """Convert a threshold written in `unit` to the metric's `signal_unit`. Return {} if they are incompatible."""
    if unit in ("x", "times"):
        increase_percent = (amount - 1) * 100  # “3x” is 200% above the usual value
        return {"above_usual_percent": round_amount(increase_percent)} if amount > 1 else {}

    # Normalise durations to milliseconds, the unit TIME.
    if re.fullmatch(TIME_UNIT_PATTERNS["s"], unit):
        amount *= 1000
        unit = TIME
    elif unit.startswith("milli"):
        unit = TIME
    return {"above": round_amount(amount)} if unit == signal_unit else {}


def round_amount(amount: float) -> float | int:
    """Return a whole amount as an integer, so that it is written without a decimal point."""
    return round(amount) if abs(amount - round(amount)) < 1e-9 else round(amount, 4)
