"""Parse “label: value” lines such as “**Duration:** 5 minutes” into a playbook's `recovery` fields."""

from __future__ import annotations

import re

from apps.runbook_import.text.measures import parse_max_minutes

FACT_RE = re.compile(r"^[\W_]{0,20}([^:：*\n]{3,40}?)(?:\*\*|__)?[ \t]{0,3}[:：]\s*(?:\*\*|__)?\s*(\S.*)$")
NO_DOWNTIME_RE = re.compile(r"\W*(?:none|no\b|zero|keine|aucun|ningun|nenhum|nessun|geen)", re.IGNORECASE)
FIELD_LABEL_PATTERNS = (
    (
        "usual_minutes",
        r"(?:usual |estimated )?(?:duration|recovery time|timeline|time (?:needed|required)|time)|dauer"
        r"|durée|duración|duração|durata|duur",
    ),
    ("downtime_minutes", r"downtime|ausfallzeit"),
    ("impact", r"impact|auswirkung"),
    ("best_for", r"best for|geeignet für"),
)


def parse_fact(line: str) -> dict[str, object]:
    """Parse a line such as “Duration: 5 minutes” into `{recovery field: value}`, or return an empty dict."""
    match = FACT_RE.match(line.strip())
    if not match:
        return {}
    label, text = match.groups()
    names = (name for name, pattern in FIELD_LABEL_PATTERNS if re.fullmatch(pattern, label.strip(), re.IGNORECASE))
    field_name = next(names, None)
    if field_name is None:
        return {}
    if field_name == "downtime_minutes" and NO_DOWNTIME_RE.match(text):
        return {field_name: 0}
    if field_name.endswith("_minutes"):
        minutes = parse_max_minutes(text)
        return {} if minutes is None else {field_name: minutes}
    plain_text = re.sub(r"[*_`]{1,2}", "", text).strip()
    return {field_name: plain_text}


def has_only_facts(text: str) -> bool:
    """Return True if every line of `text` sets a `recovery` field."""
    return all(parse_fact(line) for line in text.split("\n"))
