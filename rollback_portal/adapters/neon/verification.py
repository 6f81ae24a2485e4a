"""Read-only Neon checks: preview schema, restore window and branch readiness."""

from __future__ import annotations

from datetime import UTC, datetime

from rollback_portal.adapters.neon import client, limits
from rollback_portal.adapters.neon.client import RUNNING_STATUSES, Record
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Parameter
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

PREVIEW_CHECK = Check(
    "preview",
    "Check a preview branch and its schema",
    (
        Parameter("name", "Preview branch name"),
        Parameter(
            "database",
            "Database",
            required=False,
            help="The database whose schema is checked. Defaults to the first database.",
        ),
        Parameter("contains", "Schema contains", required=False, help="For example, CREATE TABLE public.orders"),
        Parameter("lacks", "Schema does not contain", required=False, help="Text that must not appear in the schema."),
    ),
)
RESTORE_WINDOW_CHECK = Check(
    "restore_window",
    "Check the restore window",
    (Parameter("time", "Time", kind="time"),),
)
BRANCH_READY_CHECK = Check("branch_ready", "Check that the branch is ready and idle")
CHECKS = (PREVIEW_CHECK, RESTORE_WINDOW_CHECK, BRANCH_READY_CHECK)


def run_check(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Run the check named by the call. Raises ProviderError."""
    branches = client.list_branches(access)
    if call.action == PREVIEW_CHECK.name:
        return _check_preview(access, call, branches)
    branch = client.get_target_branch(access, branches)
    if call.action == RESTORE_WINDOW_CHECK.name:
        return _check_restore_window(access, call, branch)
    return _check_branch_ready(access, branch)


def _check_restore_window(access: ConnectionConfig, call: ActionCall, branch: Record) -> CheckResult:
    point = limits.parse_restore_point(call.parameters)
    blockers = limits.list_restrictions(branch) + limits.list_retention_errors(access, branch, point, datetime.now(UTC))
    blockers += limits.list_child_branch_errors(branch)
    if blockers:
        return _build_result(False, " ".join(blockers))
    return _build_result(True, f"{branch['name']} can be restored to {point.label}.")


def _check_branch_ready(access: ConnectionConfig, branch: Record) -> CheckResult:
    state = sanitise_text(dig(branch, "current_state"))
    running_actions = [
        sanitise_text(dig(operation, "action"))
        for operation in client.list_operations(access, since=None)
        if dig(operation, "status") in RUNNING_STATUSES
    ]
    if running_actions or not client.is_settled(branch):
        activity = ", ".join(dict.fromkeys(running_actions)) or state
        return _build_result(False, f"Neon operations in progress: {activity}.")
    return _build_result(True, f"{branch['name']} is {state}, with no operations in progress.")


def _check_preview(access: ConnectionConfig, call: ActionCall, branches: list[Record]) -> CheckResult:
    """Check that a preview branch is ready and, if the call asks for it, what its schema contains."""
    name = call.parameters["name"]
    preview = client.find_branch(branches, name)
    if not preview:
        return _build_result(False, f"Branch {sanitise_text(name)} not found.")
    if not client.is_settled(preview):
        return _build_result(False, f"Neon is still creating {preview['name']}.")

    parent_timestamp = parse_timestamp(dig(preview, "parent_timestamp"))
    timestamp_text = f" (restore point: {limits.format_timestamp(parent_timestamp)})" if parent_timestamp else ""
    lines = [("done", f"Branch {preview['name']} is ready{timestamp_text}.")]

    required_text = call.parameters.get("contains")
    forbidden_text = call.parameters.get("lacks")
    should_read_schema = bool(required_text or forbidden_text or call.parameters.get("database"))
    if should_read_schema:
        database = str(call.parameters.get("database") or _fetch_first_database_name(access, preview))
        schema = _fetch_schema(access, preview, database)
        lines.append(("done", f"The schema of {database} has {schema.count('CREATE TABLE')} tables."))
        if required_text:
            lines.append(_check_schema_text(schema, required_text, should_contain=True))
        if forbidden_text:
            lines.append(_check_schema_text(schema, forbidden_text, should_contain=False))

    passed = all(status == "done" for status, _ in lines)
    message = " ".join(text for _, text in lines)
    return CheckResult(passed, message, tuple(lines), as_of=datetime.now(UTC))


def _fetch_first_database_name(access: ConnectionConfig, branch: Record) -> str:
    body = client.API.read_json(access, f"{client.branch_path(access, branch)}/databases", "The database list")
    return str(dig(body, "databases", 0, "name") or "")


def _fetch_schema(access: ConnectionConfig, branch: Record, database: str) -> str:
    """Return a database's schema as SQL."""
    path = f"{client.branch_path(access, branch)}/schema"
    sql = dig(client.API.read_json(access, path, f"The schema of {database}", {"db_name": database}), "sql")
    return sql if isinstance(sql, str) else ""


def _check_schema_text(schema: str, text: str, should_contain: bool) -> tuple[str, str]:
    """Check that `text` is in the schema, or absent from it. Return "done" or "failed", and a description."""
    is_present = text in schema
    mark = "done" if is_present == should_contain else "failed"
    verb = "is" if is_present else "is not"
    return mark, f"“{sanitise_text(text)}” {verb} in the schema."


def _build_result(passed: bool, message: str) -> CheckResult:
    return CheckResult.from_message(passed, message, as_of=datetime.now(UTC))
