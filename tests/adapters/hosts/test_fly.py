"""Fly.io adapter: rolling updates, partial results, resuming, and machines that are stopped, failing or unreachable."""

import json
from dataclasses import replace
from typing import Any

import pytest

from rollback_portal.adapters.fly import releases, rolling_update
from rollback_portal.adapters.fly.machines import Machine
from rollback_portal.adapters.fly.provider import Fly
from rollback_portal.adapters.fly.releases import is_in_registry
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CallProgress,
    ObservedState,
    OutcomeKind,
    ProviderError,
    VerificationStatus,
)
from rollback_portal.sdk.next_actions import NextAction
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.providers.fly import SIMULATOR
from rollback_portal.simulators.shared.hosts import BAD_VERSION, GOOD_VERSION
from tests.adapters.hosts.catalogue import Host
from tests.adapters.hosts.driver import HostDriver
from tests.adapters.interfaces.recording import Exchange, record_exchanges

FLY = Fly()
BAD_IMAGE = f"registry.fly.io/shop:{BAD_VERSION}"
RUNNING, STOPPED, SECOND_RUNNING = "e2865000000001", "e2865000000002", "e2865000000003"


@pytest.fixture
def driver(simulators: Simulators, allow_loopback: None) -> HostDriver:
    host_driver = HostDriver(Host(FLY, SIMULATOR.host), simulators)
    host_driver.slow_down_rollouts()
    host_driver.control("add_machine")
    return host_driver


@pytest.fixture
def call(driver: HostDriver) -> ActionCall:
    return driver.build_call("rollback", GOOD_VERSION)


def list_updated_ids(driver: HostDriver) -> list[str]:
    return [effect["machine"] for effect in driver.simulators.effects("fly")]


def test_machines_are_updated_one_at_a_time_with_their_whole_config(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext
) -> None:
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        assert FLY.apply(driver.access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert list_updated_ids(driver) == [STOPPED, RUNNING, SECOND_RUNNING]
    assert {effect["others_down"] for effect in driver.simulators.effects("fly")} == {0}
    before = {machine["id"]: machine for machine in json.loads(exchanges[0].response_body)}
    for exchange in exchanges:
        if exchange.method == "POST" and (machine := before.get(exchange.url.rpartition("/")[2])):
            body = json.loads(exchange.request_body)
            assert (body["current_version"], body["skip_launch"]) == (machine["instance_id"], machine["id"] == STOPPED)
            assert {**body["config"], "image": "", "metadata": {}} == {**machine["config"], "image": "", "metadata": {}}
            metadata = {**machine["config"]["metadata"], "fly_release_id": call.parameters["deployment"]}
            assert metadata.items() <= body["config"]["metadata"].items()
    assert FLY.verify(driver.access, call, attempt_context).status is VerificationStatus.NOT_YET


def test_partial_update_names_its_machines_and_resumes(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext, second_attempt: AttemptContext
) -> None:
    baseline = FLY.observe(driver.access, call)
    driver.inject_fault("status", status=429, path=SECOND_RUNNING)
    outcome = FLY.apply(driver.access, call, attempt_context)
    assert (outcome.kind, outcome.partial) == (OutcomeKind.RETRY_LATER, True)
    assert STOPPED in outcome.message
    assert RUNNING in outcome.message

    live, observation = FLY.live(driver.access), FLY.observe(driver.access, call)
    assert (live.reference, len(live.shares)) == ("", 2)
    assert (observation.state, observation.identity) == (ObservedState.OTHER, baseline.identity)
    assert FLY.apply(driver.access, call, second_attempt).kind is OutcomeKind.SUCCEEDED
    assert list_updated_ids(driver) == [STOPPED, RUNNING, SECOND_RUNNING]


def test_lost_response_before_the_last_machine_is_resolved_by_reading_it(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext
) -> None:
    driver.inject_fault("reset_after", path=RUNNING)
    assert FLY.apply(driver.access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert list_updated_ids(driver) == [STOPPED, RUNNING, SECOND_RUNNING]


def test_failing_checks_halt_the_update_and_its_retry(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rolling_update, "HEALTH_TIMEOUT_SECONDS", 0)
    driver.configure(failing_checks=[GOOD_VERSION])
    outcome = FLY.apply(driver.access, call, attempt_context)
    assert (outcome.kind, outcome.partial, outcome.needs_operator) == (OutcomeKind.REJECTED, True, True)
    assert SECOND_RUNNING in outcome.message
    assert FLY.apply(driver.access, call, attempt_context).needs_operator
    assert list_updated_ids(driver) == [STOPPED, RUNNING]


def test_machine_that_failed_to_start_is_updated_again_by_a_retry(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext
) -> None:
    driver.control("fail_next_rollout")
    assert FLY.apply(driver.access, call, attempt_context).needs_operator
    assert FLY.apply(driver.access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert list_updated_ids(driver) == [STOPPED, RUNNING, RUNNING, SECOND_RUNNING]


@pytest.mark.parametrize(
    "fields",
    [
        {"checks": []},
        {"checks": [{"name": "alive", "status": "warning"}]},
        {"host_status": "unreachable"},
        {"state": "stopped", "events": [{"type": "exit", "request": {"exit_event": {"exit_code": 1}}}]},
    ],
)
def test_one_unhealthy_machine_prevents_verification(driver: HostDriver, fields: dict[str, Any]) -> None:
    driver.control("override_machine", id=RUNNING, fields=fields)
    assert RUNNING in FLY.live(driver.access).problem
    assert FLY.observe(driver.access, driver.build_call("promote", BAD_VERSION)).state is ObservedState.OTHER


@pytest.mark.parametrize(
    ("config", "has_workers"),
    [({"image": "shop"}, True), ({"services": [{"internal_port": 80}]}, False), ({"schedule": "daily"}, False)],
)
def test_machine_without_services_is_a_worker_beside_one_that_serves(config: dict[str, Any], has_workers: bool) -> None:
    server, other = (Machine({"config": values}) for values in ({"services": [{"internal_port": 80}]}, config))
    assert releases._has_workers([server, other]) is has_workers
    assert releases._has_workers([other]) is not True


def test_health_path_is_that_of_a_machine_that_serves() -> None:
    worker = Machine({"config": {"checks": {"alive": {"type": "http", "path": "/worker"}}}})
    server = Machine({"config": {"services": [{"checks": [{"type": "tcp"}, {"type": "http", "path": "/up"}]}]}})
    assert (releases._find_health_path([worker]), releases._find_health_path([worker, server])) == ("", "/up")


def test_restarts_come_from_the_latest_exit_event(driver: HostDriver) -> None:
    exits = [{"type": "exit", "request": {"exit_event": {"exit_code": 1}, "restart_count": count}} for count in (3, 2)]
    for state, events in (("started", [{"type": "start"}, *exits]), ("stopped", exits)):
        driver.control("override_machine", id=RUNNING, fields={"state": state, "events": events})
        (process,) = [process for process in FLY.live(driver.access).processes or () if not process.is_stable]
        assert (RUNNING in process.name, process.restarts, process.is_crashing) == (True, 3, state == "stopped")


def test_unreachable_machine_does_not_hold_up_the_others(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext
) -> None:
    driver.control("override_machine", id=RUNNING, fields={"host_status": "unreachable", "config": None})
    assert RUNNING in dict(FLY.resolve_parameters(driver.access, call).notes)["warning"]
    outcome = FLY.apply(driver.access, call, attempt_context)
    assert (outcome.partial, outcome.needs_operator) == (True, True)
    assert list_updated_ids(driver) == [STOPPED, SECOND_RUNNING]


def test_console_machine_is_left_alone(driver: HostDriver, call: ActionCall, attempt_context: AttemptContext) -> None:
    console_id = driver.control("add_machine", metadata={"fly_process_group": "fly_app_console"})["id"]
    assert console_id in dict(FLY.resolve_parameters(driver.access, call).notes)["warning"]
    FLY.apply(driver.access, call, attempt_context)
    assert list_updated_ids(driver) == [STOPPED, RUNNING, SECOND_RUNNING]


def test_cancellation_stops_before_the_next_machine(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext
) -> None:
    class CancelAfterFirstUpdate(CallProgress):
        def get_stop_reason(self) -> str:
            return "Cancelled." if list_updated_ids(driver) else ""

    assert FLY.apply(driver.access, call, replace(attempt_context, progress=CancelAfterFirstUpdate())).partial
    assert list_updated_ids(driver) == [STOPPED]


def test_containers_and_files_get_the_image_and_sidecars_keep_theirs(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext
) -> None:
    def build_config(image: str) -> dict[str, object]:
        files = [{"image_config": image}, {"image_config": "nginx:1"}, {"raw_value": "e30="}]
        return {"files": files, "containers": [{"image": image}, {"image": "nginx:1", "files": files}]}

    driver.control("override_machine", id=RUNNING, config=build_config(BAD_IMAGE))
    FLY.apply(driver.access, call, attempt_context)
    config = driver.simulators.state("fly")["machines"][0]["config"]
    assert GOOD_VERSION in config["image"]
    assert build_config(config["image"]).items() <= config.items()


def test_scaling_from_zero_is_announced_and_detected(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext
) -> None:
    resolved = FLY.resolve_parameters(driver.access, call)
    advice = {entry.action: entry.advice for entry in resolved.next_actions}
    assert "fly scale count" in advice[NextAction.SCALE_UP]
    assert [level for level, text in resolved.notes if "fly scale count" in text] == ["warning"]
    FLY.apply(driver.access, call, attempt_context)
    driver.finish_rollout()
    driver.control("scale_up", group="worker")
    assert driver.get_served_versions() == {GOOD_VERSION, BAD_VERSION}
    assert driver.get_reference(BAD_VERSION) in FLY.live(driver.access).shares


def test_multi_platform_image_and_its_clone_are_matched(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rolling_update, "HEALTH_TIMEOUT_SECONDS", 0)
    driver.configure(multi_platform=True)
    platform_digest = FLY.read_state(driver.access).resource.machines[0].digest
    driver.control("override_machine", id=RUNNING, config={"image": f"{BAD_IMAGE}@{platform_digest}"})
    assert FLY.live(driver.access).reference == driver.get_reference(BAD_VERSION)
    assert FLY.apply(driver.access, call, attempt_context).kind is OutcomeKind.SUCCEEDED


@pytest.mark.parametrize("image", [f"{BAD_IMAGE}@sha256:0ther", "registry.fly.io/shop:hotfix-1"])
def test_machine_updated_by_hand_is_not_matched_by_its_release_id(driver: HostDriver, image: str) -> None:
    fields = {"image_ref": {"digest": "sha256:0ther"}}
    driver.control("override_machine", id=RUNNING, config={"image": image}, fields=fields)
    assert "sha256:0ther" in FLY.live(driver.access).shares


@pytest.mark.parametrize("grace_period", ["5m30s", "330000ms", 330 * 10**9])
def test_time_limit_follows_the_grace_periods(driver: HostDriver, call: ActionCall, grace_period: str | int) -> None:
    for machine_id in (RUNNING, STOPPED, SECOND_RUNNING):
        driver.control("override_machine", id=machine_id, config={"checks": {"alive": {"grace_period": grace_period}}})
    assert FLY.resolve_parameters(driver.access, call).rollout_seconds == 660


def test_restored_multi_platform_image_is_matched_after_a_secret_change(
    driver: HostDriver, call: ActionCall, attempt_context: AttemptContext
) -> None:
    driver.configure(multi_platform=True)
    FLY.apply(driver.access, call, attempt_context)
    driver.finish_rollout()
    driver.control("perform_next_action", next_action=NextAction.SECRET_CHANGE)
    assert FLY.live(driver.access).reference == driver.get_reference(GOOD_VERSION)


@pytest.mark.parametrize("error_code", ["", "NOT_FOUND", "INVALID_ARGUMENTS"])
def test_image_is_found_whether_or_not_the_lookup_accepts_a_digest(driver, call, error_code):
    expected = FLY.resolve_parameters(driver.access, call)
    driver.configure(digest_lookup_error=error_code)
    assert FLY.resolve_parameters(driver.access, call) == expected
    assert not expected.refusals
    driver.control("delete_release", version=GOOD_VERSION)
    assert bool(FLY.resolve_parameters(driver.access, call).refusals) is (error_code != "INVALID_ARGUMENTS")


def test_image_behind_a_moved_tag_is_missing_only_if_the_lookup_accepts_a_digest(driver):
    image = f"{BAD_IMAGE}@sha256:{'0' * 64}"
    assert not is_in_registry(driver.access, image)
    driver.configure(digest_lookup_error="NOT_FOUND")
    with pytest.raises(ProviderError):
        is_in_registry(driver.access, image)
