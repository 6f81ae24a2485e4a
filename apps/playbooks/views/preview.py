"""The editor's side panel: the draft's findings, its changes, and what its previews need."""

from __future__ import annotations

from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.permissions import get_role_names
from apps.playbooks import library
from apps.playbooks.definition.playbook import ActionStep, Definition
from apps.playbooks.editor import sections
from apps.playbooks.editor.availability import iter_availability_warnings
from apps.playbooks.editor.message_preview import list_placeholders
from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.findings import ERROR, PATH_SEGMENT_RE, Finding
from apps.playbooks.linter.linter import build_report
from apps.playbooks.models import Playbook
from apps.playbooks.views import contexts, presenters
from apps.playbooks.views.presenters import FindingRow
from apps.playbooks.yaml_text.problems import InvalidPlaybookError


def build_preview_context(
    playbook: Playbook | None, content: str, person: Person, tab: str, position: int | None = None
) -> dict[str, object]:
    """Return the panel for the YAML in `content`, as shown on the editor's `tab` for the step at `position`."""
    try:
        definition = parse(content)
    except InvalidPlaybookError as error:
        rows = [_link_to_line("stop", problem.message, problem.field_label, problem.line) for problem in error.problems]
        return {"findings": rows, "error_count": len(rows)}
    catalogue = library.build_catalogue(person.organisation_id)
    report = build_report(definition, catalogue)
    is_yaml_tab = tab == "text" or playbook is None
    slug = "" if is_yaml_tab else definition.slug
    findings = [_build_finding_row(finding, slug) for finding in report.findings]
    findings += [_build_finding_row(finding, slug) for finding in iter_availability_warnings(definition, person)]
    steps = presenters.build_step_rows(definition, get_role_names(person.organisation_id), catalogue)
    # Errors are listed before warnings, so a step's first finding is its worst.
    finding_states = {steps[finding.step - 1].name: finding.state for finding in reversed(findings) if finding.step}
    context: dict[str, object] = {
        "definition": definition,
        "findings": findings,
        "error_count": len(report.errors),
        "passed_count": report.rules_passed,
        "steps": steps,
        "finding_states": list(finding_states.items()),
        "position": position,
        "is_yaml_tab": is_yaml_tab,
        "is_checklists_tab": tab == "checklists",
        "placeholders": list_placeholders(definition),
        "message_step": _find_message_step(definition, position),
    }
    if playbook and (published := playbook.published):
        old = library.get_definition(published)
        difference = diff_playbooks(old, definition, old_text=published.content, new_text=content)
        context["diff"] = contexts.build_diff_context(difference, person)
    return context


def _find_message_step(definition: Definition, position: int | None) -> ActionStep | None:
    """Return the step at `position`, if it exists and sends a message."""
    selected = definition.steps[position - 1 : position] if position else ()
    return next((step for step in selected if isinstance(step, ActionStep) and step.is_message), None)


def _build_finding_row(finding: Finding, slug: str) -> FindingRow:
    """Link a finding to the form where it can be fixed or, without a `slug`, to its line in the YAML."""
    state = "stop" if finding.level == ERROR else "warn"
    if not slug:
        return _link_to_line(state, finding.message, finding.advice, finding.line, finding.step)
    url, link = get_form_link(finding, slug)
    return FindingRow(state, finding.labelled_message, finding.labelled_advice, finding.line, finding.step, url, link)


def get_form_link(finding: Finding, slug: str) -> tuple[str, str]:
    """Return the URL and link text of the editor page that has the finding's field."""
    if finding.step:
        return reverse("playbooks:step", args=[slug, finding.step]), f"Open step {finding.step}"
    field = next(iter(PATH_SEGMENT_RE.findall(finding.path)), "")
    if field == "messages":
        return reverse("playbooks:messages", args=[slug]), "Open Messages"
    section = next((section for section in sections.SECTIONS_BY_SLUG.values() if field in section.fields), None)
    if section is None:
        return "", ""
    return f"{reverse('playbooks:section', args=[slug, section.slug])}?show={field}", f"Open {section.title}"


def _link_to_line(state: str, message: str, detail: str, line: int | None, step: int | None = None) -> FindingRow:
    if line is None:
        return FindingRow(state, message, detail, step=step)
    return FindingRow(state, f"Line {line}: {message}", detail, line, step, f"#line-{line}", "Go to line")
