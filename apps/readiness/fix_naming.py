"""Lifts the deploy gate's block after a rollback, when a responder or a pipeline names the fix."""

from __future__ import annotations

import re
from dataclasses import dataclass

from django.db import transaction

from apps.accounts.permissions import FULL_VISIBILITY, Principal
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment, FixBlock
from apps.deployments.services import lock_environment, require_active
from apps.readiness import permissions
from apps.readiness.deploy_gate import has_code_served, list_verdict_reasons
from apps.releases.gate import resolve_release_name
from apps.releases.identity import parse_name
from apps.releases.tracking import end_fix_blocks
from apps.rollbacks.models import Rollback

REFERENCE_RE = re.compile(r"(?P<prefix>RB|CR)-(?P<number>[1-9][0-9]{0,8})|EXT-[0-9A-F]{6}")


@dataclass(frozen=True)
class FixResult:
    """Whether naming the fix lifted a block, and a sentence that says so or says why not."""

    lifted: bool
    detail: str


@transaction.atomic
def name_fix(
    environment: Environment, *, by: Principal, rollback: str, version: str = "", commit: str = ""
) -> FixResult:
    """Lift the environment's blocks if `rollback`, such as RB-7, is the latest that awaits a fix.

    Any other rollback changes nothing, so a name that stays in a pipeline is harmless. Raises ForbiddenError,
    InvalidInputError if there is no such rollback, or ApplicationError if the environment is archived.
    """
    permissions.may_name_fix(by, environment).raise_if_denied()
    environment = lock_environment(environment)
    require_active(environment)
    reference = rollback.strip().upper()
    blocks = environment.fix_blocks
    if not blocks or reference not in _list_references(blocks[-1]):
        _require_rollback(environment, reference)
        return FixResult(False, f"{environment} is not waiting for a fix for {reference}, so nothing was lifted.")

    reason = "The fix was confirmed as merged."
    if version:
        resolution = resolve_release_name(environment, parse_name(version, commit))
        if has_code_served(environment, resolution) or list_verdict_reasons(environment, resolution, FULL_VISIBILITY):
            return FixResult(False, f"{resolution.name} is not a new release, so the block of {reference} stays.")
        reason = f"{resolution.name} was named as the fix."
    end_fix_blocks(environment, blocks, by=by, reason=reason)
    return FixResult(True, f"Lifted the block of {reference} on {environment}.")


def _list_references(block: FixBlock) -> list[str]:
    """A member of a coordinated rollback can also be named by its group."""
    run = Rollback.objects.select_related("group").filter(pk=block.run_id).first() if block.run_id else None
    return [block.reference, run.group_or_self.reference] if run else [block.reference]


def _require_rollback(environment: Environment, reference: str) -> None:
    """Reject a number that is still unused, because it would lift the block of whichever rollback gets it."""
    match = REFERENCE_RE.fullmatch(reference)
    if match and not match["number"]:
        return
    if match:
        lookup = "number" if match["prefix"] == "RB" else "group__number"
        if Rollback.objects.filter(organisation=environment.organisation_id, **{lookup: match["number"]}).exists():
            return
    raise InvalidInputError(
        "No rollback has that reference. Use the one in the deploy gate's reason, such as RB-7, or name none.",
        code="unknown_reference",
        field="rollback",
    )
