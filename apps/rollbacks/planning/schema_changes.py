"""Presents the catalogue's evidence about a target in plans, messages and the API."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import UTC

from apps.databases.evidence import AssessedChange, CatalogueEvidence
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.plan_types import SchemaChangeSpec, StepSpec
from rollback_portal.sdk.capabilities.catalogue import get_object_name
from rollback_portal.sdk.shared.catalogue.changes import Severity
from rollback_portal.sdk.shared.catalogue.histories import PIPELINE_CODE
from rollback_portal.text import join_names

READ_FINDING_CODE = "schema_read"
MAX_LISTED_NAMES = 3
PIPELINE_ACTIONS = frozenset(  # they start a pipeline, or push to a branch that has one
    {"dispatch_workflow", "dispatch_unmarked", "roll_back_environment", "reset_branch", "merge_pull_request"}
)


def format_names(names: Sequence[str]) -> str:
    """Join the first few distinct names, and count the others."""
    return join_names(list(dict.fromkeys(names)), "and", limit=MAX_LISTED_NAMES)


def summarise_changes(changes: Iterable[AssessedChange]) -> str:
    """Name the first few changed objects. A table's columns count as one, so that they cannot hide another table."""
    names_by_group: dict[str, list[str]] = defaultdict(list)
    for change in {assessed.change.key: assessed.change for assessed in changes}.values():
        is_column = change.key.startswith("column:")
        names_by_group[change.affected_keys[-1] if is_column else change.key].append(change.name)
    return format_names(
        [
            f"{len(names)} columns of {get_object_name(key)}" if len(names) > 1 else names[0]
            for key, names in names_by_group.items()
        ]
    )


def describe_changes(changes: Sequence[AssessedChange]) -> str:
    """Return the sentences of the first few changes."""
    sentences = [assessed.change.message for assessed in changes[:MAX_LISTED_NAMES]]
    if len(changes) > len(sentences):
        sentences.append("The schema page lists the other changes.")
    return " ".join(sentences)


def explain_compatibility(evidence: CatalogueEvidence) -> str:
    """Explain why the current schema is compatible with the target release, with any caveats."""
    sentences = ["The schema has had no breaking change since that release."]
    changes = [assessed for assessed in evidence.changes if assessed.change.severity != Severity.REMARK]
    # An exemption is a user's statement that a change is harmless.
    if exempt_names := [assessed.change.name for assessed in changes if assessed.exemption]:
        sentences.append(f"This relies on exemptions for {format_names(exempt_names)}.")
    # The schema is known to be compatible, so any other change only allows a wider range of values.
    if widened_names := [assessed.change.name for assessed in changes if not assessed.exemption]:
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


def list_pipeline_findings(changes: Iterable[AssessedChange], steps: Iterable[StepSpec]) -> list[Finding]:
    """Warn if a step runs a pipeline in which the migration tool would refuse the present history."""
    if not any(step.get("action") in PIPELINE_ACTIONS for step in steps):
        return []
    return [
        {"level": "warning", "code": PIPELINE_CODE, "text": assessed.change.message}
        for assessed in changes
        if assessed.change.code == PIPELINE_CODE and not assessed.exemption
    ]


def find_read_time(findings: Iterable[Finding]) -> str | None:
    """Return when the schema that a plan was assessed against had been read, in RFC 3339 format."""
    return next((finding["read_at"] for finding in findings if finding.get("code") == READ_FINDING_CODE), None)
