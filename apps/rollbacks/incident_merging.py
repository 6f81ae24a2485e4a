"""Prevents the merge of an incident whose rollback has not ended."""

from __future__ import annotations

from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState


def get_merge_blocker(duplicate: Incident, survivor: Incident) -> str:
    """Return why an unfinished rollback prevents merging `duplicate` into `survivor`, or "" if none does.

    A plan is approved for one specific incident, so its rollback cannot move to another.
    """
    run = Rollback.objects.filter(incident=duplicate).order_by("number").first_open()
    if run is None:
        return ""
    rollback = run.group_or_self
    progress = "is awaiting approval" if run.state == RollbackState.AWAITING_APPROVAL else "has not finished"
    return (
        f"{rollback.reference} of {duplicate.reference} {progress}. Nothing was changed. Wait for it to finish, "
        f"cancel it, or merge {survivor.reference} into {duplicate.reference}."
    )
