"""Justifications for linter warnings: given by the publisher, stored on the revision, and reused by later ones."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import TypedDict

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.playbooks import library
from apps.playbooks.lifecycle import upkeep
from apps.playbooks.linter.approvals import STAFFING_CODES
from apps.playbooks.linter.findings import WARNING, Finding
from apps.playbooks.linter.linter import LintReport, build_report
from apps.playbooks.models import Playbook, Revision
from apps.timeline.audit_log import SYSTEM, System

MAX_REASON_LENGTH = 2000
SECTIONS_UNCONFIRMED = "sections_unconfirmed"
UNCHECKED_IMPORT = {"id": "unchecked", "text": "Do all of its sections run? The version that imported it did not ask."}


class StoredJustification(TypedDict):
    """A linter warning with the publisher's reason, name and ISO timestamp, as stored in `Revision.reasons`."""

    key: str
    code: str
    message: str
    reason: str
    by: str
    at: str


@dataclass(frozen=True)
class Justifications:
    """A publisher's justifications: `by_finding` by a finding's key or code, and a `default` for the rest."""

    by_finding: Mapping[str, str] = field(default_factory=dict)
    default: str = ""

    def get_for(self, finding: Finding) -> str:
        """Return the justification for a finding, or ""."""
        specific = self.by_finding.get(finding.key, "").strip() or self.by_finding.get(finding.code, "").strip()
        return specific or self.default.strip()


class JustificationsMissingError(InvalidInputError):
    """Some warnings have no justification. The response lists them in `findings`."""


def lint_revision(revision: Revision) -> LintReport:
    """Lint a stored revision against the current state of its organisation."""
    # Overdue reviews and drills are reported only for the revision that is currently published.
    is_current = revision.playbook.published_id == revision.pk
    stale_reasons = upkeep.list_current_stale_reasons(revision.playbook).items() if is_current else ()
    report = build_report(
        library.get_definition(revision), library.build_catalogue(revision.organisation_id, stale_reasons)
    )
    return replace(report, findings=(*report.findings, *_check_sections_confirmed(revision)))


def _check_sections_confirmed(revision: Revision) -> Iterator[Finding]:
    """Warn about an imported draft until its author confirms that all the sections with commands run."""
    document = revision.document if revision.state == "draft" else None
    if document is None or document.import_report.get("questions") == []:  # playbook YAML raises no questions
        return
    slug = revision.playbook.slug
    if question := document.import_report.get("unconfirmed", {slug: UNCHECKED_IMPORT}).get(slug):
        message = f"This draft was imported from a runbook. {question['text']}"
        advice = "Remove any last resort or alternative. Answer on the import page, or justify this warning."
        yield Finding(WARNING, SECTIONS_UNCONFIRMED, message, advice, key=f"{document.pk.hex}-{question['id']}")


def get_previous_justifications(playbook: Playbook) -> dict[str, StoredJustification]:
    """Return the playbook's earlier justifications by finding key. The latest one wins.

    A staffing warning that the published revision also has counts as justified, because no draft introduced it.
    """
    inherited = {
        warning.key: _build_justification(warning, "The published revision has the same warning.", SYSTEM)
        for warning in (lint_revision(playbook.published).warnings if playbook.published else ())
        if warning.code in STAFFING_CODES
    }
    reason_lists = playbook.revisions.exclude(reasons=[]).order_by("number").values_list("reasons", flat=True)
    return inherited | {justification["key"]: justification for reasons in reason_lists for justification in reasons}


def collect_justifications(
    revision: Revision, warnings: Iterable[Finding], justifications: Justifications, *, by: Person | System
) -> list[StoredJustification]:
    """Return a justification for every warning in stored form, reusing those of earlier revisions.

    The caller saves them. Raises `JustificationsMissingError` listing the warnings that have none.
    """
    previous = get_previous_justifications(revision.playbook)
    collected = []
    unjustified = []
    for finding in warnings:
        reason = justifications.get_for(finding)  # specific to this warning, or else a general one
        # Only a reason given for this very warning replaces an earlier justification. A general one does not.
        has_specific_reason = bool(justifications.by_finding.get(finding.key, "").strip())
        if finding.key in previous and not has_specific_reason:
            collected.append(previous[finding.key])
        elif reason:
            collected.append(_build_justification(finding, reason, by))
        else:
            unjustified.append(finding)
    if unjustified:
        raise _build_missing_error(unjustified)
    return collected


def _build_justification(finding: Finding, reason: str, by: Person | System) -> StoredJustification:
    without_line_breaks = reason.replace("\n", " ").replace("\r", " ")
    if len(reason) > MAX_REASON_LENGTH or not without_line_breaks.isprintable():
        raise InvalidInputError(
            f"A justification must be plain text of at most {MAX_REASON_LENGTH} characters.", field="reasons"
        )
    return {
        "key": finding.key,
        "code": finding.code,
        "message": finding.labelled_message,
        "reason": reason,
        "by": by.name,
        "at": database_now().isoformat(),
    }


def _build_missing_error(findings: list[Finding]) -> JustificationsMissingError:
    first_finding, *other_findings = findings
    more_suffix = f" ({len(other_findings)} more)" if other_findings else ""
    return JustificationsMissingError(
        (
            f"Justification required: {first_finding.message}{more_suffix} Nothing was published. Enter a "
            "justification for each warning, or one for all."
        ),
        code="reasons_missing",
        field="reasons",
        findings=[finding.as_json() for finding in findings],
    )
