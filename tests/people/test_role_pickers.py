"""Pickers offer the roles that an organisation uses, and the others remain available."""

from __future__ import annotations

import re

import pytest
from django.http import QueryDict
from django.template import Context, Template

from apps.accounts.models import Organisation, Person, Role
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.getting_started.forms import ApproverForm
from apps.people.roles import changes
from apps.people.roles.staffing import find_unused_roles
from apps.people.users.forms import AdditionalRoleForm
from apps.playbooks.editor import sections
from apps.playbooks.editor.section_form import SectionForm
from tests.accounts.factories import PersonFactory
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import sign_in

OTHER_ROLES_RE = re.compile(r"<summary>Other roles</summary>.*?</details>", re.DOTALL)


@pytest.mark.parametrize("path", ["/people/new/", "/people/{id}/", "/people/groups/", "/rules/new/"])
def test_unused_roles_are_collapsed(ada: Person, path: str) -> None:
    html = sign_in(ada).get(path.format(id=ada.pk)).content.decode()
    visible_html = OTHER_ROLES_RE.sub("", html)
    assert 'value="technical-lead"' in visible_html
    assert 'value="human-owner"' not in visible_html
    assert 'value="human-owner"' in html


def test_dropdowns_omit_unused_roles_but_accept_them(ada: Person, team: Organisation) -> None:
    on_call_html = sign_in(ada).get("/people/on-call/").content.decode()
    for html in (on_call_html, str(ApproverForm(team)["role"])):
        assert "Technical Lead" in html
        assert "Human Owner" not in html
    assert ApproverForm(team, QueryDict("email=bo@harbour.example&role=human-owner")).is_valid()


@pytest.mark.parametrize(
    ("section_slug", "content"),
    [
        ("about", "reviewers: [team-lead]"),
        ("agreement", "approvals: {all_of: [team-lead]}"),
        ("checklists", "checklists: [{title: Tasks, items: [{text: Call., role: team-lead}]}]"),
    ],
)
def test_editor_shows_an_unused_role_only_if_selected(team: Organisation, section_slug: str, content: str) -> None:
    content = f"version: 1\nslug: shop\nname: Shop\nsteps: [{{name: Call, manual: Call.}}]\n{content}\n"
    playbook = RevisionFactory(organisation=team, content=content).playbook
    form = SectionForm(
        playbook, sections.SECTIONS_BY_SLUG[section_slug], None, PersonFactory(organisation=team, roles=[])
    )
    html = Template("{% fields form %}").render(Context({"form": form}))
    visible_html = OTHER_ROLES_RE.sub("", html)
    assert 'value="team-lead"' in visible_html
    assert 'value="human-owner"' not in visible_html


def test_role_is_in_use_if_staffed_required_or_custom(ada: Person, team: Organisation) -> None:
    create_missing_rules(team)
    changes.create_role(team, name="Night Watch", duties="", permission_codes=["see"], by=ada)
    auditor = PersonFactory(organisation=team, roles=["auditor"])
    invitee = PersonFactory(organisation=team, roles=["team-lead"])
    Person.objects.filter(pk=invitee.pk).update(active=False, membership="invited")
    PersonFactory(roles=["human-owner"])  # in another organisation
    used_roles = Role.objects.filter(organisation=team).exclude(slug__in=find_unused_roles(team.pk))
    assert {role.slug for role in used_roles} == {
        *("admin", "incident-commander", "technical-lead", "stakeholder"),
        *("cto", "security-specialist", "night-watch", "auditor", "team-lead"),
    }

    Person.objects.filter(pk=auditor.pk).update(active=False)
    assert "auditor" in find_unused_roles(team.pk)


def test_other_roles_are_expanded_if_no_role_in_use_is_left(ada: Person, team: Organisation) -> None:
    form = AdditionalRoleForm(ada, [Role.objects.get(organisation=team, slug="auditor")])
    html = Template("{% fields form %}").render(Context({"form": form}))
    assert '<details class="disclosure" open>' in html
