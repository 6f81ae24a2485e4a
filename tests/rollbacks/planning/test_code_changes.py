"""What approvers see of a rollback's impact: the commits that it removes and the dependent services."""

from dataclasses import replace
from typing import Any

import pytest
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.models import Person
from apps.chat.live_messages import build_card
from apps.chat.models import LiveMessageKind
from apps.communications.approvals.approval_notifications import notify_approvers
from apps.deployments.models import Dependency, Deployment, EnvironmentConnection, Service
from apps.notifications.models import Notification
from apps.people.roles import changes as role_changes
from apps.postmortems.draft import build_initial_content
from apps.postmortems.facts import load_facts
from apps.releases.tracking import host_polling
from apps.rollbacks.api.schemas.plans import RollbackCodeChanges
from apps.rollbacks.models import Comparison, Rollback
from apps.rollbacks.outcomes import find_code_changes
from apps.rollbacks.outcomes.commits.fetching import BACKOFF, fetch_due
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters.github.provider import GitHub
from rollback_portal.client.impact import iter_impact_lines
from rollback_portal.sdk import Commit, CommitComparison, CommitRange
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

ONLY_FLAGS = """
version: 1
slug: only-flags
name: Only flags
approvals: {all_of: [founder]}
steps:
  - {name: Turn off the flags, use: flags.flags_off, with: {flags: "{release.flags}"}}
"""


def set_commit(deployment: Deployment, commit: str) -> None:
    deployment.commit = commit
    Deployment.objects.filter(pk=deployment.pk).update(commit=commit)


@pytest.fixture
def scenario(scenario: Scenario) -> Scenario:
    """The scenario with a GitHub repository that has the commits of both releases."""
    connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="github")
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="code", connection=connection
    )
    set_commit(scenario.good, "4be02aa")
    set_commit(scenario.bad, "9C41E7D")
    scenario.incident.environment.refresh_from_db()
    return scenario


def get_changes(rollback: Rollback) -> dict[str, Any]:
    code_changes = RollbackCodeChanges.find_for(Rollback.objects.get(pk=rollback.pk))
    assert code_changes is not None
    return code_changes.model_dump()


def fetch_rollback(person: Person, rollback: Rollback) -> dict[str, Any]:
    return make_api_client(person).get(f"/api/v1/rollbacks/{rollback.pk}").json()


def get_page(scenario: Scenario, rollback: Rollback, name: str = "detail") -> str:
    return sign_in(scenario.ava).get(reverse(f"rollbacks:{name}", args=[rollback.pk])).content.decode()


def test_commits_are_fetched_once_in_background_and_shown_everywhere(scenario: Scenario) -> None:
    host_polling.poll_host_now(scenario.environment)
    rollback = scenario.propose(ONLY_HOSTING)
    poll_url = reverse("rollbacks:code_changes", args=[rollback.pk])
    assert (get_changes(rollback)["status"], Comparison.objects.exists()) == ("loading", False)
    assert poll_url in get_page(scenario, rollback)

    assert (fetch_due(), fetch_due()) == (1, 0)

    body = fetch_rollback(scenario.ava, rollback)
    changes = body["code_changes"]
    assert (changes["status"], changes["removed"]["total"], body["plan_hash"]) == ("ready", 7, rollback.plan_hash)
    assert changes["summary"] == "Replacing v2.31.0 with v2.30.4 removes 7 commits (2 pull requests)."
    assert "  - #47  New share links, signed with key 2 (Tom Okafor)" in iter_impact_lines(body)
    for html in (get_page(scenario, rollback), get_page(scenario, rollback, "code_changes")):
        assert f'href="{changes["compare_url"]}"' in html
        assert f'href="{changes["deployments"]["target"]["provider_url"]}"' in html
        assert poll_url not in html

    notify_approvers(rollback.approval_request)
    notification = Notification.objects.filter(approval_request=rollback.approval_request).earliest("pk")
    assert f"{changes['summary']} {changes['compare_url']}" in notification.text
    card, _ = build_card(notification, LiveMessageKind.QUESTION)
    assert (card.facts[-1], card.buttons[-1].url) == (changes["summary"], changes["compare_url"])

    scenario.run(scenario.approve(rollback))
    assert changes["compare_url"] not in build_initial_content(scenario.incident)["causes"]
    assert [commits.url for commits in load_facts(scenario.incident).code_changes] == [changes["compare_url"]]


def test_likely_rollback_is_compared_before_it_is_proposed(scenario: Scenario) -> None:
    assert fetch_due() == 1
    assert get_changes(scenario.propose(ONLY_HOSTING))["status"] == "ready"


def test_failed_fetch_is_retried_and_does_not_block_the_run(scenario: Scenario) -> None:
    scenario.outside.update_settings("github", requests_left=0)
    rollback = scenario.propose(ONLY_HOSTING)
    assert (fetch_due(), fetch_due()) == (1, 0)
    assert (get_changes(rollback)["status"], get_changes(rollback)["will_retry"]) == ("failed", True)
    assert scenario.run(scenario.approve(rollback)).state == "succeeded"

    Comparison.objects.update(next_attempt_at=Now(), attempt_count=len(BACKOFF.seconds))
    assert (fetch_due(), fetch_due(), get_changes(rollback)["will_retry"]) == (1, 0, False)


def test_new_proposal_retries_a_failed_comparison(scenario: Scenario) -> None:
    scenario.outside.update_settings("github", requests_left=0)
    fetch_due()
    scenario.outside.update_settings("github", requests_left=100)
    rollback = scenario.propose(ONLY_HOSTING)
    assert (fetch_due(), get_changes(rollback)["status"]) == (1, "ready")


def test_each_reason_for_missing_commits_is_reported(scenario: Scenario) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    statuses = {
        "": "unknown_commit",
        "main": "unknown_commit",
        "9c41e7d00": "same_commit",
        "deadbeef": "unknown_commit",
    }
    for commit, status in statuses.items():
        set_commit(scenario.good, commit)
        fetch_due()
        assert f'data-status="{status}"' in get_page(scenario, rollback, "code_changes"), commit
    scenario.environment.connections.filter(role="code").delete()
    assert get_changes(rollback)["status"] == "no_repository"


def test_same_build_without_a_commit_has_no_code_changes() -> None:
    live, target, other = (Deployment(image_digest=f"sha256:{digit * 64}") for digit in "aab")

    assert [find_code_changes(live, row).status for row in (target, other)] == ["same_commit", "unknown_commit"]


def test_plan_that_keeps_the_release_has_no_code_changes(scenario: Scenario) -> None:
    assert RollbackCodeChanges.find_for(scenario.propose(ONLY_FLAGS)) is None


def test_repository_text_and_urls_are_not_trusted(scenario: Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    commit = Commit("9c41e7d", "<script>alert(1)</script>\x00\u202e", "<b>Eve</b>", "javascript:alert(1)")
    removed = CommitRange(1, (commit,), url="https://user:secret@git.example/compare")
    comparison = CommitComparison(removed, added=replace(removed, total=250))
    monkeypatch.setattr(GitHub, "compare_commits", lambda *args: comparison)
    rollback = scenario.propose(ONLY_HOSTING)
    fetch_due()
    changes, html = get_changes(rollback), get_page(scenario, rollback, "code_changes")
    assert (changes["compare_url"], changes["removed"]["commits"][0]["url"]) == (None, "")
    assert "<bdi>&lt;script&gt;alert(1)&lt;/script&gt;</bdi>" in html
    assert changes["summary"].endswith("removes 1 commit and adds 250 commits.")


def test_proposal_form_previews_the_selected_target(scenario: Scenario) -> None:
    scenario.publish(ONLY_HOSTING)
    client, url = sign_in(scenario.rae), reverse("rollbacks:code_changes_preview", args=[scenario.environment.pk])
    assert url in client.get(reverse("rollbacks:new"), {"incident": scenario.incident.pk}).content.decode()
    assert client.get(url, {"target": "not-an-id"}).status_code == 200
    assert 'data-status="loading"' in client.get(url, {"target": scenario.good.pk}).content.decode()
    assert Comparison.objects.count() == 1
    fetch_due()
    assert "Upgrade image pipeline" in client.get(url, {"target": scenario.good.pk}).content.decode()


def test_plan_names_visible_dependents_through_chains_and_cycles(scenario: Scenario) -> None:
    organisation, portal = scenario.organisation, scenario.environment.service
    shop, app, legacy = (
        ServiceFactory(organisation=organisation, slug=slug, name=slug) for slug in ("storefront", "kiosk", "legacy")
    )
    for service, dependency in ((shop, portal), (app, shop), (portal, app), (legacy, portal)):
        Dependency.objects.create(organisation=organisation, service=service, internal_service=dependency)
    Service.objects.filter(pk=legacy.pk).update(archived_at=Now())
    rollback = scenario.propose(ONLY_HOSTING)

    body = fetch_rollback(scenario.ava, rollback)
    assert list(iter_impact_lines(body))[-1] == "Dependent services: storefront, kiosk (through storefront)"
    assert reverse("releases:service", args=["kiosk"]) in get_page(scenario, rollback)
    assert "storefront, kiosk." in get_page(scenario, rollback, "ballot")

    role = role_changes.create_role(organisation, by=SYSTEM, name="Guest")
    for service in (portal, app):
        role_changes.set_grant(role, service, permission_codes=["see", "see_internal"], by=SYSTEM)
    viewer = PersonFactory(organisation=organisation, name="Gus", roles=["guest"])
    body = fetch_rollback(viewer, rollback)
    assert body["dependent_services"] == [{"service": "kiosk", "name": "kiosk", "direct": False, "via": None}]
    html = sign_in(viewer).get(reverse("rollbacks:detail", args=[rollback.pk])).content.decode()
    assert ("kiosk" in html, "storefront" in html) == (True, False)
