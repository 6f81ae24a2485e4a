"""Why warnings may stand: said by whoever publishes, kept with the revision, not asked again about the same thing."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from apps.playbooks import library, upkeep
from apps.playbooks.linter.findings import Finding
from apps.playbooks.linter.linter import Report, report
from apps.playbooks.models import Playbook, Revision
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Unacceptable

LONGEST_REASON = 2000
Kept = Mapping[str, Any]  # what a revision keeps of each: key, code, message, reason, by, at


@dataclass(frozen=True)
class Reasons:
    """What a publisher says: `each` by the key or the code of a finding, and `others` for all the rest."""

    each: Mapping[str, str] = field(default_factory=dict)
    others: str = ""

    def of(self, finding: Finding) -> str:
        """Return the reason for a finding, or an empty text."""
        own = self.each.get(finding.key, "").strip() or self.each.get(finding.code, "").strip()
        return own or self.others.strip()


class ReasonsMissing(Unacceptable):
    """Some warnings have no reason yet; `findings` in the answer are those."""


def report_on(revision: Revision) -> Report:
    """Return what the linter finds in a kept revision, in its organisation and today."""
    used = revision.playbook.published_id == revision.pk
    stale = upkeep.why_stale(revision.playbook).items() if used else ()
    return report(library.definition_of(revision), library.catalogue_for(revision.organisation_id, stale))


def known(playbook: Playbook) -> dict[str, Kept]:
    """Return the reasons given for the playbook so far, by the key of their finding. The newest counts."""
    rows = playbook.revisions.exclude(reasons=[]).order_by("number").values_list("reasons", flat=True)
    return {one["key"]: one for reasons in rows for one in reasons}


def settle(revision: Revision, warnings: Iterable[Finding], said: Reasons, *, by: Any) -> list[Kept]:
    """Return the reason of every warning, those of earlier revisions included, as the revision keeps them.

    The caller keeps them. Raises ReasonsMissing with the warnings that nobody has given a reason for.
    """
    earlier, settled, missing = known(revision.playbook), [], []
    for finding in warnings:
        reason = said.of(finding)
        if finding.key in earlier and not said.each.get(finding.key, "").strip():
            settled.append(earlier[finding.key])
        elif reason:
            settled.append(_kept(finding, reason, by))
        else:
            missing.append(finding)
    if missing:
        raise _missing(missing)
    return settled


def _kept(finding: Finding, reason: str, by: Any) -> Kept:
    if len(reason) > LONGEST_REASON or not reason.replace("\n", " ").replace("\r", " ").isprintable():
        raise Unacceptable(f"A reason is plain text of at most {LONGEST_REASON} characters.", field="reasons")
    said = {"reason": reason, "by": by.name, "at": database_now().isoformat()}
    return {"key": finding.key, "code": finding.code, "message": finding.message, **said}


def _missing(findings: list[Finding]) -> ReasonsMissing:
    first, more = findings[0], f" ({len(findings) - 1} more)" if len(findings) > 1 else ""
    return ReasonsMissing(
        f"Say why this may stand: {first.message}{more} Nothing was published. Give a reason for each, or one for all.",
        code="reasons_missing",
        field="reasons",
        findings=[vars(finding) for finding in findings],
    )
