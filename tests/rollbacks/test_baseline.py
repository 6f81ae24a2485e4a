"""A start satisfies the baseline as well as the live configuration, so an unreviewed edit can only tighten."""

from __future__ import annotations

import pytest
from django.db import DatabaseError

from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.approvals.rule_lifecycle import create_rule
from apps.approvals.rules import variants
from apps.approvals.rules.slots import expand_slots
from apps.deployments.models import Environment
from apps.deployments.services import lifecycle as services
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Revision
from apps.providers.connections import lifecycle as connections
from apps.rollbacks import lifecycle, proposals
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.deployments.factories import DeploymentFactory, ServiceFactory
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.shared_setup import shared_setup

PLAYBOOK = """
version: 1
slug: purge
name: Purge
steps:
  - {name: Purge, use: cache.delete_prefix, with: {prefix: "share:"}}
"""
EDITED_PLAYBOOK = PLAYBOOK.replace("share:", "session:")


@pytest.fixture
@shared_setup
def admin(scenario):
    scenario.publish(PLAYBOOK)
    return PersonFactory(organisation=scenario.organisation, roles=["admin"])


def add_rule(scenario, name="Waiver", **conditions):
    create_rule(scenario.organisation, by=SYSTEM, rule_input={"name": name, "kinds": ["rollback.start"], **conditions})


def prepare(scenario, incident=None, revision=None):
    incident = incident or scenario.incident
    revision = revision or Revision.objects.filter(playbook__slug="purge").latest("number")
    target = incident.environment.deployments.earliest("deployed_at")
    return proposals.prepare(incident, by=scenario.rae, revision=revision, target=target, inputs={})


def propose(scenario, **options):
    return proposals.propose(*prepare(scenario, **options))


def get_cache(environment):
    return environment.connections.get(role="cache").connection


def replace_connection(scenario, admin):
    cache = ConnectionFactory(organisation=scenario.organisation, provider="upstash", simulators=scenario.outside)
    services.change_environment(scenario.environment, by=admin, connections={"cache": cache})


def publish(scenario, admin, text=EDITED_PLAYBOOK):
    return playbooks.publish(
        playbooks.create_draft(scenario.organisation, by=admin, content=text), by=admin, comment="X"
    )


def change_kind(scenario, admin):
    Environment.objects.update(kind="staging")
    approve_configuration()
    scenario.incident.environment = services.change_environment(scenario.environment, by=admin, kind="production")


def add_sandbox(scenario, cache, *, by, kind="staging"):
    service = ServiceFactory(organisation=scenario.organisation, slug="sandbox")
    environment = services.create_environment(service, by=by, name=kind, kind=kind, connections={"cache": cache})
    for hours_ago in (2, 1):
        DeploymentFactory(environment=environment, hours_ago=hours_ago)
    return IncidentFactory(environment=Environment.objects.get(pk=environment.pk))


@pytest.mark.parametrize("edit", [replace_connection, publish, change_kind])
def test_unreviewed_edit_falls_back_to_one_ordinary_approval(scenario, admin, edit):
    add_rule(scenario)
    edit(scenario, admin)

    rollback = propose(scenario)
    assert "because of configuration changes that await review" in rollback.approval_request.rule["because"]
    lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.ava)
    rollback.refresh_from_db()
    assert rollback.state == "queued"

    approve_configuration()
    assert prepare(scenario).draft.policy_decision.needs_no_approval


def test_waiver_outlasts_edits_that_do_not_change_what_the_plan_reaches(scenario, admin):
    add_rule(scenario, service=scenario.environment.service.slug)
    cache = get_cache(scenario.environment)
    connections.update(cache, by=admin, name="Renamed", credentials=scenario.outside.account("upstash")["credentials"])
    other_hosting = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside)
    services.change_environment(scenario.environment, by=admin, name="live", connections={"hosting": other_hosting})
    create_rule(scenario.organisation, by=admin, rule_input={"name": "P3", "severities": ["P3"], "all_of": ["cto"]})

    assert scenario.start(propose(scenario)).state == "queued"


def test_waiver_does_not_cover_a_revision_that_was_published_and_reverted(scenario, admin):
    add_rule(scenario, playbooks=["purge"])
    unreviewed = publish(scenario, admin)
    publish(scenario, admin, PLAYBOOK)

    assert prepare(scenario).draft.policy_decision.needs_no_approval
    assert prepare(scenario, revision=unreviewed).draft.policy_decision.awaits_review


@pytest.mark.parametrize(("kind", "is_reviewed"), [("staging", False), ("staging", True), ("production", False)])
def test_plan_needs_the_approvers_of_the_environment_that_it_reaches(scenario, admin, kind, is_reviewed):
    PersonFactory(organisation=scenario.organisation, roles=["cto"])
    add_rule(scenario, "Secret service", service=scenario.environment.service.slug, all_of=["cto"])
    incident = add_sandbox(scenario, get_cache(scenario.environment), by=SYSTEM if is_reviewed else admin, kind=kind)
    add_rule(scenario, service="sandbox")

    draft = prepare(scenario, incident).draft

    assert expand_slots(draft.policy_decision.required_approvers) == [["cto"]]
    assert b"Secret service" not in draft.canonical


def test_production_environments_keep_their_own_rules_once_sharing_is_approved(scenario, admin):
    add_rule(scenario, "CTO", service=scenario.environment.service.slug, all_of=["cto"])
    incident = add_sandbox(scenario, get_cache(scenario.environment), by=SYSTEM, kind="production")
    add_rule(scenario, service="sandbox")

    assert prepare(scenario, incident).draft.policy_decision.needs_no_approval


def test_unreviewed_stricter_rule_replaces_the_default_approvers(scenario, admin):
    create_rule(scenario.organisation, by=admin, rule_input={"name": "Founder", "all_of": ["founder"]})

    decision = prepare(scenario).draft.policy_decision

    assert (expand_slots(decision.required_approvers), decision.awaits_review) == ([["founder"]], False)


@pytest.mark.parametrize("is_base_reviewed", [True, False])
def test_playbook_review_approves_no_unreviewed_revision_beneath_it(scenario, admin, is_base_reviewed):
    add_rule(scenario)
    publish(scenario, SYSTEM if is_base_reviewed else admin)
    publish(scenario, admin, f"{EDITED_PLAYBOOK}reviewers: [founder]\n")
    review = ApprovalRequest.objects.get(kind="playbook.publish")

    cast_vote(review, Ballot("approve", review.content_hash), by=scenario.ava)

    assert prepare(scenario).draft.policy_decision.needs_no_approval is is_base_reviewed


def test_waived_plan_is_stale_after_an_edit(scenario, admin):
    add_rule(scenario)
    rollback = propose(scenario)
    replace_connection(scenario, admin)

    with raises_code("stale_plan"):
        scenario.start(rollback)


def add_unreviewed_waiver(scenario, admin):
    Rule.objects.create(organisation=scenario.organisation, name="Unreviewed")


def widen_waiver(scenario, admin):
    add_rule(scenario, severities=["P3"])
    Rule.objects.filter(name="Waiver").update(severities=[])


def outrank_then_retire(scenario, admin):
    add_rule(scenario)
    add_rule(scenario, "CTO", all_of=["cto"])
    Rule.objects.filter(name="CTO").update(active=False)


def waive_then(edit):
    return lambda scenario, admin: (add_rule(scenario), edit(scenario, admin))


@pytest.mark.parametrize(
    "edit",
    [add_unreviewed_waiver, widen_waiver, outrank_then_retire, waive_then(publish), waive_then(replace_connection)],
    ids=["new waiver", "wider waiver", "retired rule", "revision", "connection"],
)
def test_database_rejects_a_start_outside_the_baseline(scenario, admin, monkeypatch, edit):
    monkeypatch.setattr(variants, "_iter_further_variants", lambda *_: ())  # the application ignores the baseline
    edit(scenario, admin)
    rollback = propose(scenario)
    assert not rollback.approval_request.slots.exists()

    with raises_code("stale_plan") as refusal:
        scenario.start(rollback)
    assert isinstance(refusal.value.__cause__, DatabaseError)


def test_database_rejects_other_approvers_than_the_baselines(scenario, admin, monkeypatch):
    monkeypatch.setattr(variants, "_iter_further_variants", lambda *_: ())
    add_rule(scenario, "CTO", all_of=["cto"])
    Rule.objects.filter(name="CTO").update(required_approvers={"all_of": ["founder"]})
    rollback = propose(scenario)

    with raises_code("stale_plan"):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.ava)
