"""Each playbook section has a form page; saving it changes only that section's lines."""

from __future__ import annotations

from typing import Any

import pytest

from apps.playbooks.editor import sections
from apps.playbooks.editor.field_specs import get_playbook_specs
from apps.playbooks.editor.section_form import SectionForm
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Revision
from tests.accounts.factories import PersonFactory
from tests.editor_pages import EditorPage
from tests.playbooks.examples import FULL_PLAYBOOK, MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.editor_forms import build_query_dict
from tests.support.clients import sign_in

SECTIONS_URL = "/playbooks/portal-release-rollback/draft/sections"
APPROVALS = sections.SECTIONS_BY_SLUG["agreement"]


def bind_approvals_form(organisation: Any, content: str, values: dict[str, Any]) -> SectionForm:
    playbook = RevisionFactory(organisation=organisation, content=content).playbook
    viewer = PersonFactory(organisation=organisation)
    data = build_query_dict(SectionForm(playbook, APPROVALS, None, viewer), **values)
    return SectionForm(playbook, APPROVALS, data, viewer)


def test_every_field_belongs_to_exactly_one_section() -> None:
    section_fields = [name for section in sections.SECTIONS_BY_SLUG.values() for name in section.fields]
    assert len(section_fields) == len(set(section_fields))
    # Only these fields have no section.
    assert set(get_playbook_specs()) - set(section_fields) == {"version", "slug", "steps", "messages", "description"}


@pytest.fixture
def published_revision(mavericks: Any) -> Revision:
    return RevisionFactory(organisation=mavericks, published=True)


def test_section_is_saved_to_draft(published_revision: Revision, rae: Any) -> None:
    page = EditorPage(sign_in(rae, force=True), f"{SECTIONS_URL}/agreement/")
    assert page.fill({"approvals-due_minutes": 7}).press(operation="save") == 200
    assert Revision.objects.get(number=2).content == MINIMAL_PLAYBOOK.replace("due_minutes: 5", "due_minutes: 7")


def test_field_error_is_shown_and_input_is_preserved(published_revision: Revision, rae: Any) -> None:
    page = EditorPage(sign_in(rae, force=True), f"{SECTIONS_URL}/about/")
    page.press(add_row="contacts")
    assert page.fill({"contacts-0-name": "Payments", "contacts-0-email": "nowhere"}).press(operation="save") == 422
    assert "single email address" in page.response.context["form"].errors["contacts-0-email"][0]
    assert (page["contacts-0-email"], Revision.objects.count()) == ("nowhere", 1)
    page.fill({"contacts-0-email": "pay@example.com"}).press(operation="save")
    assert parse(Revision.objects.get(number=2).content).contacts[0].email == "pay@example.com"


def test_rows_can_be_added_and_removed(mavericks: Any, rae: Any) -> None:
    draft = RevisionFactory(organisation=mavericks, content=FULL_PLAYBOOK)
    phases = parse(FULL_PLAYBOOK).verification
    page = EditorPage(sign_in(rae, force=True), "/playbooks/everything/draft/sections/afterwards/")
    assert page.press(add_row="verification") == 200
    assert len(page.response.context["form"].layout[0].rows) == len(phases) + 1
    assert page.press(remove_row="verification-0") == 200
    assert len(page.response.context["form"].layout[0].rows) == len(phases)
    draft.refresh_from_db()
    assert parse(draft.content).verification == phases[1:]


@pytest.mark.parametrize(
    ("original_rule", "selections", "expected_rule"),
    [
        ("all_of: [], told_after: [cto]", {"who": ""}, "told_after: [cto]"),
        ("all_of: [], due_minutes: 5", {"who": "any", "voters": ["cto"]}, "any_of: [cto], due_minutes: 5"),
        ("any_of: [cto], due_minutes: 5", {"who": "nobody"}, "all_of: [], due_minutes: 5"),
        ("all_of: [], due_minutes: 5", {"due_minutes": "7"}, "all_of: [], due_minutes: 7"),
    ],
)
def test_selected_approval_mode_replaces_previous_rule(
    mavericks: Any, original_rule: str, selections: dict[str, Any], expected_rule: str
) -> None:
    """Changing a P0 rule's mode (`who`) or approvers (`voters`) in the form gives the expected YAML rule."""
    default_rule = "all_of: [founder, client-success-lead], due_minutes: 5"
    content = MINIMAL_PLAYBOOK.replace(default_rule, f"any_of: [founder], by_severity: {{P0: {{{original_rule}}}}}")
    values = {f"approvals-by_severity-P0-{name}": value for name, value in selections.items()}
    form = bind_approvals_form(mavericks, content, values)
    assert form.is_valid(), form.errors
    expected_content = content.replace(original_rule, expected_rule)
    assert sections.read_values(APPROVALS, form.apply()) == sections.read_values(APPROVALS, expected_content)


@pytest.mark.parametrize("mode", ["all", "any"])
def test_roles_are_required_when_approval_is_required(mavericks: Any, mode: str) -> None:
    form = bind_approvals_form(mavericks, MINIMAL_PLAYBOOK, {"approvals-who": mode, "approvals-voters": []})
    assert list(form.errors) == ["approvals-voters"]


def test_approval_is_waived_only_for_selected_severity(mavericks: Any) -> None:
    form = bind_approvals_form(mavericks, MINIMAL_PLAYBOOK, {"approvals-by_severity-P0-who": "nobody"})
    assert form.is_valid()
    definition = parse(form.apply())
    assert definition.approvals_for("P0").needs_no_approval
    assert definition.approvals_for("P1").all_of == ("founder", "client-success-lead")


@pytest.mark.parametrize(
    ("values", "field"),
    [
        ({"who": "all", "voters": ["cto"], "needed": 2}, "needed"),
        ({"needed": 2}, "who"),
        ({"voters": ["cto"]}, "who"),
    ],
)
def test_approvers_that_the_mode_would_ignore_are_rejected(mavericks: Any, values: Any, field: str) -> None:
    prefix = "approvals-by_severity-P0"
    form = bind_approvals_form(mavericks, MINIMAL_PLAYBOOK, {f"{prefix}-{name}": values[name] for name in values})
    assert list(form.errors) == [f"{prefix}-{field}"]


def test_one_role_can_be_asked_for_two_approvals(mavericks: Any) -> None:
    values = {"approvals-who": "any", "approvals-voters": ["cto"], "approvals-needed": 2}
    form = bind_approvals_form(mavericks, MINIMAL_PLAYBOOK, values)
    assert form.is_valid(), form.errors
    approvals = parse(form.apply()).approvals
    assert (approvals.any_of, approvals.needed) == (("cto",), 2)


def test_repeated_role_is_shown_and_survives_an_edit(mavericks: Any) -> None:
    content = MINIMAL_PLAYBOOK.replace("[founder, client-success-lead]", "[founder, founder]")
    form = bind_approvals_form(mavericks, content, {"approvals-voters": ["cto", "founder"]})
    assert form.is_valid(), form.errors
    assert form["approvals-voters"].help_text == "2 users with the Founder role must approve."
    assert parse(form.apply()).approvals.all_of == ("founder", "founder", "cto")
