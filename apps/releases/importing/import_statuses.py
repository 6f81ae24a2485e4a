"""Reads whether an imported deployment went live and whether it is known good, from its status columns."""

from __future__ import annotations

from dataclasses import dataclass

from apps.web.bulk_import import (
    Cell,
    Column,
    Row,
    Selection,
    is_null,
    normalise_heading,
    normalise_status,
    parse_boolean,
    read_flag,
)

# Values are normalised like headings, so “in_progress” and “In progress” are the same.
GOOD_STATUSES = frozenset({"good", "knowngood", "worked"})
# In a status column, these say that the deployment finished, not that the release worked.
SUCCESS_STATUSES = frozenset({"ok", "success", "successful", "succeeded", "passed", "ready"})
BAD_STATUSES = frozenset({"bad", "knownbad", "rolledback", "reverted", "unfit", "broken"})
RELEASED_STATUSES = frozenset({
    "active", "inactive", "live", "current", "deployed", "released", "published", "promoted", "superseded",
    "deactivated", "complete", "completed", "done", "finished", "unknown",
})  # fmt: skip
FAILED_STATUSES = frozenset({
    "failed", "failure", "fail", "error", "errored", "timedout", "timeout", "buildfailed", "updatefailed",
    "deployfailed", "startupfailure", "unsuccessful", "notsuccessful", "rollbackcomplete", "updaterollbackcomplete",
    "fehlgeschlagen",
})  # fmt: skip
UNRELEASED_STATUSES = frozenset({
    "cancelled", "canceled", "cancelling", "canceling", "aborted", "stopped", "abandoned", "skipped", "rejected",
    "blocked", "draft", "planned", "scheduled", "notstarted", "notbuilt", "notdeployed", "created", "requested",
    "queued", "enqueued", "pending", "waiting", "manual", "onhold", "actionrequired", "initializing", "building",
    "deploying", "running", "inprogress", "buildinprogress", "updateinprogress", "pendinginstall", "pendingupgrade",
    "awaiting", "expired", "terminated", "abgebrochen", "annule", "cancelado",
})  # fmt: skip
# First words that decide the status whatever follows, as in “Cancelled by user” and “pending_approval”.
DECISIVE_WORDS = frozenset({
    "cancelled", "canceled", "aborted", "skipped", "rejected", "queued", "pending", "waiting", "awaiting", "failed",
})  # fmt: skip
STATUS_COLUMNS = (
    Column("good", ("known good", "worked")),
    Column(
        "status",
        (
            "conclusion", "result", "outcome", "state", "ready state", "deployment status", "deploy status",
            "release status", "build status", "successful", "success",
        ),
        selection=Selection.ALL,
        qualifier=True,
    ),
    Column("cancelled", ("canceled", "is cancelled", "is canceled"), qualifier=True),
    Column("draft", ("is draft",), qualifier=True),
    Column("failed", ("is failed",), qualifier=True),
    Column("rolled_back", ("reverted", "is rolled back"), qualifier=True),
)  # fmt: skip


@dataclass(frozen=True)
class DeploymentStatus:
    """What a row's status cells say about a deployment. `good` is None if that is unknown."""

    good: bool | None = None
    skip_reason: str = ""
    warnings: tuple[str, ...] = ()


def read_deployment_status(row: Row) -> DeploymentStatus:
    """Decide from a spreadsheet row's status columns whether to import the deployment, and whether it was good.

    A deployment that never went live is skipped, because it would otherwise count as the live release or as a rollback
    target. Raises ParseError.
    """
    good_cell = row.get_cell("good")  # the "known good" column: yes, no or a status word
    status_cells = [cell for cell in row.sources.get("status", ()) if not is_null(cell)]
    all_cells = status_cells if is_null(good_cell) else [good_cell, *status_cells]
    is_rolled_back = read_flag(row, "rolled_back")
    is_good = False if is_rolled_back else _parse_good(good_cell)  # None if the row does not say

    if unreleased := _list_unreleased_cells(row, all_cells):
        return DeploymentStatus(skip_reason=f"Not released: {unreleased[0].description}.")

    failed = _list_failed_cells(row, status_cells)
    # "Failed" is ambiguous. Assume that the deployment never went live, unless it is also marked bad or rolled back.
    is_marked_bad = is_good is False
    if failed and not is_marked_bad:
        return DeploymentStatus(
            skip_reason=f"Not released: {failed[0].description}. If it went live, change the status to “bad”."
        )

    unknown = [cell for cell in all_cells if not _is_recognised(cell)]
    warnings = tuple(f"Unknown status: {cell.description}. The row is treated as released." for cell in unknown)
    if is_good is None:
        is_good = _infer_good(status_cells, has_unknown_status=bool(unknown))
    return DeploymentStatus(good=is_good, warnings=warnings)


def _list_unreleased_cells(row: Row, status_cells: list[Cell]) -> list[Cell]:
    """Return the status cells and yes/no cells that say that the deployment was never released."""
    unreleased = [cell for cell in status_cells if _get_status(cell) in UNRELEASED_STATUSES]
    unreleased += [row.get_cell(name) for name in ("cancelled", "draft") if read_flag(row, name)]
    return unreleased


def _list_failed_cells(row: Row, status_cells: list[Cell]) -> list[Cell]:
    """Return the status cells and yes/no cells that say that the deployment failed."""
    failed = [cell for cell in status_cells if _get_status(cell) in FAILED_STATUSES]
    if read_flag(row, "failed"):
        failed.append(row.get_cell("failed"))
    return failed


def _is_recognised(cell: Cell) -> bool:
    return _parse_good(cell) is not None or normalise_heading(cell.text) in RELEASED_STATUSES


def _infer_good(status_cells: list[Cell], *, has_unknown_status: bool) -> bool | None:
    """Return False if any status is bad, True if one says “good” and none is unknown, and otherwise None."""
    if any(_parse_good(cell) is False for cell in status_cells):
        return False
    if any(_get_status(cell) in GOOD_STATUSES for cell in status_cells) and not has_unknown_status:
        return True
    return None


def _get_status(cell: Cell) -> str:
    return normalise_status(cell.text, DECISIVE_WORDS)


def _parse_good(cell: Cell) -> bool | None:
    status = _get_status(cell)
    if status in GOOD_STATUSES or status in SUCCESS_STATUSES:
        return True
    if status in BAD_STATUSES or status in FAILED_STATUSES:
        return False
    return parse_boolean(cell.text)
