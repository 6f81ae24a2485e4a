"""Which starting points are suggested, where, and what publishing them leaves unchanged."""

from __future__ import annotations

import pytest

from apps.approvals.rules.standard_rules import create_missing_rules
from apps.playbooks.editor.suggestions import MAX_SUGGESTIONS, list_suggestions
from apps.playbooks.lifecycle import review, upkeep
from apps.playbooks.models import Revision
from apps.playbooks.shipped import publish_applicable
from apps.providers.models import Connection
from apps.providers.registry import list_providers
from apps.rollbacks.advice import list_remedies
from apps.rollbacks.planning import list_available, select_default_playbook, select_only_applicable
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.editor_pages import OpenForm
from tests.playbooks.factories import RevisionFactory
from tests.playbooks.support.connections import connect
from tests.playbooks.support.suggestions import publish_suggestion
from tests.rollbacks.support.hosts import declare_incident
from tests.support.clients import sign_in

STARTING_POINTS = {"flags": "flags", "database": "data", "data": "data", "code": "revert"}
CONNECTIONS = [
    (role, provider.slug)
    for provider in list_providers()
    for role in provider.roles
    if role in STARTING_POINTS and (role, provider.slug) != ("code", "http")
]
FLAGS_PLAYBOOK = (
    "version: 1\nslug: own\nname: Own\nsteps:\n  - {name: Flags, use: flags.flags_off, with: {flags: [a]}}\n"
)


@pytest.fixture
def owner(db):
    return PersonFactory(organisation=OrganisationFactory(has_legacy_approval_defaults=False), roles=["admin"])


@pytest.fixture
def production(owner):
    return EnvironmentFactory(service=ServiceFactory(organisation=owner.organisation, slug="shop", name="Shop"))


def list_starting_points(person, **filters):
    return [suggestion.starting_point for suggestion in list_suggestions(person, **filters)]


@pytest.mark.parametrize(("role", "provider"), CONNECTIONS)
def test_every_provider_has_a_suggestion_that_publishes_without_warnings(owner, production, role, provider):
    connect(production, **{role: provider})
    assert list_starting_points(owner) == [STARTING_POINTS[role]]
    revision = publish_suggestion(sign_in(owner))
    assert (revision.state, revision.reasons) == ("published", [])
    assert list_starting_points(owner) == []


def test_other_roles_and_staging_connections_suggest_nothing(owner, production):
    connect(production, hosting="vercel", metrics="datadog", backend="http", code="http")
    connect(EnvironmentFactory(service=production.service, name="staging", kind="staging"), database="neon")
    assert list_starting_points(owner) == []
    connect(EnvironmentFactory(service__organisation=owner.organisation, kind="staging"), backend="convex")
    assert list_starting_points(owner) == ["data"]


def test_only_the_organisations_editors_see_suggestions(owner, production, mallory):
    connect(production, flags="posthog", code="github")
    assert list_starting_points(owner) == ["flags", "revert"]
    assert list_starting_points(owner, connection=Connection.objects.get(provider="github")) == ["revert"]
    assert list_starting_points(mallory) == []
    assert list_starting_points(PersonFactory(organisation=owner.organisation, roles=["incident-commander"])) == []


@pytest.mark.parametrize(
    ("addition", "expected"),
    [
        ("", []),
        ("applies_to: {services: [other]}", ["flags"]),
        ("drill_only: true", ["flags"]),
        ("  - {name: Tell, use: chat.post, with: {text: Done}, on_failure: halt}", ["flags"]),
        ("  - {name: Back, use: hosting.rollback, with: {deployment: '{target.reference}'}}", ["flags"]),
    ],
)
def test_own_playbook_replaces_the_suggestion_if_it_does_the_same(owner, production, addition, expected):
    connect(production, hosting="vercel", flags="posthog")
    RevisionFactory(organisation=owner.organisation, content=FLAGS_PLAYBOOK + addition, published=True)
    assert list_starting_points(owner) == expected


def test_retired_playbook_is_not_suggested_again(owner, production):
    connect(production, flags="posthog")
    upkeep.retire(publish_suggestion(sign_in(owner)).playbook, by=owner, reason="Unused.")
    assert list_starting_points(owner) == []


def test_second_submission_opens_the_same_draft(owner, production):
    connect(production, flags="posthog")
    client = sign_in(owner)
    first, second = (OpenForm(client, url, "suggested") for url in ("/playbooks/new/", "/playbooks/"))
    assert first.submit().url == second.submit().url
    assert [suggestion.draft for suggestion in list_suggestions(owner)] == [Revision.objects.get()]
    assert "Open draft" in client.get("/playbooks/").text


def test_review_rule_applies(owner, production):
    connect(production, flags="posthog")
    PersonFactory(organisation=owner.organisation, roles=["technical-lead"])
    rule = {"name": "Reviews", "kinds": [review.APPROVAL_KIND], "any_of": ["technical-lead"]}
    create_missing_rules(owner.organisation, [rule])
    revision = publish_suggestion(sign_in(owner))
    assert (revision.state, review.get_open_requests(revision).count()) == ("draft", 1)


@pytest.mark.parametrize(("role", "warns"), [("stakeholder", False), ("technical-lead", True), ("cto", False)])
def test_team_without_a_restore_approver_is_warned(owner, production, role, warns):
    connect(production, database="neon")
    PersonFactory(organisation=owner.organisation, roles=[role])
    client = sign_in(owner)
    page = client.get(OpenForm(client, "/playbooks/", "suggested").submit().url)
    assert ("No user can approve a restore" in page.text) == warns


@pytest.mark.core
def test_new_playbooks_are_remedies_and_do_not_become_the_defaults(owner, production):
    connect(production, hosting="heroku", flags="posthog", database="neon", code="github")
    publish_applicable(owner.organisation)
    client = sign_in(owner)
    for _ in range(3):
        publish_suggestion(client)
    client.post("/playbooks/drafts/", {"name": "Fix", "service": "shop", "starting_point": "build"})
    OpenForm(client, "/playbooks/fix/revisions/1/", "content_hash").submit()
    incident = declare_incident(production, owner)

    labels = [remedy.label for remedy in list_remedies(incident.environment, owner, incident)]
    assert labels == ["Turn off a feature", "Restore data", "Revert a change", "Ship a hotfix"]
    assert select_default_playbook(incident).playbook.slug == "instant-rollback"
    assert select_only_applicable(incident).slug == "instant-rollback"
    assert [playbook.slug for playbook, _ in list_available(incident.environment, "forward")] == ["go-forward", "fix"]


def test_suggestions_and_queries_are_bounded(owner, django_assert_max_num_queries):
    for _ in range(4):
        connect(EnvironmentFactory(service__organisation=owner.organisation), flags="posthog", database="neon")
    list_suggestions(owner)  # loads the permissions
    with django_assert_max_num_queries(4):
        assert len(list_suggestions(owner)) == MAX_SUGGESTIONS
