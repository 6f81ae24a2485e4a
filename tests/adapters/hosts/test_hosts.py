"""Behaviour that every hosting adapter shares, compared with the true state of its simulator."""

import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace

import pytest

from rollback_portal.sdk.capabilities.variables import diff_variables
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ErrorCategory,
    ObservedState,
    OutcomeKind,
    ProviderError,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.server.storage import Storage
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.hosts import BAD_VERSION, FIXED_VERSION, GOOD_VERSION
from tests.adapters.hosts.catalogue import HOSTS, Host
from tests.adapters.hosts.driver import HostDriver

pytestmark = pytest.mark.usefixtures("no_retry_backoff", "allow_loopback")

every_host = pytest.mark.parametrize("host", HOSTS, ids=str)
IMPORT_SCRIPT = """
import sys
import django
django.setup()
from apps.providers.registry import list_providers
assert list_providers()
print([name for name in ("botocore", "google.auth") if name in sys.modules])
"""


def hosts_where(predicate: Callable[[Host], object]) -> pytest.MarkDecorator:
    """Parametrize a test with the hosts that it applies to."""
    return pytest.mark.parametrize("host", [host for host in HOSTS if predicate(host)], ids=str)


@pytest.fixture
def driver(host: Host, simulators: Simulators) -> HostDriver:
    host_driver = HostDriver(host, simulators)
    host_driver.slow_down_rollouts()
    return host_driver


def switch(driver: HostDriver, action: str, version: str, attempt: AttemptContext) -> None:
    """Plan, apply and verify a switch, and assert that it is verified only once the release serves."""
    provider, call = driver.host.provider, driver.build_call(action, version)
    resolved = provider.resolve_parameters(driver.access, call)
    assert not resolved.refusals
    call = replace(call, parameters={**call.parameters, **resolved.parameters})
    outcome = provider.apply(driver.access, call, replace(attempt, idempotency_key=f"{action}-{version}"))
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    if driver.get_served_versions() != {version}:
        assert provider.verify(driver.access, call, attempt).status is VerificationStatus.NOT_YET
    driver.finish_rollout()
    verification = provider.verify(driver.access, call, attempt)
    assert verification.status is VerificationStatus.SATISFIED, verification.message
    assert driver.get_served_versions() == {version}


@every_host
def test_discovery_finds_the_project(host: Host, driver: HostDriver) -> None:
    settings = driver.access.settings
    optional_names = {field.name for field in host.provider.settings if not field.required}
    known_settings = {name: settings[name] for name in host.provider.discovery_settings if name in settings}
    discovered = [
        {**known_settings, **project.settings}
        for project in host.provider.discover_resources(replace(driver.access, settings=known_settings))
    ]
    required_settings = {name: value for name, value in settings.items() if name not in optional_names}
    matches = [candidate for candidate in discovered if required_settings.items() <= candidate.items()]
    assert matches, discovered
    live = host.provider.live(replace(driver.access, settings=matches[0]))
    assert live.reference == driver.get_reference(BAD_VERSION)


@every_host
def test_releases_are_listed_newest_first(host: Host, driver: HostDriver) -> None:
    references = [release.reference for release in host.provider.deployments(driver.access).deployments]
    assert references[:2] == [driver.get_reference(BAD_VERSION), driver.get_reference(GOOD_VERSION)]
    assert len(set(references)) == len(references) <= (host.simulator.max_releases or len(references))


@every_host
def test_rollback_later_push_and_roll_forward(host: Host, driver: HostDriver, attempt_context: AttemptContext) -> None:
    provider = host.provider
    switch(driver, "rollback", GOOD_VERSION, attempt_context)
    assert provider.live(driver.access).reference == driver.get_reference(GOOD_VERSION)
    assert driver.report()["held"] is provider.pins

    driver.control("push", version=FIXED_VERSION)
    driver.finish_rollout()
    expected_version = GOOD_VERSION if provider.pins else FIXED_VERSION
    live, pin = provider.live_and_pinned(driver.access)
    assert driver.get_served_versions() == {expected_version}
    assert live.reference == driver.get_reference(expected_version)
    assert (pin and pin.reference) == (live.reference if provider.pins else None)

    if not host.simulator.builds_while_held:
        driver.control("deploy_manually")
        driver.finish_rollout()
    rollout_count = driver.report()["rollout_count"]
    switch(driver, "promote", FIXED_VERSION, attempt_context)
    assert not driver.report()["held"]
    assert provider.pinned(driver.access) is None
    if not provider.pins:
        assert driver.report()["rollout_count"] == rollout_count, "the release was already live"


@every_host
def test_inverse_restores_the_previous_release(host: Host, driver: HostDriver, attempt_context: AttemptContext) -> None:
    call = driver.build_call("rollback", GOOD_VERSION)
    baseline = host.provider.observe(driver.access, call)
    switch(driver, "rollback", GOOD_VERSION, attempt_context)
    undo = host.provider.inverse_of(call, baseline)
    assert (undo.action, undo.parameters["deployment"]) == ("promote", driver.get_reference(BAD_VERSION))
    switch(driver, "promote", BAD_VERSION, attempt_context)


@every_host
def test_replacement_is_confirmed_without_a_request(
    host: Host, driver: HostDriver, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = driver.build_call("drain_release", BAD_VERSION)
    assert host.provider.apply(driver.access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert host.provider.observe(driver.access, call).state is ObservedState.OTHER
    driver.control("switch", version=GOOD_VERSION)
    driver.finish_rollout()
    assert host.provider.apply(driver.access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert host.provider.verify(driver.access, call, attempt_context).status is VerificationStatus.SATISFIED
    assert simulators.journal(host.slug) == []


@every_host
@pytest.mark.parametrize(("action", "version"), [("switch", GOOD_VERSION), ("push", FIXED_VERSION)])
def test_outside_change_is_detected(host: Host, driver: HostDriver, action: str, version: str) -> None:
    call = driver.build_call("rollback", GOOD_VERSION)
    baseline = host.provider.observe(driver.access, call)
    driver.control(action, version=version)
    driver.finish_rollout()
    live = host.provider.live(driver.access)
    assert (live.reference, live.moving_to) == (driver.get_reference(version), "")
    assert host.provider.observe(driver.access, call).identity != baseline.identity


@hosts_where(lambda host: host.simulator.supports_splits)
def test_split_is_reported_and_ended_by_a_rollback(
    host: Host, driver: HostDriver, attempt_context: AttemptContext
) -> None:
    driver.control("split", version=GOOD_VERSION, percent=50)
    driver.finish_rollout()
    live, call = host.provider.live(driver.access), driver.build_call("rollback", GOOD_VERSION)
    assert live.reference == ""
    assert live.shares == {driver.get_reference(GOOD_VERSION): 50, driver.get_reference(BAD_VERSION): 50}
    assert host.provider.observe(driver.access, call).state is ObservedState.OTHER
    assert "warning" in dict(host.provider.resolve_parameters(driver.access, call).notes)
    switch(driver, "rollback", GOOD_VERSION, attempt_context)


@hosts_where(lambda host: host.simulator.rollout_seconds)
def test_failed_rollout_is_never_verified(host: Host, driver: HostDriver, attempt_context: AttemptContext) -> None:
    call = driver.build_call("rollback", GOOD_VERSION)
    driver.control("fail_next_rollout")
    host.provider.apply(driver.access, call, attempt_context)
    assert host.provider.verify(driver.access, call, attempt_context).status is not VerificationStatus.SATISFIED
    driver.finish_rollout()
    assert driver.get_served_versions() != {GOOD_VERSION}
    assert host.provider.verify(driver.access, call, attempt_context).status is not VerificationStatus.SATISFIED
    live = host.provider.live(driver.access)
    assert live.reference != driver.get_reference(GOOD_VERSION) or live.problem


@every_host
def test_lost_response_never_causes_a_second_rollout(
    host: Host, driver: HostDriver, attempt_context: AttemptContext, second_attempt: AttemptContext
) -> None:
    call = driver.build_call("rollback", GOOD_VERSION)
    driver.lose_rollout_response()
    assert host.provider.apply(driver.access, call, attempt_context).kind is OutcomeKind.AMBIGUOUS
    rollout_count = driver.report()["rollout_count"]
    observation = host.provider.observe(driver.access, call, attempt_context)
    assert observation.in_progress or observation.state is ObservedState.DESIRED, observation.summary

    host.provider.apply(driver.access, call, second_attempt)  # an operator retries during the rollout
    driver.finish_rollout()
    assert host.provider.apply(driver.access, call, second_attempt).kind is OutcomeKind.SUCCEEDED
    assert driver.report()["rollout_count"] == rollout_count
    assert driver.get_served_versions() == {GOOD_VERSION}


@every_host
def test_missing_write_permission_is_never_reported_as_granted(
    host: Host, driver: HostDriver, attempt_context: AttemptContext
) -> None:
    """The check reports an error if the host reveals permissions, and otherwise warns that they are unknown."""
    driver.configure(may_write=False)
    findings = host.provider.check_connection(driver.access)
    assert any(
        finding.level == "error" or (finding.level, finding.code) == ("warning", "scopes") for finding in findings
    )
    outcome = host.provider.apply(driver.access, driver.build_call("rollback", GOOD_VERSION), attempt_context)
    assert outcome.kind in (OutcomeKind.REJECTED, OutcomeKind.NOT_SENT), outcome.message
    driver.finish_rollout()
    assert driver.get_served_versions() == {BAD_VERSION}


@every_host
@pytest.mark.parametrize("category", [ErrorCategory.CREDENTIALS, ErrorCategory.RATE_LIMIT])
def test_denied_read_fails_the_check_and_the_plan(host: Host, driver: HostDriver, category: ErrorCategory) -> None:
    if category is ErrorCategory.CREDENTIALS:
        driver.configure(credentials_expired=True)
    else:
        driver.inject_fault("status", status=429, reads=None, times=999)
    assert "error" in {finding.level for finding in host.provider.check_connection(driver.access)}
    with pytest.raises(ProviderError) as raised:
        host.provider.resolve_parameters(driver.access, driver.build_call("rollback", GOOD_VERSION))
    assert raised.value.cause
    assert raised.value.cause.category is category


@every_host
def test_deleted_or_unknown_release_is_rejected_in_the_plan(host: Host, driver: HostDriver) -> None:
    call = driver.build_call("rollback", GOOD_VERSION)
    driver.control("delete_release", version=GOOD_VERSION)
    assert (
        bool(host.provider.resolve_parameters(driver.access, call).refusals) is host.simulator.reveals_deleted_releases
    )
    assert host.provider.resolve_parameters(
        driver.access, ActionCall("rollback", {"deployment": "no-such-release"})
    ).refusals


@hosts_where(lambda host: host.simulator.rollout_seconds)
def test_rollout_in_progress_is_reported_in_the_check_and_the_plan(host: Host, driver: HostDriver) -> None:
    call = driver.build_call("rollback", GOOD_VERSION)
    steady_notes = set(host.provider.resolve_parameters(driver.access, call).notes)
    driver.control("push", version=FIXED_VERSION)
    resolved = host.provider.resolve_parameters(driver.access, call)
    assert resolved.refusals or "warning" in dict(set(resolved.notes) - steady_notes)
    assert ("warning", "live") in {
        (finding.level, finding.code) for finding in host.provider.check_connection(driver.access)
    }


@every_host
def test_variable_values_appear_in_no_message(
    host: Host, driver: HostDriver, attempt_context: AttemptContext, simulators: Simulators, log: list[str]
) -> None:
    provider, access, call = host.provider, driver.access, driver.build_call("rollback", GOOD_VERSION)
    results = [
        provider.check_connection(access),
        provider.resolve_parameters(access, call),
        provider.apply(access, call, attempt_context),
    ]
    driver.finish_rollout()
    results += [provider.observe(access, call), provider.verify(access, call, attempt_context), provider.live(access)]
    output = repr([results, log])
    values = {release["variables"]["API_KEY"] for release in simulators.state(host.slug)["releases"]}
    assert len(values) > 1
    assert [value for value in values if value in output] == []


def test_loading_all_providers_imports_no_cloud_library() -> None:
    result = subprocess.run([sys.executable, "-c", IMPORT_SCRIPT], capture_output=True, text=True, check=False)
    assert result.stdout.strip() == "[]", result.stderr


def test_simulator_state_from_an_earlier_version_gains_the_new_keys() -> None:
    host = HOSTS[0]
    storage = Storage(None)
    storage.save_states({host.slug: {"held": True, "simulation": {"may_write": False}}})
    state = World({host.slug: host.simulator.build()}, storage).state(host.slug)
    assert (state["held"], state["simulation"]["may_write"]) == (True, False)
    assert state["releases"]
    assert state["simulation"]["rollout_seconds"] == host.simulator.rollout_seconds


@hosts_where(lambda host: host.slug in ("aws_ecs", "aws_lambda", "cloud_run"))
def test_listing_names_changed_variables_without_their_values(host: Host, driver: HostDriver) -> None:
    releases = host.provider.deployments(replace(driver.access, fingerprint_key=b"key")).deployments
    changes = diff_variables(releases[1].variables, releases[0].variables)
    assert {"API_KEY", "NEW_CHECKOUT"} <= {change.name for change in changes}
    assert "simulated-key" not in repr(releases)
    assert host.provider.deployments(driver.access).deployments[0].variables is None, "no key, so no fingerprints"
