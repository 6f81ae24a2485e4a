"""The form that publishes a draft."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from django import forms

from apps.playbooks.lifecycle import MAX_COMMENT_LENGTH
from apps.playbooks.lifecycle.publication import MAX_REASON_LENGTH, Justifications, StoredJustification
from apps.playbooks.linter.findings import Finding
from apps.playbooks.linter.linter import LintReport


class JustificationField(forms.CharField):
    """Why a linter warning is acceptable. If it is empty, the change description is the justification."""

    requirement_label = "if not covered by the change description"

    def __init__(self) -> None:
        super().__init__(label="Justification", required=False, max_length=MAX_REASON_LENGTH)


class PublicationForm(forms.Form):
    """A change description, which also justifies each new warning that has no justification of its own."""

    comment = forms.CharField(
        label="Change description",
        max_length=MAX_COMMENT_LENGTH,
        widget=forms.Textarea(attrs={"rows": 2}),
        help_text="Describe what changed and why.",
    )
    edits = forms.IntegerField(required=False, min_value=0, max_value=10**6, widget=forms.HiddenInput)
    content_hash = forms.CharField(required=False, widget=forms.HiddenInput)
    reason = JustificationField()  # applies to all new warnings; the page shows it if there is only one

    def __init__(
        self,
        data: Mapping[str, object] | None = None,
        *,
        lint_report: LintReport,
        earlier_reasons: Mapping[str, StoredJustification],
    ) -> None:
        """Ask for a justification of each lint warning that has none in `earlier_reasons`."""
        super().__init__(data)
        self.blocking_errors = lint_report.errors
        self.justified_findings = [
            (finding, earlier_reasons[finding.key])
            for finding in lint_report.warnings
            if finding.key in earlier_reasons
        ]
        self.open_findings = [finding for finding in lint_report.warnings if finding.key not in earlier_reasons]
        if self.open_findings:
            self.fields["comment"].help_text = "Describe what changed, and why any warning below is acceptable."
        # The form always has one justification field, `reason`. With several warnings, each gets its own field.
        if len(self.open_findings) > 1:
            self.fields |= {finding.key: JustificationField() for finding in self.open_findings}

    def iter_reason_fields(self) -> Iterator[tuple[Finding, forms.BoundField]]:
        for finding in self.open_findings:
            # A single finding has no field of its own and uses the declared `reason` field.
            field_name = finding.key if finding.key in self.fields else "reason"
            yield finding, self[field_name]

    def get_reasons(self) -> Justifications:
        """Return the submitted justifications. The form must be valid."""
        by_finding = {finding.key: self.cleaned_data.get(finding.key, "") for finding in self.open_findings}
        return Justifications(by_finding, self.cleaned_data["reason"] or self.cleaned_data["comment"])
