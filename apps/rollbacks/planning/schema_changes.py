"""Presents the catalogue's evidence about a target in plans, messages and the API."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import UTC

from apps.approvals.rules.slots import join_names
from apps.databases.evidence import AssessedChange, CatalogueEvidence
from apps.rollbacks.planning.plan_types import SchemaChangeSpec
from apps.rollbacks.stored_types import Finding

READ_FINDING_CODE = "schema_read"
MAX_LISTED_NAMES = 3


def format_names(names: Sequence[str]) -> str:
    """Join the first few distinct names, and count the others."""
    return join_names(list(dict.fromkeys(names)), "and", limit=MAX_LISTED_NAMES)


def describe_changes(changes: Sequence[AssessedChange]) -> str:
    """Return the sentences of the first few changes, and the number of the others."""
    sentences = [assessed.change.message for assessed in changes[:MAX_LISTED_NAMES]]
    remaining_count = len(changes) - len(sentences)
    if remaining_count:
        noun = "change" if remaining_count == 1 else "changes"
        sentences.append(f"{remaining_count} more {noun} may break it.")
    return " ".join(sentences)


def explain_compatibility(evidence: CatalogueEvidence) -> str:
    """Explain why the current schema is compatible with the target release, with any caveats."""
    sentences = ["The schema has had no breaking change since that release."]
    # An exemption is a user's statement that a change is harmless.
    if exempt_names := [assessed.change.name for assessed in evidence.changes if assessed.exemption]:
        sentences.append(f"This relies on exemptions for {format_names(exempt_names)}.")
    # The schema is known to be compatible, so any other change only allows a wider range of values.
    if widened_names := [assessed.change.name for assessed in evidence.changes if not assessed.exemption]:
        sentences.append(f"Newer code may have stored values in {format_names(widened_names)} that it cannot read.")
    return " ".join(sentences)


def serialize_change(assessed: AssessedChange) -> SchemaChangeSpec:
    change = assessed.change
    return {
        "object": change.key,
        "code": change.code,
        "severity": str(change.severity),
        "message": change.message,
        "affected_objects": list(change.affected_keys),
        "exemption": assessed.exemption.statement if assessed.exemption else "",
    }


def describe_read_time(evidence: CatalogueEvidence | None) -> str:
    """Return when the schema was read as a sentence, or "" if it never was."""
    if evidence is None or evidence.read_at is None:
        return ""
    return f"The database schema was last read on {evidence.read_at.astimezone(UTC):%-d %b %Y at %H:%M} UTC."


def list_read_findings(evidence: CatalogueEvidence) -> list[Finding]:
    """Report when the schema was read. Findings are not hashed, so a later read does not change the plan's hash."""
    if evidence.read_at is None:
        return []
    level = "warning" if evidence.failing_database else "ok"
    read_at = evidence.read_at.astimezone(UTC).isoformat()
    return [{"level": level, "code": READ_FINDING_CODE, "text": describe_read_time(evidence), "read_at": read_at}]


def find_read_time(findings: Iterable[Finding]) -> str | None:
    """Return when the schema that a plan was assessed against had been read, in RFC 3339 format."""
    return next((finding["read_at"] for finding in findings if finding.get("code") == READ_FINDING_CODE), None)
