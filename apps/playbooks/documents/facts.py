"""Parse “label: value” lines such as “**Duration:** 5 minutes” into a playbook's `recovery` fields."""

from __future__ import annotations

import re

from apps.playbooks.documents.measures import parse_max_minutes

FACT_RE = re.compile(r"^[\W_]{0,20}([^:：*\n]{3,40}?)(?:\*\*|__)?[ \t]{0,3}[:：]\s*(?:\*\*|__)?\s*(\S.*)$")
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
    """Return the `recovery` field that the line sets, or an empty dict."""
    match = FACT_RE.match(line.strip())
    if not match:
        return {}
    label = match[1].strip()
    name = next((name for name, pattern in FIELD_LABEL_PATTERNS if re.fullmatch(pattern, label, re.IGNORECASE)), "")
    if not name:
        return {}
    if name == "downtime_minutes" and re.match(
        r"\W*(?:none|no\b|zero|keine|aucun|ningun|nenhum|nessun|geen)", match[2], re.IGNORECASE
    ):
        return {name: 0}
    value = parse_max_minutes(match[2]) if name.endswith("_minutes") else re.sub(r"[*_`]{1,2}", "", match[2]).strip()
    return {} if value is None else {name: value}


def has_only_facts(text: str) -> bool:
    """Return True if every line of `text` sets a `recovery` field."""
    return all(parse_fact(line) for line in text.split("\n"))
