"""Starts and ends the blocks that make the deploy gate wait for a fix. Every caller holds the environment's lock."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING
from uuid import UUID

from django.db.models import Q
from django.db.models.functions import Coalesce

from apps.accounts.permissions import Actor
from apps.deployments import events
from apps.deployments.models import Deployment, Environment, FixBlock, RunPurpose
from apps.deployments.services import get_environment_names
from apps.incidents.models import Incident
from apps.releases.identity.release_identity import ReleaseIdentity, has_same_code
from apps.releases.tracking import live_history
from apps.timeline.audit_log import SYSTEM, record_event

if TYPE_CHECKING:
    from apps.releases.tracking.live_release import Run


def start_fix_block(
    environment: Environment,
    replaced: Deployment,
    target: Deployment,
    run: Run | None = None,
    incident_id: UUID | None = None,
) -> None:
    """Block new releases to production, because a rollback to `target` took the code of `replaced` out of service.

    A run takes over the block of a switch that was first seen without it.
    """
    if not environment.is_production:
        return
    rows = Deployment.objects.select_related("release").in_bulk([replaced.pk, target.pk])  # the links may be new
    identity = ReleaseIdentity.load(rows[replaced.pk])
    if identity.has_same_code(ReleaseIdentity.load(rows[target.pk])):  # only the configuration or the build differs
        return
    blocks = _read(environment)
    others = [block for block in blocks if not _is_about(block, rows[replaced.pk])]
    if run is None and others != blocks:  # a second report of the same rollback
        return
    if run and not _needs_fix(run):
        _store(environment, [block for block in blocks if block in others or block.run_id])
        return
    incident_id = run.incident_id if run else incident_id
    block = FixBlock(
        reference=run.reference if run else f"EXT-{secrets.token_hex(3).upper()}",
        deployment_id=str(replaced.pk),
        version=replaced.version,
        commit=identity.commit_hash,
        run_id=str(run.pk) if run else None,
        incident_id=str(incident_id) if incident_id else None,
    )
    _store(environment, [*others, block])


def end_fix_blocks(environment: Environment, blocks: Sequence[FixBlock], *, by: Actor, reason: str) -> None:
    """End these blocks, and record that on the timelines of their incidents. `reason` is a sentence."""
    if not blocks:
        return
    _store(environment, [block for block in _read(environment) if block not in blocks])
    for block in blocks:
        incidents = Incident.objects.filter(pk=block.incident_id) if block.incident_id else Incident.objects.none()
        record_event(
            events.FIX_BLOCK_LIFTED,
            environment,
            by=by,
            incident=incidents.values_list(Coalesce("merged_into", "pk"), flat=True).first(),
            rollback=block.reference,
            reason=reason,
            **get_environment_names(environment),
        )


def end_blocks_after_release(environment: Environment, live: Deployment) -> None:
    """End each block, unless what went live is still older than the code that was rolled back."""
    if not environment.stored_fix_blocks:
        return
    live = Deployment.objects.get(pk=live.pk)  # its release is set by a bulk update
    original = live_history.find_original(live) or live  # a rebuild is as old as its code
    ended = []
    for block in _read(environment):
        is_replaced = Q(pk=block.deployment_id) | Q(merged_ids__contains=[block.deployment_id])
        replaced = environment.deployments.filter(is_replaced).first()
        is_rolled_back = (
            replaced is not None
            and not has_same_code(replaced, live)
            and (live_history.is_ahead_of(replaced, live) or live_history.is_ahead_of(replaced, original))
        )
        if not is_rolled_back:
            ended.append(block)
    end_fix_blocks(environment, ended, by=SYSTEM, reason=f"{live.version} went live.")


def end_blocks_of_release(environment: Environment, deployment: Deployment, *, by: Actor) -> None:
    """End the blocks that await a fix for a release that a user has marked as known good."""
    builds = environment.deployments.filter(ReleaseIdentity.load(deployment).build_same_build_filter())
    blocks = [block for block in environment.fix_blocks if any(_is_about(block, build) for build in builds)]
    end_fix_blocks(environment, blocks, by=by, reason=f"{deployment.version} was marked as known good.")


def end_block_of_run(environment: Environment, run: Run) -> None:
    """End the block of a rollback that did not help, or made things worse."""
    blocks = [block for block in _read(environment) if block.run_id == str(run.pk)]
    end_fix_blocks(environment, blocks, by=SYSTEM, reason="The rollback did not help.")


def _needs_fix(run: Run) -> bool:
    is_drill = run.is_unattended_drill or hasattr(run.incident, "drill")
    outcome = run.outcome if run.purpose.is_backward else None  # a slow switch can finish after the verdict
    has_not_helped = outcome is not None and (outcome.is_ineffective or outcome.is_worse)
    return not (is_drill or has_not_helped or run.purpose is RunPurpose.UNDO)


def _is_about(block: FixBlock, deployment: Deployment) -> bool:
    return UUID(block.deployment_id) in (deployment.pk, *deployment.merged_ids)


def _read(environment: Environment) -> list[FixBlock]:
    environment.refresh_from_db(fields=["stored_fix_blocks"])  # another copy may have changed them in this transaction
    return environment.fix_blocks


def _store(environment: Environment, blocks: Sequence[FixBlock]) -> None:
    environment.stored_fix_blocks = [asdict(block) for block in blocks]
    environment.save(update_fields=["stored_fix_blocks"])
