"""A changed configuration is a new deployment, whose verdict is not a verdict on its build."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.utils import timezone

from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.deployments.models import Deployment
from apps.detection.failed_releases.failed_verifications import VerificationFailure
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.marking import mark_unfit
from apps.releases.matrix import CellState, build_matrix
from apps.releases.overview import get_production_environments, summarize_environments
from apps.releases.targets import get_by_identifier
from apps.releases.targets.eligibility import TargetStatus, filter_default_targets, get_eligibility
from apps.releases.tracking import live_sync
from apps.releases.tracking.configuration import compare_deployments
from apps.releases.tracking.live_release import mark_rolled_back, record_went_live
from apps.releases.tracking.merging import merge_deployments
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk import ConnectionConfig, fingerprint_variables
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.failed_verification import add_scoped_person
from tests.releases.support.registration import get_commit, hosting
from tests.releases.support.release_verdicts import _every_release_has_a_plan, check_gate, eu, staging, us
from tests.support.clients import make_api_client, sign_in
from tests.support.targets import get_default_target

pytestmark = pytest.mark.core

__all__ = ["_every_release_has_a_plan", "eu", "hosting", "staging", "us"]

ACCESS = ConnectionConfig("", {}, {}, fingerprint_key=b"key")


def build_variables(**values):
    return fingerprint_variables(ACCESS, {"DEBUG": "0", "ALLOWED_HOSTS": "shop.example", **values}.items())


def reconfigure(hosting, **values):
    """Run the host's latest image with other variables, without telling the portal."""
    reference = f"release-{len(hosting.entries) + 1}"
    entry = replace(hosting.entries[0], reference=reference, created_at=timezone.now(), aliases=())
    hosting.entries.insert(0, replace(entry, variables=build_variables(**values)))
    hosting.live = reference


def set_verification(deployment, state):
    Deployment.objects.filter(pk=deployment.pk).update(verification_state=state)
    deployment.refresh_from_db()
    return deployment


def register(environment, version="v1.2.0", state="verified", **fields):
    deployment = register_deployment(environment, by=SYSTEM, version=version, **fields)
    environment.refresh_from_db()
    return set_verification(deployment, state)


def roll_back(environment, target):
    mark_rolled_back(environment.live, target, by="RB-7 because of INC-3", for_incident=True)
    record_went_live(environment, target, by=SYSTEM, pinned=True)
    environment.refresh_from_db()


def assert_default_target(environment, expected):
    """Check each of the three definitions of the default target."""
    environment.refresh_from_db()
    assert get_default_target(environment, query_host=False) == expected
    assert filter_default_targets(environment.deployments.all()).first() == expected
    (summary,) = summarize_environments(get_production_environments(environment.organisation).filter(pk=environment.pk))
    assert summary.rollback_target == expected


@pytest.fixture
def verified(hosting, monkeypatch):
    """Deploy and verify v3.6 and then v3.7 on a Compose host, and return the latter."""
    monkeypatch.setattr("apps.releases.api.verification.fetch_host_report", hosting.build_report)
    hosting.style = "compose"
    for version in ("v3.6", "v3.7"):
        hosting.deploy(version, variables=build_variables())
        deployment = set_verification(hosting.register(version), "verified")
    return deployment


@pytest.mark.parametrize("first_to_notice", ["register", "verify", "poll"])
def test_bad_variable_is_a_new_deployment_that_does_not_block_its_image(hosting, verified, ada, first_to_notice):
    client = make_api_client(ada)
    query = {"service": "portal", "environment": "production", "version": "v3.7"}
    reconfigure(hosting, ALLOWED_HOSTS="wrong.example")
    if first_to_notice == "poll":
        hosting.poll()
    if first_to_notice != "verify":
        body = {**query, "commit": get_commit("v3.7")}
        assert client.post("/api/v1/deployments", body, "application/json").json()["reference"] == "release-3"
    response = client.get("/api/v1/verification", query)
    result = response.json()
    assert (result["reference"], result["verification"]["state"]) == ("release-3", "pending")
    assert (result["configuration_change"], result["changed_variables"]) == (True, ["ALLOWED_HOSTS"])
    assert b"wrong.example" not in response.content
    assert "ALLOWED_HOSTS" in Event.objects.filter(kind="deployment.seen_live").latest("seq").details["previous"]

    environment = hosting.environment
    bad = set_verification(Deployment.objects.get(pk=result["id"]), "failed")
    change = compare_deployments(verified, bad)
    assert (change.is_configuration_only, change.variables) == (True, ("ALLOWED_HOSTS",))
    assert_default_target(environment, verified)
    assert get_by_identifier(environment, "v3.7") == verified

    roll_back(environment, verified)
    hosting.live = verified.reference
    assert client.get("/api/v1/verification", query).json()["id"] == str(verified.pk)
    assert hosting.register("v3.7") == verified
    gate = evaluate_gate(environment.service, environment, "v3.7")
    assert gate.passes
    assert any("ALLOWED_HOSTS" in warning for warning in gate.warnings)


def test_failed_configuration_is_not_labelled_as_its_own_target(hosting, verified, ada):
    browser = sign_in(ada)
    assert "data-earlier-target" not in browser.get("/services/portal/").text

    reconfigure(hosting, ALLOWED_HOSTS="wrong.example")
    set_verification(hosting.poll(), "failed")

    assert "data-earlier-target" in browser.get("/services/portal/").text


def test_configuration_change_takes_the_version_that_the_pipeline_registered(hosting):
    hosting.style = "compose latest"
    hosting.deploy("v3.7", variables=build_variables())
    first = hosting.register("v3.7")
    reconfigure(hosting, DEBUG="1")
    assert hosting.poll().version == "v3.7"
    reconfigure(hosting, DEBUG="2")
    third = hosting.register("v3.7")
    assert (third.reference, third.version, third.release) == ("release-3", "v3.7", first.release)


def test_verify_returns_the_stored_verdict_if_the_host_is_unreachable(hosting, verified, ada):
    hosting.problem = "Host did not respond."
    query = {"service": "portal", "environment": "production", "version": "v3.7"}
    assert make_api_client(ada).get("/api/v1/verification", query).json()["id"] == str(verified.pk)


@pytest.mark.parametrize(("scope", "refresh"), [("read", False), ("write", True)])
def test_read_only_token_cannot_force_a_query_of_the_host(verified, ada, monkeypatch, scope, refresh):
    fetch = Mock(return_value=None)
    monkeypatch.setattr("apps.releases.api.verification.fetch_host_report", fetch)
    query = {"service": "portal", "environment": "production", "version": "v3.7"}
    assert make_api_client(ada, scope).get("/api/v1/verification", query).status_code == 200
    assert fetch.call_args.kwargs["refresh"] is refresh


def test_rollback_to_a_configuration_that_was_never_registered_leaves_the_gate_open(hosting, verified):
    """After an image rollback, Compose lists the target's earlier configuration as a separate, older deployment."""
    earlier = replace(hosting.entries[0], reference="release-0", aliases=(), variables=build_variables(DEBUG="1"))
    hosting.entries.insert(1, earlier)
    hosting.poll()
    roll_back(hosting.environment, get_by_identifier(hosting.environment, "release-0"))
    assert check_gate(hosting.environment, "v3.7") == ""


def test_release_registered_while_the_host_is_slow_keeps_its_verdict_to_itself(hosting, verified):
    entry = hosting.deploy("v3.8", configuration="good", variables=build_variables())
    registered = register(hosting.environment, "v3.8")  # without a report, so its reference is its version
    assert hosting.poll() == registered

    changed = replace(entry, reference="release-9", configuration="bad", variables=build_variables(DEBUG="1"))
    hosting.entries[:1] = [replace(changed, created_at=timezone.now()), replace(entry, aliases=())]
    hosting.live = changed.reference
    live = hosting.poll()
    assert live != registered
    assert (live.verification_state, live.changed_variables) == ("pending", ["DEBUG"])
    assert hosting.environment.deployments.filter(version="v3.8").count() == 2
    assert hosting.register("v3.8") == live


def test_restart_is_no_configuration_change(hosting, verified):
    reconfigure(hosting)
    restarted = hosting.poll()
    assert not restarted.is_configuration_change
    assert compare_deployments(verified, restarted).is_configuration_changed is False
    assert get_default_target(hosting.environment, query_host=False).version == "v3.6"


def test_restart_of_a_bad_configuration_still_spares_the_build(hosting, verified):
    reconfigure(hosting, DEBUG="1")
    set_verification(hosting.poll(), "verified")
    reconfigure(hosting, DEBUG="1")
    assert hosting.poll().has_proven_build
    assert_default_target(hosting.environment, verified)


def test_new_build_names_its_changed_variables(hosting, verified):
    hosting.deploy("v3.8", variables=build_variables(NEW="1"))
    live = hosting.poll()
    assert (live.is_configuration_change, live.changed_variables) == (False, ["NEW"])


def test_fingerprints_from_another_key_prove_no_change(hosting, verified, settings):
    settings.SECRET_KEY = "rotated" * 8
    reconfigure(hosting, DEBUG="fingerprinted with the new key")
    del hosting.entries[1:]
    live = hosting.poll()
    assert not live.is_configuration_change
    assert compare_deployments(verified, live).is_configuration_changed is None


def test_configuration_changed_long_after_the_issue_began_is_not_the_default_fix(hosting, verified):
    Deployment.objects.update(deployed_at=timezone.now() - timedelta(days=1))
    reconfigure(hosting, DEBUG="1")
    hosting.poll()
    an_hour_ago = timezone.now() - timedelta(hours=1)
    assert get_default_target(hosting.environment, an_hour_ago, query_host=False).version == "v3.6"


def test_registration_with_changed_variables_is_a_new_deployment_without_a_host(eu):
    first = register(eu, commit=get_commit("v1.2.0"))
    second = register(eu, state="pending", env_changes=["API_URL=https://secret.example"])
    assert (eu.live, second.release, second.changed_variables) == (second, first.release, ["API_URL"])
    assert register(eu, state="failed", env_changes=["API_URL"]) == second, "a retry"
    third = register(eu, env_changes=["API_URL"])
    assert third not in (first, second)
    assert third.has_proven_build
    assert compare_deployments(third, first).variables == ("API_URL",)
    assert live_sync._resolve_reported_version(eu, "v1.2.0", timezone.now()) == third


def test_pipeline_that_marks_its_release_as_bad_creates_no_configuration_change(eu, us):
    release = register(eu, env_changes=["API_URL"])
    assert register(eu, env_changes=["API_URL"], good=False) == release
    assert check_gate(us)


def test_verdicts_on_a_configuration_apply_nowhere_else(eu, us, staging, ivo):
    EnvironmentFactory(service=eu.service, name="next", requires_verification_in=eu)
    standby = register(us)
    register(us, "v1.3.0")
    good = register(eu)
    bad = register(eu, state="failed", env_changes=["API_URL"])
    mark_unfit(bad, by=ivo, reason="Wrong URL")
    assert get_eligibility(bad).status == TargetStatus.KNOWN_BAD
    assert_default_target(eu, good)
    assert_default_target(us, standby)

    roll_back(eu, good)
    assert [check_gate(environment) for environment in eu.service.environments.all()] == [""] * 5
    assert register(eu) == good
    assert register(eu, env_changes=["API_URL"]) == eu.live != good, "the pin lets the fixed configuration through"

    record_went_live(eu, register(eu, "v1.3.0"), by=SYSTEM, pinned=False)
    matrix = build_matrix(eu.service)
    column = next(column for column in matrix.columns if column.release == good.release)
    assert (column.verdicts, matrix.warnings) == ([], [])
    assert not {CellState.ROLLED_BACK, CellState.KNOWN_BAD} & {cell.state for cell in column.cells}


@pytest.mark.parametrize("state", ["failed", "pending"])
@pytest.mark.parametrize("verdict", ["rolled back", "marked bad"])
def test_configuration_change_does_not_clear_an_unproven_build(eu, us, ivo, state, verdict):
    older = register(eu, "v1.1.0")
    register(eu, state=state)
    attempted_fix = register(eu, state="failed", env_changes=["API_URL"])
    assert_default_target(eu, older)
    if verdict == "rolled back":
        roll_back(eu, older)
    else:
        mark_unfit(attempted_fix, by=ivo, reason="Still broken")
    assert check_gate(us)


def test_release_that_passes_after_a_configuration_change_keeps_a_warning(eu, us):
    failed = register(eu, state="failed")
    fixed = register(eu, env_changes=["API_URL"])
    assert get_eligibility(failed).status == TargetStatus.VERIFICATION_FAILED
    assert any("API_URL" in warning for warning in evaluate_gate(us.service, us, "v1.2.0").warnings)
    register(eu, "v1.3.0")
    assert_default_target(eu, fixed)
    assert get_by_identifier(eu, "v1.2.0") == fixed


def test_service_page_names_the_changed_variables(eu, ada):
    register(eu)
    register(eu, env_changes=[{"name": "API_URL=secret", "before": "old-secret", "after": "new-secret"}])
    page = sign_in(ada).get(f"/services/{eu.service.slug}/", {"environment": "eu"}).content.decode()
    assert "configuration change (API_URL)" in page
    assert eu.live.env_changes == [{"name": "API_URL"}]


def test_incident_title_names_no_variable(eu):
    register(eu)
    failure = VerificationFailure(register(eu, env_changes=["API_URL"]), eu.pk, timezone.now(), "")
    assert failure.title.endswith("after a configuration change")


def test_variables_that_are_registered_later_do_not_lift_a_known_bad_mark(hosting, verified, ivo):
    reconfigure(hosting)
    restarted = hosting.poll()
    mark_unfit(restarted, by=ivo, reason="It corrupts carts")
    assert check_gate(hosting.environment, "v3.7")

    body = {"service": "portal", "environment": "production", "version": "v3.7", "env_changes": ["ANYTHING"]}
    response = make_api_client(ivo).post("/api/v1/deployments", body | {"reference": "release-3"}, "application/json")
    assert response.json()["id"] == str(restarted.pk)
    assert check_gate(hosting.environment, "v3.7")


def test_later_build_does_not_inherit_the_verdict_on_the_version_at_the_url(eu):
    seen = live_sync._resolve_reported_version(eu, "1.2.0", timezone.now() - timedelta(days=1))
    set_verification(seen, "verified")
    assert register_deployment(eu, by=SYSTEM, version="1.2.0+46") != seen


@pytest.mark.parametrize("is_marked_bad", [False, True])
def test_merge_keeps_the_configuration_change_and_adverse_evidence(eu, is_marked_bad):
    register(eu)
    duplicate = register(eu, state="inconclusive", env_changes=["API_URL"])
    now = timezone.now()
    Deployment.objects.filter(pk=duplicate.pk).update(adverse_evidence_at=now, configuration="c2")
    survivor = DeploymentFactory(environment=eu, version="v1.2.0", good=False if is_marked_bad else None)
    assert merge_deployments(survivor, duplicate)
    survivor.refresh_from_db()
    assert (survivor.configuration_note, survivor.configuration) == ("configuration change (API_URL)", "c2")
    assert (survivor.has_proven_build, survivor.adverse_evidence_at) == (not is_marked_bad, now)


def test_gate_names_no_variable_of_an_environment_that_the_caller_cannot_see(eu, us):
    register(eu)
    register(eu, state="failed", env_changes=["API_URL"])
    assert "API_URL" in str(evaluate_gate(us.service, us, "v1.2.0").warnings)
    client = make_api_client(add_scoped_person(us, [SEE, SEE_INTERNAL]), "read")
    response = client.get("/api/v1/gate", {"service": us.service.slug, "environment": us.name, "version": "v1.2.0"})
    assert response.status_code == 200, response.text
    assert "API_URL" not in response.text
