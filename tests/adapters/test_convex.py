"""Convex adapter: redeploys via a pipeline, snapshot imports behind a safety copy, and query checks."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from io import BytesIO
from typing import Any
from zipfile import ZipFile

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.convex import client, snapshot_import
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
    Risk,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import Responder, respond_by_route, respond_in_sequence, respond_with

# Seeded snapshot from 2026-03-01 02:00 UTC (the ID is in nanoseconds), with 5 users and 3 memberships.
OLD_SNAPSHOT = "1772330400000000000"
IMPORT = ActionCall("import_snapshot", {"snapshot": OLD_SNAPSHOT})
REDEPLOY = ActionCall("redeploy", {"commit": "0c7d8e5"})
CREDENTIALS = {"deploy_key": "prod:happy-animal-1|a-key-of-many-letters", "pipeline_token": "github_pat_abcdefgh"}
SETTINGS = {"deployment": "happy-animal-1", "version_query": "v:now", "pipeline": "o/r/deploy.yml"}


@pytest.fixture
def convex() -> Provider:
    """The adapter."""
    return get_provider("convex")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("convex")


def get_document_counts(simulators: Simulators) -> dict[str, Any]:
    """Return how many documents each table has, and the running commit."""
    counts: dict[str, Any] = simulators.run_action("convex", "look", organisation="derrimut")
    return counts


def test_paused_deployment_fails_health_check(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    pause = ActionCall("pause", {})
    inverse = convex.inverse_of(pause, convex.observe(access, pause))
    assert inverse == ActionCall("unpause", {})
    assert convex.apply(access, pause, attempt_context).kind is OutcomeKind.SUCCEEDED
    result = convex.run_check(access, ActionCall("health", {}))
    assert (result.passed, "Functions are not running" in result.message) == (False, True)
    assert convex.run_check(access, ActionCall("query", {"function": "users:count"})).passed is False
    assert convex.inverse_of(pause, convex.observe(access, pause)) is None, "nothing to undo if it was already paused"


# --- deploying -------------------------------------------------------------------------------------------------------


def test_redeploy_dispatches_pipeline_and_verifies_running_commit(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    outcome = convex.apply(access, REDEPLOY, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert outcome.external_url.startswith("https://github.com/derrimut/derrimut-platform/actions/runs/")
    (entry,) = simulators.journal("convex")
    assert entry["path"] == "/repos/derrimut/derrimut-platform/actions/workflows/deploy-convex.yml/dispatches"
    assert json.loads(entry["body"]) == {"ref": "main", "inputs": {"commit": "0c7d8e5"}}
    assert convex.verify(access, REDEPLOY, attempt_context).status is VerificationStatus.NOT_YET
    simulators.advance(60)
    assert convex.verify(access, REDEPLOY, attempt_context).status is VerificationStatus.SATISFIED


def test_pipeline_url_is_independent_of_deployment_url(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, serve: Serve, simulators: Simulators
) -> None:
    assert client.PIPELINE_API.build_request(
        client.get_pipeline_config(ConnectionConfig("https://convex.acme.example", {}, CREDENTIALS)), "GET", "/x"
    ).url == ("https://api.github.com/x")
    github = serve(respond_with(200, {"state": "active", "html_url": "https://github.example/run"}))
    modified_access = replace(access, settings={**access.settings, "pipeline_url": github.url})
    assert {finding.level for finding in convex.check_connection(modified_access)} == {"ok"}
    assert convex.apply(modified_access, REDEPLOY, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert [request.method for request in github.requests] == ["GET", "POST"]
    assert not simulators.journal("convex")


def test_failed_pipeline_is_never_verified(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("convex", deploy_fails=True)
    assert convex.apply(access, REDEPLOY, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(3600)
    assert convex.verify(access, REDEPLOY, attempt_context).status is VerificationStatus.NOT_YET


def test_abbreviated_and_full_commit_hashes_match(convex: Provider, access: ConnectionConfig) -> None:
    running = convex.observe(access, REDEPLOY).identity["commit"]
    longer = ActionCall("redeploy", {"commit": f"{running}0123456789"})
    assert convex.observe(access, longer).state is ObservedState.DESIRED


@pytest.mark.parametrize("commit", ["", "main", "0c7d8e", "0C7D8E5", "0c7d8e5; rm", "g" * 7, "a" * 41])
def test_redeploy_rejects_invalid_commit_hash(commit: str, convex: Provider) -> None:
    assert convex.validate_action(ActionCall("redeploy", {"commit": commit}))


@pytest.mark.parametrize("pipeline", ["", "o/r", "o/r/../x", "../../y", "o/r/w.yml?x=1", "o/r/w/x"])
def test_malformed_pipeline_setting_is_rejected(
    pipeline: str, convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    modified_access = replace(access, settings={**access.settings, "pipeline": pipeline})
    assert convex.apply(modified_access, REDEPLOY, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.journal("convex") == []
    assert {finding.code: finding.level for finding in convex.check_connection(modified_access)}[
        "pipeline"
    ] == "warning"


def test_version_query_without_commit_is_unreadable(convex: Provider, access: ConnectionConfig) -> None:
    for function in ("users:count", "users:nothing", ""):
        misconfigured_access = replace(access, settings={**access.settings, "version_query": function})
        assert convex.observe(misconfigured_access, REDEPLOY).state is ObservedState.UNREADABLE
        assert {finding.code: finding.level for finding in convex.check_connection(misconfigured_access)}[
            "version"
        ] == "warning"


# --- snapshots -------------------------------------------------------------------------------------------------------


def test_import_restores_snapshot_and_discards_later_writes(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("convex", "write", organisation="derrimut", table="users", count=4)
    outcome = convex.apply(access, IMPORT, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    # The snapshot has 5 users, and 4 were added since. Its 8 documents are those 5 plus 3 memberships.
    assert get_document_counts(simulators)["users"] == 9, "no data is removed while the import runs"
    assert convex.verify(access, IMPORT, attempt_context).status is VerificationStatus.NOT_YET
    simulators.advance(30)
    verification = convex.verify(access, IMPORT, attempt_context)
    assert (verification.status, "8 documents" in verification.message) == (VerificationStatus.SATISFIED, True)
    assert get_document_counts(simulators)["users"] == 5


@pytest.mark.parametrize(("mode", "remaining_count"), [("replace", 2), ("replaceAll", None)])
def test_import_mode_decides_whether_extra_tables_are_kept(
    mode: str,
    remaining_count: int | None,
    convex: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    """`remaining_count` is the size of a table that the snapshot lacks; None means that the table was removed."""
    simulators.run_action("convex", "write", organisation="derrimut", table="invoices", count=2)
    call = ActionCall("import_snapshot", {"snapshot": OLD_SNAPSHOT, "mode": mode})
    assert convex.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(30)
    assert get_document_counts(simulators).get("invoices") == remaining_count


def test_import_requires_fresh_safety_copy(
    convex: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    state = simulators.state("convex")["deployments"]["derrimut"]
    import_latest = ActionCall("import_snapshot", {"snapshot": state["exports"][-1]["name"]})
    outcome = convex.apply(access, import_latest, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED, "the snapshot being imported cannot be its own safety copy"
    assert "export_snapshot" in outcome.message
    assert simulators.journal("convex") == []
    # A newer export makes the import possible.
    assert (
        convex.apply(access, ActionCall("export_snapshot", {"max_age_minutes": 1}), attempt_context).kind
        is OutcomeKind.SUCCEEDED
    )
    simulators.advance(30)
    assert convex.apply(access, import_latest, second_attempt).kind is OutcomeKind.SUCCEEDED


def test_unfinished_export_is_not_a_safety_copy(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("export_snapshot", {"max_age_minutes": 1})
    assert convex.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert convex.observe(access, call).in_progress
    assert convex.apply(access, IMPORT, attempt_context).kind is OutcomeKind.REJECTED
    second_outcome = convex.apply(access, call, attempt_context)
    assert second_outcome.kind is OutcomeKind.RETRY_LATER
    assert "Another export is in progress" in second_outcome.message


def test_snapshot_older_than_step_does_not_satisfy_export(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    """An export counts only if it is newer than the baseline readings that the step took beforehand."""
    for call in (ActionCall("export_snapshot", {}), ActionCall("export_snapshot", {"max_age_minutes": 1440})):
        first_attempt = replace(attempt_context, baseline_readings=None)
        assert convex.apply(access, call, first_attempt).kind is OutcomeKind.SUCCEEDED
        simulators.advance(30)  # a recent export by another user
        observation = convex.observe(access, call, first_attempt)
        assert (observation.state, convex.observe(access, call).state) == (ObservedState.OTHER, ObservedState.OTHER)
        next_attempt = replace(attempt_context, baseline_readings=observation.readings)
        assert convex.observe(access, call, next_attempt).state is ObservedState.OTHER
        simulators.advance(1)
        assert convex.apply(access, call, next_attempt).kind is OutcomeKind.SUCCEEDED
        simulators.advance(30)
        assert convex.observe(access, call, next_attempt).state is ObservedState.DESIRED


def test_snapshot_from_earlier_run_is_not_a_safety_copy(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    assert convex.apply(access, ActionCall("export_snapshot", {}), attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(30)
    run_started_at = datetime.now(UTC) + timedelta(minutes=5)
    outcome = convex.apply(access, IMPORT, replace(attempt_context, run_started_at=run_started_at))
    assert outcome.kind is OutcomeKind.REJECTED
    assert "This run has not taken a backup snapshot" in outcome.message
    assert convex.apply(
        access, IMPORT, replace(attempt_context, run_started_at=run_started_at - timedelta(minutes=5))
    ).kind is (OutcomeKind.SUCCEEDED)


def test_missing_snapshot_is_reported_at_planning(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("import_snapshot", {"snapshot": "1700000000000000000"})
    preview = convex.preview_data_loss(access, call)
    assert preview is not None
    assert "Could not download snapshot" in preview.refusals[0]
    assert convex.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.journal("convex") == []


def test_import_preview_reports_data_loss_window(convex: Provider, access: ConnectionConfig) -> None:
    preview = convex.preview_data_loss(access, IMPORT)
    assert preview is not None
    assert preview.lost_from == datetime(2026, 3, 1, 2, 0, tzinfo=UTC)
    assert preview.lost_until is not None
    assert preview.lost_until > preview.lost_from
    assert not preview.refusals
    assert convex.action("import_snapshot").risk is Risk.DESTRUCTIVE
    assert convex.preview_data_loss(access, REDEPLOY) is None


def test_unparsable_snapshot_is_rejected_without_changes(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("convex", parse_fails=True)
    outcome = convex.apply(access, IMPORT, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "Duplicate _id" in outcome.message
    assert simulators.journal("convex") == []


@pytest.mark.parametrize("step", ["start_upload", "upload_part", "finish_upload"])
@pytest.mark.parametrize("kind", ["status", "reset_before", "reset_after"])
def test_interrupted_upload_is_retryable_not_ambiguous(
    step: str,
    kind: str,
    convex: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    simulators.inject_fault(kind, slug="convex", path=step, reads=True)
    outcome = convex.apply(access, IMPORT, attempt_context)
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert "The import was not confirmed, so nothing was changed." in outcome.message
    assert simulators.journal("convex") == []


def test_permit_revoked_after_upload_stops_import(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # The three upload requests are permitted; the confirmation is not.
    permits = iter([True, True, True, False])
    outcome = convex.apply(access, IMPORT, replace(attempt_context, permit=lambda: next(permits)))
    assert outcome.kind is OutcomeKind.NOT_SENT
    assert simulators.effects("convex") == []


def test_large_snapshot_is_uploaded_in_parts(
    convex: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(snapshot_import, "PART_BYTES", 100)
    assert convex.apply(access, IMPORT, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(30)
    # All five of the snapshot's users were imported.
    assert get_document_counts(simulators)["users"] == 5


def test_oversized_snapshot_is_rejected_with_cli_hint(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(snapshot_import, "MAX_SNAPSHOT_BYTES", 100)
    outcome = convex.apply(access, IMPORT, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "npx convex import" in outcome.message


def test_failed_import_fails_verification(convex: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    imports = [
        {"_creationTime": 2.0, "state": {"state": "failed", "error_message": "Hit an error while importing"}},
        {"_creationTime": 1.0, "state": {"state": "completed", "num_rows_written": "3"}},
    ]
    server = serve(respond_with(200, {"status": "success", "value": imports}))
    verification = convex.verify(ConnectionConfig(server.url, SETTINGS, CREDENTIALS), IMPORT, attempt_context)
    assert verification.status is VerificationStatus.VIOLATED
    assert "Hit an error" in verification.message


# --- functions: 200 and 560 ------------------------------------------------------------------------------------------

QUERY_CASES = [
    ({"function": "users:count", "equals": 5}, True),
    ({"function": "users:count", "equals": 6}, False),
    ({"function": "users:getUserByClerkId", "args": {"clerkId": "user2"}, "contains": "k17user2"}, True),
    ({"function": "users:getUserByClerkId", "args": {"clerkId": "nobody"}, "contains": "k17"}, False),
    ({"function": "users:getUserByClerkId"}, False),
    ({"function": "users:nowhere"}, False),
]


@pytest.mark.parametrize(("parameters", "holds"), QUERY_CASES)
@pytest.mark.parametrize("status", [200, 560])
def test_query_check_compares_value_for_either_failure_status(
    status: int,
    parameters: dict[str, Any],
    holds: bool,
    convex: Provider,
    access: ConnectionConfig,
    simulators: Simulators,
) -> None:
    simulators.update_settings("convex", failed_status=status)
    assert convex.run_check(access, ActionCall("query", parameters)).passed is holds


def test_failing_function_reports_error_and_is_not_retried(
    convex: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("convex", failed_status=560)
    simulators.run_action("convex", "break", organisation="derrimut", function="users:count")
    result = convex.run_check(access, ActionCall("query", {"function": "users:count"}))
    assert (result.passed, "Cannot read properties" in result.message) == (False, True)
    assert "Request ID" not in result.message
    query_requests = [
        request for request in simulators.control("requests?slug=convex") if request["path"] == "/api/query"
    ]
    assert len(query_requests) == 1, "a 560 is a function error and must not be retried"


MALFORMED_RESPONSES: list[tuple[str, Responder]] = [
    ("success with 560", respond_with(560, {"status": "success", "value": 1})),
    ("no status", respond_with(200, {"value": 1})),
    ("success without a value", respond_with(200, {"status": "success"})),
    ("platform error", respond_with(400, {"code": "BadJsonBody", "message": "no"})),
    ("not JSON", respond_with(200, b"<html>")),
]


@pytest.mark.parametrize(
    "respond", [responder for _, responder in MALFORMED_RESPONSES], ids=[name for name, _ in MALFORMED_RESPONSES]
)
def test_malformed_response_gives_unknown_result(respond: Responder, convex: Provider, serve: Serve) -> None:
    access = ConnectionConfig(serve(respond).url, SETTINGS, CREDENTIALS)
    # holds=None means that the result is unknown.
    assert convex.run_check(access, ActionCall("query", {"function": "a:b"})).passed is None


def test_public_query_is_sent_without_authorization(convex: Provider, serve: Serve) -> None:
    server = serve(respond_with(200, {"status": "success", "value": None, "logLines": []}))
    parameters = {"function": "users:get", "args": {"a": [1]}, "equals": None}
    assert (
        convex.run_check(
            ConnectionConfig(f"{server.url}/x", SETTINGS, CREDENTIALS), ActionCall("query", parameters)
        ).passed
        is True
    )
    (request,) = server.requests
    assert (request.method, request.target) == ("POST", "/x/api/query")
    assert "authorization" not in request.headers
    assert request.json() == {"path": "users:get", "args": {"a": [1]}, "format": "json"}


def test_version_query_uses_deploy_key(convex: Provider, serve: Serve) -> None:
    server = serve(respond_with(200, {"status": "success", "value": "0c7d8e5"}))
    assert convex.observe(ConnectionConfig(server.url, SETTINGS, CREDENTIALS), REDEPLOY).state is ObservedState.DESIRED
    assert server.requests[0].headers["authorization"] == f"Convex {CREDENTIALS['deploy_key']}"


NUMBERS = [
    ("1772330400000000000", 1772330400000000000),
    ({"$integer": "AECgzBuVmBg="}, 1772330400000000000),
    (7, 7),
    (True, None),
    (None, None),
    ("x", None),
    ({"$integer": "?"}, None),
]


@pytest.mark.parametrize(("encoded", "number"), NUMBERS, ids=str)
def test_int64_is_parsed_from_every_encoding(encoded: Any, number: int | None) -> None:
    assert client.parse_int64(encoded) == number


# --- authentication and preflight ---


def test_preflight_reports_deployment_version_and_pipeline(convex: Provider, access: ConnectionConfig) -> None:
    findings = {finding.code: finding for finding in convex.check_connection(access)}
    assert set(findings) == {"sign-in", "rights", "deployment", "version", "pipeline"}
    assert {finding.level for finding in findings.values()} == {"ok"}
    assert "happy-derrimut-101 (prod)" in findings["deployment"].message


def test_wrong_deploy_key_is_error_and_wrong_pipeline_token_is_warning(convex: Provider, connect: Connect) -> None:
    wrong_key_access = connect("convex", credentials={"deploy_key": "prod:x|not-a-key"})
    assert [finding.level for finding in convex.check_connection(wrong_key_access)] == ["error"]
    wrong_token_access = connect("convex", credentials={"pipeline_token": "github_pat_wrong"})
    assert {finding.code: finding.level for finding in convex.check_connection(wrong_token_access)}[
        "pipeline"
    ] == "warning"


def test_preflight_warns_about_development_deployment(convex: Provider, serve: Serve) -> None:
    payload = {"kind": "cloud", "id": 7, "projectSlug": "portal", "reference": "tame-fox-2", "deploymentType": "dev"}
    info_response = respond_with(200, payload)
    null_response = respond_with(200, {"status": "success", "value": None})
    server = serve(respond_by_route({"POST /api/query": null_response, "GET /api/v1/deployment_info": info_response}))
    findings = {
        finding.code: finding
        for finding in convex.check_connection(ConnectionConfig(server.url, {"deployment": "x"}, CREDENTIALS))
    }
    assert (findings["deployment"].level, "portal/tame-fox-2 (dev)" in findings["deployment"].message) == (
        "warning",
        True,
    )


def test_url_is_derived_from_valid_deployment_name(convex: Provider) -> None:
    assert (
        client.get_deployment_url(ConnectionConfig("", SETTINGS, CREDENTIALS)) == "https://happy-animal-1.convex.cloud"
    )
    for name in ("", "a.b", "x/y", "evil.example#", "-a", "A"):
        assert convex.check_connection(ConnectionConfig("", {"deployment": name}, CREDENTIALS))[0].level == "error"


def test_slow_import_times_out_before_confirmation(
    convex: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    def success_response(value: Any) -> Responder:
        return respond_with(200, {"status": "success", "value": value})

    file = BytesIO()
    ZipFile(file, "w").close()
    latest_export = {"state": "completed", "start_ts": str(int(datetime.now(UTC).timestamp()) * 10**9)}
    routes: dict[str, Responder] = {
        "POST /api/query": respond_in_sequence(
            success_response(latest_export), success_response({"state": {"state": "uploaded"}})
        ),
        f"GET /api/export/zip/{OLD_SNAPSHOT}": respond_with(200, file.getvalue()),
        "POST /api/import/start_upload": respond_with(200, {"uploadToken": "t"}),
        "POST /api/import/upload_part": respond_with(200, "p"),
        "POST /api/import/finish_upload": respond_with(200, {"importId": "i"}),
    }
    server = serve(respond_by_route(routes))
    outcome = convex.apply(
        ConnectionConfig(server.url, SETTINGS, CREDENTIALS), IMPORT, replace(attempt_context, deadline_seconds=1.0)
    )
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert "Timed out waiting for Convex to parse the snapshot" in outcome.message
    assert not any(request.target == "/api/perform_import" for request in server.requests)


def test_only_an_attempted_import_is_looked_for(
    convex: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    planned, attempted = convex.observe(access, IMPORT), convex.observe(access, IMPORT, attempt_context)

    assert planned.state is attempted.state is ObservedState.UNREADABLE
    assert "Check the imports" in attempted.summary
    assert "Check the imports" not in planned.summary
