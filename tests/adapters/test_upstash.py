"""Upstash adapter: deletes exactly the keys with a prefix and reports partial progress accurately."""

import json
from dataclasses import replace
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.upstash import backups, key_counts
from rollback_portal.adapters.upstash.client import ScanTimeoutError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
    Reversibility,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import RawRequest as Request
from tests.adapters.support.raw import respond_with

DELETE_SHARE_KEYS = ActionCall("delete_prefix", {"prefix": "share:"})


@pytest.fixture
def upstash() -> Provider:
    """The adapter."""
    return get_provider("upstash")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("upstash")


def list_keys(simulators: Simulators) -> list[str]:
    """Return the keys that are left in the first organisation's database."""
    return list(simulators.state("upstash")["databases"]["motion-mavericks"])


def test_delete_prefix_removes_only_matching_keys(
    upstash: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    before = list_keys(simulators)
    observation = upstash.observe(access, DELETE_SHARE_KEYS)
    assert observation.readings["keys"] == sum(key.startswith("share:") for key in before)
    outcome = upstash.apply(access, DELETE_SHARE_KEYS, attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert outcome.evidence["deleted"] == observation.readings["keys"]
    assert list_keys(simulators) == [key for key in before if not key.startswith("share:")]
    assert len(simulators.journal("upstash")) == 3, "1284 keys are three chunks of at most 500"
    assert upstash.apply(access, DELETE_SHARE_KEYS, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert len(simulators.journal("upstash")) == 3, "no request is sent when there is nothing to delete"


def test_read_after_write_sends_sync_token(upstash: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    server = serve(respond_with(200, {"result": "OK"}, {"Upstash-Sync-Token": "abc=7"}))
    config = ConnectionConfig(server.url, {}, {"rest_token": "token-1234567"})
    assert upstash.apply(config, ActionCall("flush", {}), attempt_context).kind is OutcomeKind.SUCCEEDED
    upstash.observe(config, DELETE_SHARE_KEYS)
    assert server.requests[-1].headers["upstash-sync-token"] == "abc=7"


def test_changing_key_count_is_not_drift(upstash: Provider, access: ConnectionConfig, simulators: Simulators) -> None:
    planned = upstash.observe(access, DELETE_SHARE_KEYS)
    simulators.run_action("upstash", "fill", organisation="motion-mavericks", prefix="share:", count=7)
    current = upstash.observe(access, DELETE_SHARE_KEYS)
    assert current.readings != planned.readings
    assert current.identity == planned.identity


def test_refilled_cache_passes_verification(
    upstash: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    upstash.apply(access, DELETE_SHARE_KEYS, attempt_context)
    simulators.run_action("upstash", "fill", organisation="motion-mavericks", prefix="share:", count=7)
    verification = upstash.verify(access, DELETE_SHARE_KEYS, attempt_context)
    assert verification.status is VerificationStatus.SATISFIED
    assert "7 new keys have been written since" in verification.message


def test_stop_between_chunks_reports_progress_and_resumes(
    upstash: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    # Allow the first chunk of 500 keys and deny the second.
    permits = iter([True, False])
    outcome = upstash.apply(access, DELETE_SHARE_KEYS, replace(attempt_context, permit=lambda: next(permits)))
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert outcome.message.startswith("Deletion stopped after 500 keys")
    # 784 of the 1,284 seeded keys remain after the first chunk.
    assert len([key for key in list_keys(simulators) if key.startswith("share:")]) == 784
    assert upstash.apply(access, DELETE_SHARE_KEYS, second_attempt).evidence["deleted"] == 784


def test_flush_leaves_other_databases_untouched(
    upstash: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    before = simulators.state("upstash")["databases"]["partpulse"]
    upstash.apply(access, ActionCall("flush", {}), attempt_context)
    assert list_keys(simulators) == []
    assert simulators.state("upstash")["databases"]["partpulse"] == before


@pytest.mark.parametrize("prefix", ["", " ", "*", "**", "?*", "share:*", " share:", "share: "])
def test_blank_wildcard_or_padded_prefix_is_rejected(
    prefix: str, upstash: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("delete_prefix", {"prefix": prefix})
    assert upstash.validate_action(call)
    assert upstash.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert upstash.observe(access, call).state is ObservedState.UNREADABLE
    assert simulators.journal("upstash") == []


def test_glob_characters_in_prefix_are_escaped(
    upstash: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    for prefix in ("a[1]:", "a1:", "b*c:", "bxc:", "d\\e:"):
        simulators.run_action("upstash", "fill", organisation="motion-mavericks", prefix=prefix, count=2)
    for prefix in ("a[1]:", "b*c:", "d\\e:"):
        outcome = upstash.apply(access, ActionCall("delete_prefix", {"prefix": prefix}), attempt_context)
        assert outcome.evidence.get("deleted") == 2, prefix
    # The simulator names the keys that it fills in "<prefix>again…".
    remaining = [key.split("again")[0] for key in list_keys(simulators)]
    assert {"a1:", "bxc:"} <= set(remaining)
    assert not {"a[1]:", "b*c:", "d\\e:"} & set(remaining)


def test_read_only_token_is_detected(
    upstash: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("upstash", read_only=True)
    assert {finding.code for finding in upstash.check_connection(access) if finding.level == "error"} == {"rights"}
    outcome = upstash.apply(access, DELETE_SHARE_KEYS, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "No keys were deleted" in outcome.message


class FakeRedis:
    """A stub Redis REST server; `fakes_deletes` confirms without deleting and `ignores_match` ignores MATCH."""

    def __init__(
        self, *keys: str, fakes_deletes: bool = False, ignores_match: bool = False, missing_command: str = ""
    ) -> None:
        self.keys, self.fakes_deletes, self.ignores_match, self.missing_command = (
            list(keys),
            fakes_deletes,
            ignores_match,
            missing_command,
        )
        self.changes: list[list[str]] = []

    def __call__(self, request: Request, connection: Any) -> None:
        command = request.json()
        if command[0] == self.missing_command:
            status, body = 400, {"error": f"ERR unknown command '{command[0]}'"}
        else:
            status, body = 200, {"result": self.execute(command)}
        respond_with(status, body)(request, connection)

    def execute(self, command: list[str]) -> Any:
        """Return all matching keys for SCAN; treat any other command as a delete and return its key count."""
        if command[0] == "SCAN":
            prefix = "" if self.ignores_match else command[3].rstrip("*")
            return ["0", [key for key in self.keys if key.startswith(prefix)]]
        self.changes.append(command)
        if not self.fakes_deletes:
            self.keys = [key for key in self.keys if key not in command]
        return len(command) - 1


def test_keys_are_filtered_when_server_ignores_match(
    upstash: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    redis = FakeRedis("share:1", "session:1", ignores_match=True)
    upstash.apply(
        ConnectionConfig(serve(redis).url, {}, {"rest_token": "token-123"}), DELETE_SHARE_KEYS, attempt_context
    )
    assert redis.changes == [["UNLINK", "share:1"]]


def test_confirmed_but_ineffective_delete_is_ambiguous(
    upstash: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    redis = FakeRedis("share:1", "share:2", fakes_deletes=True)
    outcome = upstash.apply(
        ConnectionConfig(serve(redis).url, {}, {"rest_token": "token-123"}), DELETE_SHARE_KEYS, attempt_context
    )
    assert outcome.kind is OutcomeKind.AMBIGUOUS


def test_falls_back_to_del_without_unlink(upstash: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    redis = FakeRedis("share:1", missing_command="UNLINK")
    outcome = upstash.apply(
        ConnectionConfig(serve(redis).url, {}, {"rest_token": "token-123"}), DELETE_SHARE_KEYS, attempt_context
    )
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert redis.changes == [["DEL", "share:1"]]


def test_commands_post_to_base_url_with_bearer_token(
    upstash: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve(respond_with(200, {"result": "OK"}))
    upstash.apply(
        ConnectionConfig(f"{server.url}/db", {}, {"rest_token": "token-123"}), ActionCall("flush", {}), attempt_context
    )
    (request,) = server.requests
    assert (request.method, request.target) == ("POST", "/db")
    assert request.headers["authorization"] == "Bearer token-123"
    assert json.loads(request.body) == ["FLUSHDB"]


# --- counting --------------------------------------------------------------------------------------------------------

# The seed has 1,284 keys with the prefix "share:".
COUNT_CASES = [
    ({"prefix": "share:", "at_least": 1284}, True),
    ({"prefix": "share:", "at_most": 1283}, False),
    ({"prefix": "nothing:", "at_most": 0}, True),
    ({"prefix": "nothing:", "at_least": 1}, False),
    ({"at_least": 1500, "at_most": 1700}, True),
]


@pytest.mark.parametrize(("parameters", "holds"), COUNT_CASES, ids=str)
def test_key_count_is_compared_with_limits(
    parameters: dict[str, Any], holds: bool, upstash: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    assert upstash.run_check(access, ActionCall("key_count", parameters)).passed is holds
    assert simulators.journal("upstash") == []


def test_key_count_requires_a_limit(upstash: Provider, access: ConnectionConfig) -> None:
    assert upstash.validate_check(ActionCall("key_count", {"prefix": "share:"}))


def test_timed_out_count_is_only_a_lower_bound(
    upstash: Provider, access: ConnectionConfig, monkeypatch: pytest.MonkeyPatch
) -> None:
    def scan_then_time_out(*_: Any) -> Any:
        yield ["share:1", "share:2"]
        raise ScanTimeoutError("Timed out.")

    monkeypatch.setattr(key_counts, "scan_keys", scan_then_time_out)
    parameters = {"prefix": "share:"}
    # At least two keys were seen. A limit that the true count could still meet or break gives None (unknown).
    assert upstash.run_check(access, ActionCall("key_count", {**parameters, "at_least": 2})).passed is True
    assert upstash.run_check(access, ActionCall("key_count", {**parameters, "at_least": 3})).passed is None
    assert upstash.run_check(access, ActionCall("key_count", {**parameters, "at_most": 1})).passed is False
    assert upstash.run_check(access, ActionCall("key_count", {**parameters, "at_most": 2})).passed is None


def test_exhausted_plan_limit_needs_operator(
    upstash: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("upstash", exhausted=True)
    outcome = upstash.apply(access, ActionCall("flush", {}), attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "Increase your plan's limit" in outcome.message
    assert simulators.effects("upstash") == []


# --- backups ---------------------------------------------------------------------------------------------------------

BACKUP = ActionCall("backup", {"name": "pre-INC-42"})


@pytest.fixture
def managed_access(connect: Connect, simulators: Simulators) -> ConnectionConfig:
    """Connection config with Upstash management API credentials, on a plan that has backups."""
    simulators.update_settings("upstash", plan="payg")
    account = simulators.account("upstash")["objects"]["management"]
    return connect("upstash", credentials={f"management_{name}": value for name, value in account.items()})


def test_delete_prefix_is_irreversible(upstash: Provider) -> None:
    assert upstash.action("delete_prefix").reversibility is Reversibility.NEVER


def test_unconfirmed_backups_on_the_free_plan_warn_but_are_tried(
    upstash: Provider, managed_access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("upstash", plan="free")
    finding = upstash.check_connection(managed_access)[-1]
    assert (finding.level, finding.availability) == ("warning", {})
    assert upstash.apply(managed_access, BACKUP, attempt_context).kind is OutcomeKind.REJECTED


def test_backup_is_found_by_name_once_complete(
    upstash: Provider, managed_access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    assert upstash.observe(managed_access, BACKUP).state is ObservedState.OTHER
    assert upstash.apply(managed_access, BACKUP, attempt_context).kind is OutcomeKind.SUCCEEDED
    pending = upstash.observe(managed_access, BACKUP)
    assert (pending.state, pending.in_progress) == (ObservedState.OTHER, True)
    simulators.advance(30)
    assert upstash.verify(managed_access, BACKUP, attempt_context).status is VerificationStatus.SATISFIED


def test_flush_requires_backup_from_same_run(
    upstash: Provider, managed_access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    first_run, second_run = replace(attempt_context, run="3fa9c1d2e4b6"), replace(attempt_context, run="77b0aa51c9f0")
    assert upstash.apply(managed_access, BACKUP, first_run).kind is OutcomeKind.SUCCEEDED
    simulators.advance(30)
    assert upstash.observe(managed_access, BACKUP, first_run).state is ObservedState.DESIRED
    assert upstash.observe(managed_access, BACKUP, second_run).state is ObservedState.OTHER
    # Another step of the same run does not count the backup as its own either.
    assert (
        upstash.observe(managed_access, BACKUP, replace(first_run, marker="rp-marker-2")).state is ObservedState.OTHER
    )
    assert upstash.apply(managed_access, ActionCall("flush", {}), second_run).kind is OutcomeKind.REJECTED
    assert upstash.apply(managed_access, ActionCall("flush", {}), first_run).kind is OutcomeKind.SUCCEEDED


def test_flush_requires_completed_backup_when_backups_are_available(
    upstash: Provider, managed_access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    flush = ActionCall("flush", {})
    # airlock() returns the preview that approvers see before a destructive action.
    preview = upstash.preview_data_loss(managed_access, flush)
    assert preview is not None
    assert "no backups yet" in preview.safety_copy
    outcome = upstash.apply(managed_access, flush, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "Run “backup” first" in outcome.message
    assert simulators.journal("upstash") == []
    upstash.apply(managed_access, BACKUP, attempt_context)
    assert upstash.apply(managed_access, flush, attempt_context).kind is OutcomeKind.REJECTED, (
        "the backup is not complete yet"
    )
    simulators.advance(30)
    assert upstash.apply(managed_access, flush, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert list_keys(simulators) == []


def test_preview_reports_no_copy_without_management_account(upstash: Provider, access: ConnectionConfig) -> None:
    # airlock() returns the preview that approvers see before a destructive action.
    preview = upstash.preview_data_loss(access, ActionCall("flush", {}))
    assert preview is not None
    assert preview.safety_copy.startswith("None: ")


def test_maintenance_mode_is_retried_later(
    upstash: Provider, managed_access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("upstash", maintenance=True)
    outcome = upstash.apply(managed_access, BACKUP, attempt_context)
    assert outcome.kind is OutcomeKind.RETRY_LATER
    assert "maintenance mode" in outcome.message


def test_preflight_reports_plan_and_backups(
    upstash: Provider, managed_access: ConnectionConfig, connect: Connect
) -> None:
    findings = {finding.code: finding for finding in upstash.check_connection(managed_access)}
    assert (findings["backups"].level, "payg plan" in findings["backups"].message) == ("ok", True)
    bad_credentials = connect(
        "upstash", credentials={"management_email": "a@b.example", "management_key": "not-the-key"}
    )
    assert {finding.code: finding.level for finding in upstash.check_connection(bad_credentials)}["backups"] == "error"


def test_developer_api_uses_separate_host(upstash: Provider, managed_access: ConnectionConfig) -> None:
    hosted_access = replace(managed_access, base_url="https://happy-cat-1.upstash.io")
    # An empty base URL selects the default host, the real management API; the simulator serves both APIs.
    assert backups._get_management_access(hosted_access).base_url == ""
    assert backups._get_management_access(managed_access).base_url == managed_access.base_url


def test_database_of_another_account_is_rejected(
    upstash: Provider, managed_access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    other_token = simulators.account("upstash")["organisations"]["partpulse"]["credentials"]["rest_token"]
    foreign_token_access = replace(
        managed_access, credentials={**managed_access.credentials, "rest_token": other_token}
    )
    assert upstash.apply(foreign_token_access, BACKUP, attempt_context).kind is OutcomeKind.REJECTED
    foreign_database_access = replace(managed_access, settings={"database_id": "db-partpulse"})
    assert upstash.apply(foreign_database_access, BACKUP, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.effects("upstash") == []
