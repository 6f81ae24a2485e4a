"""Supabase adapter: a restore is sent once, needs a safety copy and completes when the project is back up."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.supabase import limits
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    IdempotencyClass,
    ObservedState,
    OutcomeKind,
    Provider,
    ProviderError,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_in_sequence, respond_with

RESTORE_POINT_COPY = {"restore_point": "before-release"}
MANUAL_COPY = {"manual_backup_taken": True}
# 4006 is one of the seeded daily backups (4001 to 4007).
RESTORE_BACKUP = ActionCall("restore_backup", {"backup": 4006, **RESTORE_POINT_COPY})
CREATE_POINT = ActionCall("create_restore_point", {"name": "before-inc-1"})
RESTORES = ("restore_to_time", "restore_backup", "restore_to_point")


@pytest.fixture
def supabase() -> Provider:
    """The adapter."""
    return get_provider("supabase")


@pytest.fixture
def access(connect: Connect, simulators: Simulators) -> ConnectionConfig:
    """Connection config for a selected customer. `connect("supabase")` alone gives an ordinary account."""
    simulators.run_action("supabase", "enable_all_restores")
    return connect("supabase")


def build_pitr_call(**copy_parameters: Any) -> ActionCall:
    """Return a call that restores to an hour ago, optionally with a different safety copy."""
    return ActionCall("restore_to_time", {"time": format_time_ago(hours=1), **(copy_parameters or RESTORE_POINT_COPY)})


def format_time_ago(**span: float) -> str:
    """Return a past time as an ISO 8601 string."""
    return (datetime.now(UTC) - timedelta(**span)).isoformat()


def get_project_state(simulators: Simulators) -> dict[str, Any]:
    """Return what the first organisation's database holds, and its project's state."""
    state: dict[str, Any] = simulators.run_action("supabase", "look", organisation="motion-mavericks")
    return state


def test_restore_completes_when_project_is_back_up(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = build_pitr_call()
    outcome = supabase.apply(access, call, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert "RESTORING" in outcome.message
    assert supabase.observe(access, call, attempt_context).in_progress
    verification = supabase.verify(access, call, attempt_context)
    assert verification.status is VerificationStatus.NOT_YET
    assert "Do not interrupt the restore" in verification.message
    simulators.advance(700)  # a simulated restore takes 600 seconds
    verification = supabase.verify(access, call, attempt_context)
    assert verification.status is VerificationStatus.SATISFIED
    # Each reading is (status, text); all three conditions are met.
    assert [mark for mark, _ in verification.readings] == ["done"] * 3
    after = get_project_state(simulators)
    # "holds" describes the data in the database: that of the bad release, v2.31.0, is gone.
    assert "v2.31.0" not in after["holds"]
    assert after["restores"] == 1


def test_restore_actions_are_uninterruptible_unrepeatable_and_slow(supabase: Provider) -> None:
    for name in RESTORES:
        action = supabase.action(name)
        assert not action.interruptible
        assert action.idempotency_class is IdempotencyClass.UNREPEATABLE
        assert action.usual_seconds >= 600
        assert "restore" in name


def test_accepted_restore_is_pending_until_it_has_run(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("supabase", begins_after_seconds=60)
    assert supabase.apply(access, RESTORE_BACKUP, attempt_context).kind is OutcomeKind.SUCCEEDED
    verification = supabase.verify(access, RESTORE_BACKUP, attempt_context)
    assert verification.status is VerificationStatus.NOT_YET
    assert "has not started it" in verification.message
    simulators.advance(61)
    assert "restoring" in supabase.verify(access, RESTORE_BACKUP, attempt_context).message
    simulators.advance(700)
    assert supabase.verify(access, RESTORE_BACKUP, attempt_context).status is VerificationStatus.SATISFIED


def test_postgres_start_before_run_does_not_prove_restore(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    # Only a Postgres restart after the run started, allowing for clock skew, proves this restore.
    started_at = datetime.now(UTC)
    assert (
        limits.get_earliest_restart_time(access, build_pitr_call(), replace(attempt_context, run_started_at=started_at))
        == started_at - limits.MAX_CLOCK_SKEW
    )


def test_stuck_restore_stays_pending_and_points_to_support(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("supabase", restore_ends="never")
    call = build_pitr_call()
    supabase.apply(access, call, attempt_context)
    simulators.advance(supabase.action("restore_to_time").timeout_seconds)
    verification = supabase.verify(access, call, attempt_context)
    assert verification.status is VerificationStatus.NOT_YET
    assert supabase.support in verification.message
    check_result = supabase.run_check(access, ActionCall("project_active", {}))
    assert check_result.passed is False
    assert supabase.support in check_result.message


def test_failed_restore_fails_verification_and_points_to_support(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("supabase", restore_ends="failed")
    supabase.apply(access, RESTORE_BACKUP, attempt_context)
    simulators.advance(700)
    verification = supabase.verify(access, RESTORE_BACKUP, attempt_context)
    assert verification.status is VerificationStatus.VIOLATED
    assert supabase.support in verification.message
    assert {finding.code: finding.level for finding in supabase.check_connection(access)}["state"] == "error"


def test_restore_is_pending_while_database_is_unhealthy(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    supabase.apply(access, RESTORE_BACKUP, attempt_context)
    simulators.advance(700)
    simulators.update_settings("supabase", unhealthy=["db"])
    verification = supabase.verify(access, RESTORE_BACKUP, attempt_context)
    assert verification.status is VerificationStatus.NOT_YET
    assert "UNHEALTHY" in verification.message


def test_restore_during_another_restore_needs_operator(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # Someone else has already started a restore; it must remain the only one.
    simulators.run_action("supabase", "restored", organisation="motion-mavericks", seconds_ago=600)
    outcome = supabase.apply(access, build_pitr_call(), attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert get_project_state(simulators)["restores"] == 1
    assert simulators.journal("supabase") == []


@pytest.mark.parametrize(
    ("status", "kind"),
    [
        ("COMING_UP", OutcomeKind.RETRY_LATER),
        ("RESTARTING", OutcomeKind.RETRY_LATER),
        ("INACTIVE", OutcomeKind.REJECTED),
        ("RESTORE_FAILED", OutcomeKind.REJECTED),
        ("ACTIVE_UNHEALTHY", OutcomeKind.SUCCEEDED),
    ],
)
def test_restore_starts_only_on_active_project(
    status: str,
    kind: OutcomeKind,
    supabase: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.update_settings("supabase", status=status)
    assert supabase.apply(access, RESTORE_BACKUP, attempt_context).kind is kind
    # airlock() returns the preview for approvers; `refusals` lists what would block the restore.
    preview = supabase.preview_data_loss(access, RESTORE_BACKUP)
    assert preview is not None
    assert bool(preview.refusals) is (kind is not OutcomeKind.SUCCEEDED)


def test_restore_requires_available_safety_copy(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("restore_backup", {"backup": 4006, "restore_point": "before-inc-1"})
    outcome = supabase.apply(access, call, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "create_restore_point" in outcome.message
    assert supabase.apply(access, CREATE_POINT, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert "PENDING" in supabase.apply(access, call, attempt_context).message
    simulators.advance(10)
    assert supabase.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED


def test_restore_must_declare_one_valid_safety_copy(supabase: Provider) -> None:
    # No safety copy, two of them, a manual copy that is not confirmed, and a name that is too long.
    for copy in (
        {},
        {**RESTORE_POINT_COPY, **MANUAL_COPY},
        {"manual_backup_taken": False},
        {"restore_point": "much-too-long-a-name-for-it"},
    ):
        assert supabase.validate_action(ActionCall("restore_backup", {"backup": 4006, **copy}))
    # A restore point cannot be both the target and the safety copy.
    assert supabase.validate_action(ActionCall("restore_to_point", {"name": "before-release", **RESTORE_POINT_COPY}))
    assert not supabase.validate_action(ActionCall("restore_backup", {"backup": 4006, **MANUAL_COPY}))


def test_restore_points_are_scoped_to_their_run(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    first_run, second_run = replace(attempt_context, run="3fa9c1d2e4b6"), replace(attempt_context, run="77b0aa51c9f0")
    restore = ActionCall("restore_backup", {"backup": 4006, "restore_point": "before-inc-1"})
    assert supabase.apply(access, CREATE_POINT, first_run).kind is OutcomeKind.SUCCEEDED
    simulators.advance(10)
    assert supabase.observe(access, CREATE_POINT, first_run).state is ObservedState.DESIRED
    assert supabase.observe(access, CREATE_POINT, second_run).state is ObservedState.OTHER
    assert "not found" in supabase.apply(access, restore, second_run).message
    assert supabase.apply(access, CREATE_POINT, second_run).kind is OutcomeKind.SUCCEEDED
    simulators.advance(10)
    # Each run appends the start of its ID to the name.
    assert {"before-inc-1-3fa9c1", "before-inc-1-77b0aa"} <= set(get_project_state(simulators)["restore_points"])
    assert supabase.apply(access, restore, second_run).kind is OutcomeKind.SUCCEEDED


def test_steps_of_one_run_cannot_share_a_restore_point(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    assert supabase.apply(access, CREATE_POINT, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(10)
    # A second step has no baseline yet, so the existing restore point does not count as its own.
    observation = supabase.observe(access, CREATE_POINT, replace(attempt_context, baseline_readings=None))
    assert observation.state is ObservedState.OTHER
    outcome = supabase.apply(access, CREATE_POINT, replace(attempt_context, baseline_readings=observation.readings))
    assert outcome.kind is OutcomeKind.REJECTED
    assert "Choose another name" in outcome.message


def test_restore_point_creation_is_idempotent(
    supabase: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.inject_fault("reset_after", slug="supabase")
    assert supabase.apply(access, CREATE_POINT, attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert supabase.observe(access, CREATE_POINT, attempt_context).in_progress
    assert supabase.apply(access, CREATE_POINT, second_attempt).kind is OutcomeKind.SUCCEEDED
    simulators.advance(10)
    assert supabase.verify(access, CREATE_POINT, second_attempt).status is VerificationStatus.SATISFIED
    assert len(simulators.effects("supabase")) == 1


def test_failed_restore_point_fails_verification(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("supabase", point_ends="FAILED")
    supabase.apply(access, CREATE_POINT, attempt_context)
    simulators.advance(10)
    assert supabase.verify(access, CREATE_POINT, attempt_context).status is VerificationStatus.VIOLATED


def test_account_without_restore_points_can_use_manual_copy(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("supabase", restore_points=False)
    assert "manual_backup_taken" in supabase.preview_data_loss(access, build_pitr_call()).refusals[0]
    assert supabase.apply(access, CREATE_POINT, attempt_context).kind is OutcomeKind.REJECTED
    assert supabase.apply(access, build_pitr_call(), attempt_context).kind is OutcomeKind.REJECTED
    preview = supabase.preview_data_loss(access, build_pitr_call(**MANUAL_COPY))
    assert preview is not None
    assert "dump" in preview.safety_copy
    assert supabase.apply(access, build_pitr_call(**MANUAL_COPY), attempt_context).kind is OutcomeKind.SUCCEEDED


def test_restore_to_point_recovers_its_data(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    supabase.apply(access, build_pitr_call(), attempt_context)
    simulators.advance(700)
    # "holds" describes the data in the database; the restore point still has that of v2.31.0.
    assert "v2.31.0" not in get_project_state(simulators)["holds"]
    restore_call = ActionCall("restore_to_point", {"name": "before-release", **MANUAL_COPY})
    assert supabase.apply(access, restore_call, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(700)
    assert supabase.verify(access, restore_call, attempt_context).status is VerificationStatus.SATISFIED
    assert "v2.31.0" in get_project_state(simulators)["holds"]


def test_preview_shows_window_data_loss_and_safety_copy(supabase: Provider, access: ConnectionConfig) -> None:
    target_time = datetime.now(UTC).replace(microsecond=0) - timedelta(hours=2)
    # airlock() returns the preview that approvers see before a destructive action.
    preview = supabase.preview_data_loss(
        access, ActionCall("restore_to_time", {"time": target_time.isoformat(), **RESTORE_POINT_COPY})
    )
    assert preview is not None
    assert preview.lost_from == target_time
    assert preview.lost_until is not None
    assert "(at least 2h)" in preview.loses
    assert "Restore window:" in preview.loses
    assert "an earlier step in this run must create" in preview.safety_copy
    assert preview.refusals == ()
    backup_preview = supabase.preview_data_loss(
        access, ActionCall("restore_backup", {"backup": 4006, "restore_point": "before-inc-1"})
    )
    assert backup_preview is not None
    assert "an earlier step in this run must create" in backup_preview.safety_copy
    assert backup_preview.lost_from is not None


@pytest.mark.parametrize("span", [{"days": 8}, {"seconds": 30}, {"hours": -1}], ids=str)
def test_time_outside_restore_window_is_rejected_before_sending(
    span: dict[str, float],
    supabase: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    call = ActionCall("restore_to_time", {"time": format_time_ago(**span), **RESTORE_POINT_COPY})
    outcome = supabase.apply(access, call, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "outside" in outcome.message
    assert supabase.run_check(access, ActionCall("restore_window", {"time": format_time_ago(**span)})).passed is False
    assert simulators.journal("supabase") == []


def test_without_pitr_add_on_only_daily_backups_can_be_restored(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("supabase", pitr=False)
    assert "restore_backup" in supabase.apply(access, build_pitr_call(), attempt_context).message
    # airlock() returns the preview for approvers; `refusals` lists what would block the restore.
    preview = supabase.preview_data_loss(access, build_pitr_call())
    assert preview is not None
    assert (preview.lost_from, preview.refusals) == (supabase.backups(access)[0].made_at, ())
    assert {finding.code: finding.level for finding in supabase.check_connection(access)}["pitr"] == "warning"
    assert supabase.apply(access, RESTORE_BACKUP, attempt_context).kind is OutcomeKind.SUCCEEDED


@pytest.mark.parametrize("number", [1, 4099, 4006.5])
def test_unlisted_backup_is_rejected(
    number: float, supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    outcome = supabase.apply(
        access, ActionCall("restore_backup", {"backup": number, **RESTORE_POINT_COPY}), attempt_context
    )
    assert outcome.kind is OutcomeKind.REJECTED
    assert simulators.journal("supabase") == []


def test_free_plan_is_a_warning(supabase: Provider, access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.update_settings("supabase", plan="free", scoped_token=False)
    levels = {finding.code: finding.level for finding in supabase.check_connection(access)}
    assert (levels["plan"], levels["backups"]) == ("warning", "warning")
    assert supabase.run_check(access, ActionCall("backups", {})).passed is False


@pytest.mark.parametrize("token", ["eyJhbGciOi.abc.def", "sb_secret_0123456789"])
def test_project_api_key_is_rejected_as_access_token(token: str, supabase: Provider, connect: Connect) -> None:
    (finding,) = supabase.check_connection(connect("supabase", credentials={"access_token": token}))
    assert finding.level == "error"
    # The message names the prefix of a personal access token, which is what is needed.
    assert "sbp_" in finding.message


def test_health_check_reports_each_service(
    supabase: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    check_result = supabase.run_check(access, ActionCall("health", {}))
    assert check_result.passed is True
    assert len(check_result.readings) == 6
    simulators.update_settings("supabase", unhealthy=["storage"])
    check_result = supabase.run_check(access, ActionCall("health", {}))
    assert check_result.passed is False
    assert [text for mark, text in check_result.readings if mark == "failed"] == [
        "storage: UNHEALTHY (connection refused)"
    ]
    assert supabase.run_check(access, ActionCall("health", {"services": ["rest"]})).passed is True
    # An unknown service name fails validation.
    assert supabase.validate_check(ActionCall("health", {"services": ["mail"]}))


def test_backups_check_lists_ids_and_checks_age(
    supabase: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    check_result = supabase.run_check(access, ActionCall("backups", {"newer_than_hours": 1}))
    assert check_result.passed is True, "point in time recovery reaches up to two minutes ago"
    assert any(text.startswith("4007:") for _, text in check_result.readings)
    simulators.update_settings("supabase", pitr=False)
    assert supabase.run_check(access, ActionCall("backups", {"newer_than_hours": 1})).passed is False


def test_rate_limit_waits_for_reset(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.inject_fault("status", slug="supabase", status=429)
    outcome = supabase.apply(access, RESTORE_BACKUP, attempt_context)
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert 0 < (outcome.retry_after_seconds or 0) <= 60


def test_lost_response_never_causes_second_restore(
    supabase: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.inject_fault("reset_after", slug="supabase")
    assert supabase.apply(access, RESTORE_BACKUP, attempt_context).kind is OutcomeKind.AMBIGUOUS
    retry_outcome = supabase.apply(access, RESTORE_BACKUP, second_attempt)
    assert (retry_outcome.kind, retry_outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert get_project_state(simulators)["restores"] == 1


def test_read_only_token_is_rejected_on_restore(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("supabase", rights="read")
    outcome = supabase.apply(access, RESTORE_BACKUP, attempt_context)
    assert (outcome.kind, outcome.status) == (OutcomeKind.REJECTED, 403)


def test_insufficient_plan_error_is_quoted(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    body = '{"message": "This feature requires the Pro plan"}'
    simulators.inject_fault("status", slug="supabase", status=402, body=body)
    outcome = supabase.apply(access, RESTORE_BACKUP, attempt_context)
    assert (outcome.kind, outcome.status) == (OutcomeKind.REJECTED, 402)
    assert "Pro plan" in outcome.message


@pytest.mark.parametrize(
    ("account", "statuses", "levels"),
    [
        ({}, ["unavailable", "available", "unavailable"], {"ok"}),
        ({"pitr": False}, ["unavailable"] * 3, {"ok", "warning"}),
        ({"plan": "free"}, ["unavailable"] * 3, {"ok", "warning"}),
        ({"restore_points": True}, ["available", "available", "unknown"], {"ok"}),
    ],
)
def test_availability_depends_on_account(supabase, connect, simulators, account, statuses, levels):
    simulators.update_settings("supabase", **account)
    access, calls = connect("supabase"), (CREATE_POINT, build_pitr_call(), RESTORE_BACKUP)
    findings = supabase.check_connection(access)
    stored = {action: status for finding in findings for action, status in finding.availability.items()}
    assert [supabase.check_availability(access, call).status for call in calls] == statuses
    assert [stored.get(call.action, "unknown") for call in calls] == statuses
    assert {finding.level for finding in findings} == levels


@pytest.mark.parametrize("status", [401, 429, 503])
def test_failed_read_does_not_make_restore_points_unavailable(supabase, access, simulators, status):
    simulators.inject_fault("status", slug="supabase", status=status, reads=None, times=100)
    with pytest.raises(ProviderError):
        supabase.check_availability(access, CREATE_POINT)


def test_daily_restore_names_its_backup_and_prerequisites(supabase, connect, simulators):
    simulators.update_settings("supabase", pitr=False)
    access = connect("supabase")
    backup = supabase.backups(access)[1]  # 36 hours old
    for call in (
        ActionCall("restore_backup", {"backup": int(backup.reference), **MANUAL_COPY}),
        ActionCall("restore_to_time", {"time": format_time_ago(hours=13), **MANUAL_COPY}),
    ):
        preview, resolution = supabase.preview_data_loss(access, call), supabase.resolve_parameters(access, call)
        assert (preview.lost_from, preview.refusals) == (backup.made_at, ())
        assert "replication slots" in dict(resolution.notes)["warning"]
        planned_call = replace(call, parameters={**call.parameters, **resolution.parameters})
        procedure = supabase.get_manual_procedure(access, planned_call)
        assert limits.format_timestamp(backup.made_at) in " ".join(procedure.instructions)
        assert procedure.url.endswith("/database/backups/scheduled")


def test_automatic_daily_restore_keeps_its_parameters(supabase, access):
    assert supabase.resolve_parameters(access, RESTORE_BACKUP).parameters == {}


def test_free_plan_restore_claims_no_backup(supabase, connect, simulators):
    simulators.update_settings("supabase", plan="free")
    access, call = connect("supabase"), build_pitr_call(**MANUAL_COPY)
    preview = supabase.preview_data_loss(access, call)
    assert (preview.lost_from, preview.refusals) == (None, ())
    assert "has not seen" in supabase.resolve_parameters(access, call).risks[0]


def test_restore_to_point_is_refused_without_restore_points(supabase, connect):
    call = ActionCall("restore_to_point", {"name": "before-release", **MANUAL_COPY})
    assert "restore_to_time" in supabase.preview_data_loss(connect("supabase"), call).refusals[0]


def test_manual_dump_replaces_only_its_own_restore_point(supabase):
    assert supabase.adapt_to_manual_step(RESTORE_BACKUP, CREATE_POINT) == RESTORE_BACKUP
    dump = ActionCall("create_restore_point", {"name": "before-release"})
    assert supabase.adapt_to_manual_step(RESTORE_BACKUP, dump).parameters == {"backup": 4006, **MANUAL_COPY}


def build_minimal_api(access: ConnectionConfig, *statuses: str, point: dict[str, Any]) -> Any:
    """Return a handler that serves only required fields and reports the project statuses in order."""
    path = f"/v1/projects/{access.settings['project_ref']}"
    backups = {
        "pitr_enabled": True,
        "backups": [{"id": 4006, "status": "COMPLETED", "inserted_at": "2026-01-01T00:00:00"}],
        "physical_backup_data": {
            "earliest_physical_backup_date_unix": 1,
            "latest_physical_backup_date_unix": int(datetime.now(UTC).timestamp()),
        },
    }
    return respond_by_route(
        {
            f"GET {path}": respond_in_sequence(
                *(respond_with(200, {"status": status}) for status in statuses or ("ACTIVE_HEALTHY",))
            ),
            f"GET {path}/database/backups": respond_with(200, backups),
            f"GET {path}/database/backups/restore-point": respond_with(200, point),
            f"POST {path}/database/backups/restore-pitr": respond_with(201),
            f"GET {path}/health": respond_with(200, [{"name": "db", "healthy": True}]),
        }
    )


def test_restore_works_with_only_required_response_fields(
    supabase: Provider, access: ConnectionConfig, attempt_context: AttemptContext, serve: Serve
) -> None:
    statuses = ("ACTIVE_HEALTHY", "ACTIVE_HEALTHY", "RESTORING", "RESTORING", "COMING_UP", "ACTIVE_HEALTHY")
    server = serve(build_minimal_api(access, *statuses, point={"name": "before-release", "status": "AVAILABLE"}))
    config, call = replace(access, base_url=server.url), build_pitr_call()
    outcome = supabase.apply(config, call, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert "RESTORING" in outcome.message, "apply polls until the restore starts"
    (restore_request,) = [request for request in server.requests if request.method == "POST"]
    target_time = int(datetime.fromisoformat(call.parameters["time"]).timestamp())
    assert restore_request.json() == {"recovery_time_target_unix": target_time}
    proofs = [supabase.verify(config, call, attempt_context).status for _ in range(3)]
    assert proofs == [VerificationStatus.NOT_YET, VerificationStatus.NOT_YET, VerificationStatus.SATISFIED]


@pytest.mark.parametrize("body", [{}, [], None, {"status": 7}, {"backups": {}}], ids=str)
def test_malformed_responses_are_handled_as_unreadable(
    body: Any, supabase: Provider, access: ConnectionConfig, serve: Serve, attempt_context: AttemptContext
) -> None:
    path = f"/v1/projects/{access.settings['project_ref']}"
    paths = [path, f"{path}/database/backups", f"{path}/health", f"{path}/database/backups/restore-point"]
    config = replace(
        access, base_url=serve(respond_by_route({f"GET {endpoint}": respond_with(200, body) for endpoint in paths})).url
    )
    assert supabase.observe(config, RESTORE_BACKUP, attempt_context).state is ObservedState.UNREADABLE
    assert supabase.observe(config, CREATE_POINT, attempt_context).state is ObservedState.UNREADABLE or body in (
        [],
        None,
    )
    assert supabase.apply(config, RESTORE_BACKUP, attempt_context).kind is OutcomeKind.RETRY_LATER
    assert supabase.verify(config, RESTORE_BACKUP, attempt_context).status is VerificationStatus.NOT_YET
    assert {finding.level for finding in supabase.check_connection(config)} == {"error"}


@pytest.mark.parametrize("ref", ["", "short", "../x", "ABCDEFGHIJKLMNOPQRST"])
def test_invalid_project_ref_is_not_sent(
    ref: str, supabase: Provider, connect: Connect, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    config = connect("supabase", settings={"project_ref": ref})
    outcome = supabase.apply(config, RESTORE_BACKUP, attempt_context)
    assert outcome.kind in (OutcomeKind.REJECTED, OutcomeKind.RETRY_LATER)
    assert simulators.journal("supabase") == []
