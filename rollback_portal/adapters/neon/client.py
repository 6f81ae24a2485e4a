"""Client for Neon's projects, branches and operations under /api/v2, per its OpenAPI specification (v2)."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from rollback_portal.sdk.api_client import ApiClient, Query, quote_path_segment, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.pagination import Page, iter_items
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_ID_LENGTH = 60
PAGE_SIZE = 100
MAX_PAGES = 50
# Includes “error” because Neon retries those operations.
RUNNING_STATUSES = frozenset({"scheduling", "running", "error", "cancelling"})
FAILED_STATUS = "failed"
RESTORE_POINT_ANNOTATION = "rollback-portal-restore-point"

API = ApiClient(
    "Neon",
    "https://console.neon.tech",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'api_key', 'Neon')}"},
)
Record = dict[str, Any]


def project_path(access: ConnectionConfig) -> str:
    """Return the path of the connection's project. Raises ProviderError."""
    return f"/api/v2/projects/{quote_path_segment(access.settings.get('project_id'), 'a project ID', MAX_ID_LENGTH)}"


def branch_path(access: ConnectionConfig, branch: Record) -> str:
    """Return the path of one branch. Raises ProviderError."""
    return f"{project_path(access)}/branches/{quote_path_segment(branch['id'], 'a branch ID', MAX_ID_LENGTH)}"


def snapshot_path(access: ConnectionConfig, snapshot: Record) -> str:
    """Return the path of one snapshot. Raises ProviderError."""
    return f"{project_path(access)}/snapshots/{quote_path_segment(dig(snapshot, 'id'), 'a snapshot ID', MAX_ID_LENGTH)}"


def fetch_project(access: ConnectionConfig) -> Record:
    """Return the connection's project. Raises ProviderError."""
    return _extract_record(API.read_json(access, project_path(access), "The project"), "project")


def list_branches(access: ConnectionConfig) -> list[Record]:
    """Return all branches of the project, each with its `annotations`. Raises ProviderError."""

    def fetch_page(cursor: str) -> Page[Record, str]:
        query: Query = {"limit": PAGE_SIZE, "cursor": cursor}
        body = API.read_json(access, f"{project_path(access)}/branches", "The branch list", query)
        branches = dig(body, "branches")
        if not isinstance(branches, list) or not all(dig(branch, "id") and dig(branch, "name") for branch in branches):
            raise ProviderError("Unexpected response from Neon: expected a list of branches.")
        for branch in branches:
            branch["annotations"] = dig(body, "annotations", str(branch["id"]), "value")
        next_cursor = str(dig(body, "pagination", "next") or "")
        is_last_page = not branches or next_cursor == cursor
        return Page(branches, None if is_last_page else next_cursor)

    limit_error = f"Could not list all branches: the project has more than {MAX_PAGES * PAGE_SIZE}."
    return list(iter_items(fetch_page, start="", max_pages=MAX_PAGES, limit_error=limit_error))


def list_snapshots(access: ConnectionConfig) -> list[Record]:
    """Return every snapshot of the project. Raises ProviderError."""
    snapshots = dig(API.read_json(access, f"{project_path(access)}/snapshots", "The snapshot list"), "snapshots")
    if not isinstance(snapshots, list):
        raise ProviderError("Unexpected response from Neon: expected a list of snapshots.")
    return snapshots


def list_operations(access: ConnectionConfig, since: datetime | None) -> list[Record]:
    """Return the operations created at or after `since`, or the first page if it is None.

    Raises ProviderError, also if there are too many to read.
    """

    def fetch_page(cursor: str) -> Page[Record, str]:
        query: Query = {"limit": PAGE_SIZE, "cursor": cursor}
        body = API.read_json(access, f"{project_path(access)}/operations", "The operation list", query)
        page = dig(body, "operations")
        if not isinstance(page, list):
            raise ProviderError("Unexpected response from Neon: expected a list of operations.")
        if since is None:
            return Page(page, None)

        recent_operations = [operation for operation in page if not _predates(operation, since)]
        next_cursor = str(dig(body, "pagination", "cursor") or "")
        has_older_operations = len(recent_operations) < len(page)
        # Neon does not document the order, so check it before assuming that later pages are older still.
        reached_cutoff = has_older_operations and _is_newest_first(page)
        is_last_page = not page or next_cursor == cursor
        return Page(recent_operations, None if reached_cutoff or is_last_page else next_cursor)

    limit_error = f"The operation list could not be read in full: the limit is {MAX_PAGES} pages."
    return list(iter_items(fetch_page, start="", max_pages=MAX_PAGES, limit_error=limit_error))


def _predates(operation: Record, cutoff: datetime) -> bool:
    created_at = parse_timestamp(dig(operation, "created_at"))
    return created_at is not None and created_at < cutoff


def get_target_branch(access: ConnectionConfig, branches: list[Record]) -> Record:
    """Return the branch configured in the connection, or the project's default branch.

    A snapshot restore replaces the branch with one that has a new id; that replacement is returned.
    """
    configured_branch = access.settings.get("branch_id", "").strip()
    if configured_branch:
        branch = find_branch(branches, configured_branch)
    else:
        branch = next(
            (candidate for candidate in branches if dig(candidate, "default") or dig(candidate, "primary")), None
        )

    if branch is None:
        missing_text = f"no branch “{configured_branch}”" if configured_branch else "no default branch"
        raise ProviderError(f"This Neon project has {missing_text}. Update the branch in the connection settings.")
    if branch["name"] == configured_branch:  # selected by name, so a changed ID does not matter
        return branch
    return _resolve_replacement(branch, branches)


def _resolve_replacement(branch: Record, branches: list[Record]) -> Record:
    """Return the branch that replaced this one in a snapshot restore, or the branch itself."""
    for candidate in branches:
        if _has_replaced(candidate, branch):
            # The replacement may have been replaced too. Leaving it out of the search prevents a cycle.
            other_branches = [other for other in branches if other is not candidate]
            return _resolve_replacement(candidate, other_branches)
    return branch


def _has_replaced(candidate: Record, original: Record) -> bool:
    """Return True if `candidate` was restored from a snapshot and has taken the place of the `original` branch."""
    restore_target_id = dig(candidate, "restored_as")  # the branch that it was created to replace
    if restore_target_id != original["id"]:
        return False
    status = dig(candidate, "restore_status")
    if status == "finalized":
        return True
    if status == "restored":  # only a preview until it is finalised
        return False
    # With any other status, assume that it has, unless the original is still the project's default branch.
    return not dig(original, "default")


def find_branch(branches: list[Record], name_or_id: str) -> Record | None:
    return next((branch for branch in branches if name_or_id in (branch["name"], branch["id"])), None)


def _is_newest_first(page: list[Record]) -> bool:
    """Return True if the page is sorted newest first. Neon does not document the order."""
    return str(dig(page, 0, "created_at")) >= str(dig(page, -1, "created_at"))


def is_settled(branch: Record) -> bool:
    """Return True unless the branch is being created or reset."""
    return dig(branch, "current_state") not in ("init", "resetting") and not dig(branch, "pending_state")


def _extract_record(body: object, key: str) -> Record:
    record = dig(body, key)
    if not isinstance(record, dict) or not record.get("id"):
        raise ProviderError(f"Unexpected response from Neon: expected a {key}.")
    return record
