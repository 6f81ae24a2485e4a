"""The deploy gate warns about a release that could not be rolled back, and blocks it only where that is required."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS, SEE
from apps.deployments.models import Deployment, ImageReport, ImageState
from apps.readiness import events
from apps.readiness.models import EnvironmentReadiness, GateOverride
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.releases.marking import mark_unfit
from apps.timeline.models import Event
from tests.client.support.command_line import run_cli
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.readiness.reporting.conftest import build_failure, create_scoped_person
from tests.releases.support.gate_names import ask
from tests.releases.support.release_verdicts import _every_release_has_a_plan
from tests.support.clients import make_api_client, sign_in

__all__ = ["_every_release_has_a_plan", "run_cli"]
ENVIRONMENT_URL = "/api/v1/services/portal/environments/production"
REJECTED = build_failure()


def override(person, reason="Fixes the outage"):
    url = f"{ENVIRONMENT_URL}/readiness/overrides"
    return make_api_client(person).post(url, {"reason": reason}, content_type="application/json")


@pytest.fixture
@shared_rows()
def live(production):
    deployment = DeploymentFactory(environment=production, version="v1.0.0", hours_ago=2, good=True)
    production.refresh_from_db()
    return deployment


@pytest.fixture
@shared_rows()
def enforcing(production, ada):
    body = {"requires_rollback_readiness": True}
    answer = make_api_client(ada).patch(ENVIRONMENT_URL, body, content_type="application/json").json()
    assert answer["requires_rollback_readiness"] is True
    production.refresh_from_db()
    return production


def test_gate_only_warns_by_default(production, live, store_check, ada, run_cli, monkeypatch):
    store_check(production, REJECTED)
    monkeypatch.setenv("GITHUB_ACTIONS", "true")
    code, _, stderr = run_cli(ada, "gate", "v2.0.0")
    assert code == 0
    assert "Warning: A rollback of v2.0.0 would not be ready. Credentials: Token rejected." in stderr
    assert "::warning title=Deploy gate::A rollback of v2.0.0 would not be ready." in stderr
    assert override(ada).json()["code"] == "not_required"


def test_first_release_has_no_target_but_is_never_blocked(enforcing, ada):
    answer = ask(ada, enforcing, "v1.0.0")
    assert answer["pass"]
    assert answer["rollback_readiness"] == {"state": "not_ready", "target_version": None, "overridden_until": None}


@pytest.mark.parametrize("name", [CheckName.TARGET, CheckName.IMAGES, CheckName.SCHEMA])
def test_problem_of_todays_target_does_not_apply_to_the_next_release(enforcing, live, store_check, ada, name):
    store_check(enforcing, replace(build_failure(name), state=ReadinessState.AT_RISK))
    answer = ask(ada, enforcing, "v2.0.0")
    assert answer["pass"]
    assert answer["rollback_readiness"]["state"] == "ready"
    assert answer["rollback_readiness"]["target_version"] == "v1.0.0"


@pytest.mark.parametrize("name", [CheckName.TARGET, CheckName.IMAGES])
def test_next_release_is_unknown_if_there_was_no_target_to_plan_for(enforcing, live, store_check, ada, name):
    store_check(enforcing, replace(build_failure(name), state=ReadinessState.NOT_READY))
    answer = ask(ada, enforcing, "v2.0.0")
    assert answer["pass"]
    assert answer["rollback_readiness"]["state"] == "unknown"


def test_todays_target_remains_if_the_live_release_is_bad(enforcing, live, store_check, ada):
    mark_unfit(DeploymentFactory(environment=enforcing, version="v1.1.0"), by=ada, reason="Crashes")
    store_check(enforcing)
    assert ask(ada, enforcing, "v2.0.0")["rollback_readiness"]["target_version"] == "v1.0.0"
    store_check(enforcing, build_failure(CheckName.IMAGES))
    assert not ask(ada, enforcing, "v2.0.0")["pass"]


@pytest.mark.parametrize(
    ("image_state", "state"), [(ImageState.MISSING_BUT_RUNNING, "not_ready"), (ImageState.TAG_MOVED, "at_risk")]
)
def test_image_of_the_live_release_counts(enforcing, live, store_check, ada, monkeypatch, image_state, state):
    store_check(enforcing)
    monkeypatch.setattr(Deployment, "image_report", ImageReport(image_state))
    assert ask(ada, enforcing, "v2.0.0")["rollback_readiness"]["state"] == state


def test_playbook_that_keeps_the_release_needs_no_target(enforcing, live, store_check, ada, monkeypatch):
    playbook_result = CheckResult(CheckName.PLAYBOOK, ReadinessState.READY, "It can be planned.")
    monkeypatch.setattr("tests.readiness.reporting.conftest.PASSING", playbook_result)
    mark_unfit(live, by=ada, reason="Crashes")
    store_check(enforcing)
    assert ask(ada, enforcing, "v2.0.0")["pass"]


def test_release_without_a_target_is_blocked_until_a_user_overrides_it(enforcing, live, store_check, ada, ivo, sam):
    store_check(enforcing)
    mark_unfit(live, by=ada, reason="Crashes")
    (reason,) = ask(ada, enforcing, "v2.0.0")["reasons"]
    assert reason.endswith(f"#readiness-{enforcing.pk}")
    assert override(sam).status_code == 403
    assert override(ivo, " ").status_code == 422
    assert override(ivo).status_code == 201
    event = Event.objects.get(kind=events.GATE_OVERRIDDEN.name)
    assert (event.actor_id, event.details["reason"]) == (ivo.pk, "Fixes the outage")
    answer = ask(ada, enforcing, "v2.0.0")
    assert answer["pass"]
    assert answer["rollback_readiness"]["overridden_until"]
    assert not ask(ada, enforcing, "v1.0.0")["pass"]  # it lifts no other rule
    GateOverride.objects.update(expires_at=Now())
    assert not ask(ada, enforcing, "v2.0.0")["pass"]


def test_override_is_offered_on_the_service_page(enforcing, live, store_check, ivo):
    store_check(enforcing, REJECTED)
    browser = sign_in(ivo)
    url = reverse("readiness:override", args=["portal", "production"])
    assert url in browser.get(reverse("releases:service", args=["portal"])).text
    assert "data-overridden" in browser.post(url, {"reason": "Hotfix"}, follow=True).text
    assert ask(ivo, enforcing, "v2.0.0")["pass"]


def test_risk_and_stale_result_do_not_block(enforcing, live, store_check, ada):
    store_check(enforcing, build_failure(state=ReadinessState.AT_RISK))
    answer = ask(ada, enforcing, "v2.0.0")
    assert (answer["pass"], answer["rollback_readiness"]["state"]) == (True, "at_risk")
    store_check(enforcing, REJECTED)
    EnvironmentReadiness.objects.update(checked_at=Now() - timedelta(days=1))
    answer = ask(ada, enforcing, "v2.0.0")
    assert (answer["pass"], answer["rollback_readiness"]["state"]) == (True, "unknown")


def test_return_to_an_earlier_release_is_not_blocked(enforcing, live, store_check, ada):
    DeploymentFactory(environment=enforcing, version="v1.1.0", good=True)
    store_check(enforcing, REJECTED)
    passes = [ask(ada, enforcing, version)["pass"] for version in ("v1.0.0", "v1.1.0", "v2.0.0", "main")]
    assert passes == [True, True, False, False]


@pytest.mark.parametrize(("kind", "passes"), [("additive", True), ("destructive", False)])
def test_migration_declared_in_another_environment_counts(enforcing, live, store_check, ada, kind, passes):
    staging = EnvironmentFactory(service=enforcing.service, name="staging", kind="staging")
    migration = {"id": "0002_orders", "kind": kind, "reversible": True}
    DeploymentFactory(environment=staging, version="v2.0.0", migrations=[migration])
    store_check(enforcing)
    assert ask(ada, enforcing, "v2.0.0")["pass"] is passes


def test_details_need_internal_access(enforcing, live, store_check):
    store_check(enforcing, REJECTED)
    answer = ask(create_scoped_person(enforcing, SEE, REGISTER_DEPLOYMENTS), enforcing, "v2.0.0")
    assert not answer["pass"]
    assert REJECTED.message not in str(answer)


def test_form_changes_the_requirement_only_if_it_is_submitted(enforcing, ada):
    browser = sign_in(ada)
    url = reverse("deployments:change_environment", args=["portal", "production"])
    assert '<option value="True" selected>' in browser.get(url).text
    for fields, expected in (({}, True), ({"requires_rollback_readiness": "False"}, False)):
        assert browser.post(url, {"name": "production", **fields}).status_code == 302
        enforcing.refresh_from_db()
        assert enforcing.requires_rollback_readiness is expected
