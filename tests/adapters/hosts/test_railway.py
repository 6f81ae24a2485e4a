"""Railway adapter: copies of deployments, restored variables, errors with status 200 and the rate limit."""

from dataclasses import replace
from datetime import timedelta

import pytest

from rollback_portal.adapters.railway import client
from rollback_portal.adapters.railway.provider import PEAK_HOURS_WARNING, Railway
from rollback_portal.adapters.railway.variables import describe_differences
from rollback_portal.sdk.contract import AttemptContext, ObservedState, OutcomeKind, ProviderError, VerificationStatus
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.providers.railway.routes import ACCOUNT_TOKEN, SIMULATOR
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.adapters.hosts.catalogue import Host
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.interfaces.recording import Exchange, record_exchanges

RAILWAY = Railway()
NO_DOMAINS: dict[str, object] = {"domains": {"customDomains": [], "serviceDomains": []}}


@pytest.fixture
def driver(simulators: Simulators, allow_loopback: None) -> HostDriver:
    return HostDriver(Host(RAILWAY, SIMULATOR.host), simulators)


def test_copy_is_an_alias_and_a_poll_is_one_request(driver: HostDriver, attempt_context: AttemptContext) -> None:
    RAILWAY.apply(driver.access, driver.build_call("rollback", GOOD_VERSION), attempt_context)
    driver.finish_rollout()
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        live, _ = RAILWAY.live_and_pinned(driver.access)
    assert (live.reference, len(exchanges)) == (driver.get_reference(GOOD_VERSION), 1)
    assert [len(release.aliases) for release in live.deployments] == [0, 1, 0]


def test_same_image_with_other_variables_is_another_release(
    driver: HostDriver, attempt_context: AttemptContext
) -> None:
    driver.configure(may_read_variables=True)
    changed = driver.control("change_variables", version="v1.2.1", variables={"API_KEY": "rotated"})["reference"]
    driver.finish_rollout()
    call = driver.build_call("rollback", BAD_VERSION)
    assert RAILWAY.live(driver.access).reference == changed
    assert RAILWAY.observe(driver.access, call).state is ObservedState.OTHER

    RAILWAY.apply(driver.access, call, attempt_context)
    assert RAILWAY.observe(driver.access, call).in_progress
    driver.finish_rollout()
    assert RAILWAY.observe(driver.access, call).state is ObservedState.DESIRED
    driver.configure(may_read_variables=False)
    assert RAILWAY.observe(driver.access, call).state is ObservedState.OTHER


def test_restored_variables_are_a_risk(driver: HostDriver) -> None:
    driver.configure(may_read_variables=True)
    call = driver.build_call("rollback", GOOD_VERSION)
    (risk,) = RAILWAY.resolve_parameters(driver.access, call).risks
    assert risk.endswith("Values that change: API_KEY. Removed: NEW_CHECKOUT.")
    driver.configure(may_read_variables=False)
    assert RAILWAY.resolve_parameters(driver.access, call).risks


def test_equal_variables_are_no_risk_unless_sealed(driver: HostDriver) -> None:
    driver.configure(may_read_variables=True)
    driver.control("push", version="v1.2.1")
    driver.finish_rollout()
    assert not RAILWAY.resolve_parameters(driver.access, driver.build_call("rollback", BAD_VERSION)).risks
    assert "SEALED_KEY" in describe_differences({"SEALED_KEY": None}, {"SEALED_KEY": None})


def test_error_with_status_200_is_ambiguous(driver: HostDriver, attempt_context: AttemptContext) -> None:
    driver.slow_down_rollouts()
    driver.configure(rollback_error="Problem processing request")
    call = driver.build_call("rollback", GOOD_VERSION)
    assert RAILWAY.apply(driver.access, call, attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert RAILWAY.observe(driver.access, call).in_progress


@pytest.mark.parametrize("marks_rollbacks", [True, False])
def test_failed_copy_does_not_look_like_a_request_without_effect(
    driver: HostDriver, attempt_context: AttemptContext, marks_rollbacks: bool
) -> None:
    driver.configure(marks_rollbacks=marks_rollbacks, may_read_variables=not marks_rollbacks)
    call = driver.build_call("rollback", GOOD_VERSION)
    baseline = RAILWAY.observe(driver.access, call)
    driver.control("fail_next_rollout")
    RAILWAY.apply(driver.access, call, attempt_context)
    driver.finish_rollout()
    assert RAILWAY.observe(driver.access, call).identity != baseline.identity
    assert RAILWAY.verify(driver.access, call, attempt_context).status is VerificationStatus.VIOLATED


@pytest.mark.parametrize(("status", "seen"), [("CRASHED", ObservedState.OTHER), ("SLEEPING", ObservedState.DESIRED)])
def test_active_deployment_must_not_have_crashed(driver: HostDriver, status: str, seen: ObservedState) -> None:
    driver.configure(active_status=status)
    assert RAILWAY.live(driver.access).reference == driver.get_reference(BAD_VERSION)
    assert RAILWAY.observe(driver.access, driver.build_call("promote", BAD_VERSION)).state is seen
    assert [process.is_crashing for process in RAILWAY.live(driver.access).processes or ()] == [status == "CRASHED"]


def test_free_plan_limits_are_reported(driver: HostDriver) -> None:
    live, previous, _ = RAILWAY.deployments(driver.access).deployments
    assert live.created_at
    assert (live.expires_at, previous.expires_at) == (None, live.created_at + timedelta(hours=24))
    assert "rate_limit" in {finding.code for finding in RAILWAY.check_connection(driver.access)}
    assert "warning" in dict(
        RAILWAY.resolve_parameters(driver.access, driver.build_call("rollback", GOOD_VERSION)).notes
    )


def test_account_token_needs_its_token_type(driver: HostDriver) -> None:
    access = replace(driver.access, settings={}, credentials={"token": ACCOUNT_TOKEN})
    with pytest.raises(ProviderError):
        RAILWAY.discover_resources(access)
    (service,) = RAILWAY.discover_resources(replace(access, settings={"token_type": client.ACCOUNT_TOKEN}))
    assert service.settings == driver.access.settings


@pytest.mark.parametrize("status", ["SKIPPED", "NEEDS_APPROVAL", "FAILED"])
def test_unbuilt_deployments_do_not_hide_the_target(driver: HostDriver, status: str) -> None:
    driver.control("add_unbuilt_deployments", status=status, count=60)
    assert not RAILWAY.resolve_parameters(driver.access, driver.build_call("rollback", GOOD_VERSION)).refusals


@pytest.mark.parametrize(
    "instance", [{"cronSchedule": "0 3 * * *"}, {"cronSchedule": "0 3 * * *", "activeDeployments": []}, NO_DOMAINS]
)
def test_completed_job_is_verified_and_not_rolled_back_twice(
    driver: HostDriver, attempt_context: AttemptContext, second_attempt: AttemptContext, instance: dict[str, object]
) -> None:
    driver.configure(has_exited=True, instance=instance)
    call = driver.build_call("rollback", GOOD_VERSION)
    RAILWAY.apply(driver.access, call, attempt_context)
    driver.finish_rollout()
    assert RAILWAY.verify(driver.access, call, attempt_context).status is VerificationStatus.SATISFIED
    RAILWAY.apply(driver.access, call, second_attempt)
    assert len(driver.simulators.effects("railway")) == 1


@pytest.mark.parametrize("instance", [{}, {**NO_DOMAINS, "healthcheckPath": "/health"}])
def test_server_that_exited_is_not_verified(driver: HostDriver, instance: dict[str, object]) -> None:
    driver.configure(has_exited=True, instance=instance)
    assert RAILWAY.observe(driver.access, driver.build_call("promote", BAD_VERSION)).state is ObservedState.OTHER


def test_unmarked_copy_with_unreadable_variables_is_not_verified(
    driver: HostDriver, attempt_context: AttemptContext
) -> None:
    driver.configure(marks_rollbacks=False, may_read_variables=False)
    call = driver.build_call("rollback", GOOD_VERSION)
    RAILWAY.apply(driver.access, call, attempt_context)
    driver.finish_rollout()
    verification = RAILWAY.verify(driver.access, call, attempt_context)
    assert verification.status is VerificationStatus.NOT_YET
    assert "variables may differ" in verification.message


def test_denied_project_token_suggests_a_workspace_token(driver: HostDriver, attempt_context: AttemptContext) -> None:
    driver.configure(project_token_may_roll_back=False)
    call = driver.build_call("rollback", GOOD_VERSION)
    outcome = RAILWAY.apply(driver.access, call, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "workspace token" in outcome.message
    settings = {**driver.access.settings, "token_type": client.ACCOUNT_TOKEN}
    access = replace(driver.access, settings=settings, credentials={"token": ACCOUNT_TOKEN})
    assert RAILWAY.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED


def test_health_check_in_the_config_file_marks_a_server(driver: HostDriver) -> None:
    driver.configure(has_exited=True, instance=NO_DOMAINS, config_file={"healthcheckPath": "/health"})
    assert RAILWAY.live(driver.access).problem == "The active deployment is stopped."


def test_health_path_in_the_config_file_overrides_the_setting(driver: HostDriver) -> None:
    driver.configure(instance={"healthcheckPath": "/health"})
    assert RAILWAY.live(driver.access).health_path == "/health"
    driver.configure(config_file={"healthcheckPath": "/up"})
    assert RAILWAY.live(driver.access).health_path == "/up"


def test_schedule_in_the_config_file_marks_a_job(driver: HostDriver) -> None:
    driver.configure(has_exited=True, config_file={"cronSchedule": "0 3 * * *"})
    assert not RAILWAY.live(driver.access).problem


def test_removed_job_does_not_make_an_older_deployment_live(driver: HostDriver) -> None:
    driver.configure(has_exited=True, instance={**NO_DOMAINS, "activeDeployments": []})
    driver.control("add_unbuilt_deployments", status="REMOVED", count=1)
    assert not RAILWAY.live(driver.access).reference


@pytest.mark.parametrize(("plan", "kind"), [("free", OutcomeKind.REJECTED), ("hobby", OutcomeKind.SUCCEEDED)])
def test_peak_hours_affect_only_the_free_plan(driver, attempt_context, plan, kind):
    driver.configure(plan=plan, is_peak_time=True)
    call = driver.build_call("rollback", GOOD_VERSION)
    notes = RAILWAY.resolve_parameters(driver.access, call).notes
    assert (("warning", PEAK_HOURS_WARNING) in notes) is (plan == "free")
    assert RAILWAY.apply(driver.access, call, attempt_context).kind is kind
