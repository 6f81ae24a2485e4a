"""The deploy gate's block on new releases after a rollback, which lasts until someone names the fix."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class FixBlock:
    """One rollback that awaits its fix. `deployment_id`, `version` and `commit` are those of the rolled-back release.

    `reference` names the rollback in a pipeline, and is never reused: RB-7, or EXT-3FA9C1 if it had no run.
    """

    reference: str
    deployment_id: str
    version: str
    commit: str
    run_id: str | None = None
    incident_id: str | None = None
