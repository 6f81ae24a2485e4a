"""The gate rule that a release must be verified in another environment first."""

from __future__ import annotations

import pytest
from django.db import IntegrityError, transaction
from django.urls import reverse

from apps.deployments.models import Deployment, Environment
from apps.deployments.services import archiving, lifecycle
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.tracking.reverification import verify_again
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.releases.support.builds import COMMIT, FIRST, SECOND, deploy, deploy_old, roll_back
from tests.releases.support.gate_names import ask
from tests.releases.support.release_verdicts import _every_release_has_a_plan, create_scoped_user, eu, staging, us
from tests.support.clients import make_api_client, sign_in

__all__ = ["_every_release_has_a_plan", "eu", "staging", "us"]
FIGURES = "12 of 120 requests failed."


def set_rule(person, environment, source):
    url = f"/api/v1/services/portal/environments/{environment.name}"
    return make_api_client(person).patch(url, {"requires_verification_in": source}, content_type="application/json")


def observe(deployment, state):
    Deployment.objects.filter(pk=deployment.pk).update(verification_state=state, verification_reason=FIGURES)
    return deployment


def get_state(person, environment, version="v1.1.0", **query):
    answer = ask(person, environment, version, **query)
    state = answer["required_verification"]["state"]
    assert answer["pass"] is (state in ("verified", "exempt")), answer
    return state


@pytest.fixture
@shared_rows()
def gated(eu, staging, ada):
    assert set_rule(ada, eu, "staging").json()["requires_verification_in"] == "staging"
    return eu


def test_each_state_has_its_own_reason(gated, staging, us, ada):
    observe(deploy(us, FIRST), "verified")
    assert get_state(ada, gated) == "never_deployed"
    reasons = set(ask(ada, gated, "v1.1.0")["reasons"])
    deployment = deploy(staging, FIRST)  # registered as good, which does not count
    for state in ("pending", "failed", "inconclusive", "verified"):
        observe(deployment, state)
        assert get_state(ada, gated, "refs/tags/v1.1.0") == state
        reasons.update(ask(ada, gated, "v1.1.0")["reasons"])
    assert len(reasons) == 4


@pytest.mark.parametrize("state", ["failed", "verified"])
def test_result_stands_while_the_release_is_verified_again(gated, staging, us, ada, ivo, state):
    verify_again(observe(deploy(staging, FIRST), state), by=ivo)
    assert get_state(ada, gated) == state
    assert any("failed verification" in warning for warning in ask(ada, us, "v1.1.0")["warnings"]) is (
        state == "failed"
    )


def test_users_verdict_overrides_the_automatic_one(gated, staging, ada, ivo):
    deployment = observe(deploy(staging, FIRST), "failed")
    mark_good(deployment, by=ivo, reason="The test database was down")
    deploy_old(gated)
    assert get_state(ada, gated) == "verified"
    assert ask(ada, gated, "v1.1.0")["warnings"] == []
    mark_unfit(observe(deployment, "verified"), by=ivo, reason="Corrupts invoices")
    assert get_state(ada, gated) == "failed"


@pytest.mark.core
def test_verification_belongs_to_one_image_and_one_commit(gated, staging, ada):
    observe(deploy(staging, FIRST), "verified")
    assert get_state(ada, gated, image_digest=SECOND, commit=COMMIT) == "never_deployed"
    assert get_state(ada, gated, commit="f" * 40) == "never_deployed"
    assert get_state(ada, gated, f"{COMMIT[:7]}-dirty") == "never_deployed"
    observe(deploy(staging, SECOND), "pending")
    assert get_state(ada, gated, FIRST) == "verified"
    assert get_state(ada, gated, SECOND) == "pending"
    assert get_state(ada, gated, commit=COMMIT) == "unidentified"


def test_moving_name_does_not_satisfy_the_rule(gated, staging, ada):
    observe(deploy(staging, FIRST, "latest"), "verified")
    assert get_state(ada, gated, "latest") == "unidentified"
    assert get_state(ada, gated, "latest", commit=COMMIT) == "verified"


def test_latest_conclusive_result_counts(gated, staging, ada):
    observe(deploy(staging, FIRST), "verified")
    again = observe(deploy(staging, FIRST), "inconclusive")
    assert get_state(ada, gated) == "verified"
    observe(again, "failed")
    assert get_state(ada, gated) == "failed"


def test_rule_never_blocks_a_rollback(gated, staging, ada):
    old = deploy_old(gated)
    bad = deploy(gated, FIRST)
    assert get_state(ada, gated, "v1.0.0") == "exempt"
    observe(deploy(staging, SECOND), "pending")
    assert get_state(ada, gated) == "pending", "the version may now mean a build that has never served here"
    roll_back(bad, old)
    assert get_state(ada, gated, "v1.0.0") == "exempt"


def test_rule_does_not_block_a_rollback_to_imported_history(gated, ada):
    deploy(gated, FIRST)
    assert DeploymentFactory(environment=gated, version="v0.9.0", hours_ago=48).served_at is None
    assert get_state(ada, gated, "v0.9.0") == "exempt"


def test_failure_elsewhere_is_only_a_warning_without_the_rule(eu, staging, ada):
    deploy_old(eu)
    observe(deploy(staging, FIRST), "failed")
    answer = ask(ada, eu, "v1.1.0")
    assert (answer["pass"], answer["required_verification"]) == (True, None)
    assert answer["warnings"] == [f"v1.1.0 failed verification in staging. {FIGURES}"]


def test_rule_survives_renaming_and_unrelated_changes_until_it_is_removed(gated, staging, ada):
    lifecycle.change_environment(staging, by=ada, name="qa")
    lifecycle.change_environment(gated, by=ada, kind="production")
    assert ask(ada, gated, "v1.1.0")["required_verification"] == {"environment": "qa", "state": "never_deployed"}
    assert set_rule(ada, gated, "staging").json()["requires_verification_in"] == "qa"
    assert set_rule(ada, gated, None).json()["requires_verification_in"] is None
    assert ask(ada, gated, "v1.1.0")["pass"]


def test_archived_source_keeps_its_results_and_blocks_new_releases(gated, staging, us, ada):
    observe(deploy(staging, FIRST), "verified")
    archiving.archive_environment(staging, by=ada)
    assert get_state(ada, gated) == "verified"
    (reason,) = ask(ada, gated, "v2.0.0")["reasons"]
    assert "is archived" in reason
    assert set_rule(ada, us, "staging").status_code == 422
    assert set_rule(ada, gated, "staging").status_code == 200


def test_cycles_and_foreign_environments_are_rejected(gated, staging, us, ada):
    assert set_rule(ada, us, "eu").status_code == 200
    assert set_rule(ada, staging, "us").json()["code"] == "cycle"
    foreign = EnvironmentFactory(service__organisation=us.organisation)
    for source in ("staging", str(foreign.pk), "nowhere"):
        response = set_rule(ada, staging, source)
        assert (response.status_code, response.json()["field"]) == (422, "requires_verification_in")
    with pytest.raises(IntegrityError, match="environment_is_not_its_own_prerequisite"), transaction.atomic():
        Environment.objects.filter(pk=staging.pk).update(requires_verification_in=staging)


def test_only_an_administrator_sets_the_rule(gated, ivo):
    assert set_rule(ivo, gated, None).status_code == 403


@pytest.mark.core
def test_hidden_environment_is_not_named(gated, staging, us):
    observe(deploy(staging, FIRST), "failed")
    observe(deploy(us, FIRST), "failed")
    user = create_scoped_user(gated)
    answer = ask(user, gated, "v1.1.0")
    assert answer["required_verification"] == {"environment": None, "state": "failed"}
    assert "v1.1.0 failed verification in another environment." in answer["warnings"]
    service = make_api_client(user, "read").get("/api/v1/services/portal").json()
    for secret in ("staging", str(staging.pk), FIGURES):
        assert secret not in f"{answer}{service}"


def test_rule_can_be_set_on_creation(staging, ada):
    body = {"name": "ap", "requires_verification_in": "staging"}
    response = make_api_client(ada).post("/api/v1/services/portal/environments", body, content_type="application/json")
    assert (response.status_code, response.json()["requires_verification_in"]) == (201, "staging")


def test_form_sets_keeps_and_removes_the_rule(eu, staging, ada):
    client = sign_in(ada)
    url = reverse("deployments:change_environment", args=["portal", "eu"])
    assert "Require verification in" in client.get(url).text
    for data, expected in (
        ({"requires_verification_in": staging.pk}, staging),
        ({}, staging),
        ({"requires_verification_in": ""}, None),
    ):
        assert client.post(url, {"name": "eu", **data}).status_code == 302
        assert Environment.objects.get(pk=eu.pk).requires_verification_in == expected
    set_rule(ada, staging, "eu")
    assert "already waits for eu" in client.post(url, {"name": "eu", "requires_verification_in": staging.pk}).text
