"""The timeline of blue/green, linear and canary deployments, with ECS's default steps."""

from __future__ import annotations

from dataclasses import dataclass

from rollback_portal.simulators.shared.hosted_app import HostedApp, RolloutStatus
from rollback_portal.simulators.shared.hosts import HostMode

SCALE_UP_SECONDS = 120
ROUTING_SECONDS = 60  # until the last requested weight takes effect
REVERT_SECONDS = 120
BAKE_MINUTES = 15


@dataclass(frozen=True)
class Phase:
    """A period of a deployment, with the new revision's requested and actual percentages of the traffic."""

    stage: str
    seconds: float
    requested_percent: float
    actual_percent: float


SHIFT = "PRODUCTION_TRAFFIC_SHIFT"
STEPS_BY_STRATEGY: dict[str, list[Phase]] = {
    "BLUE_GREEN": [],
    "CANARY": [Phase(SHIFT, 600, 5, 5)],
    "LINEAR": [Phase(SHIFT, 360, percent, percent) for percent in range(10, 100, 10)],
}


def get_phase(app: HostedApp) -> Phase | None:
    """Return the latest deployment's phase, or None if it has ended or is a rolling update."""
    rollout = app.rollouts[0]
    # A deployment that ECS failed to roll back stays in the phase in which it was stopped.
    has_phase = app.get_status(rollout) is RolloutStatus.IN_PROGRESS or rollout.get("fails_to_revert")
    if app.state["strategy"] == "ROLLING" or not has_phase:
        return None
    progressed_until = rollout.get("stopped", app.now)
    elapsed = progressed_until - rollout["started"]
    phases = _list_phases(app.state["strategy"])
    for phase in phases:
        if elapsed < phase.seconds:
            return phase
        elapsed -= phase.seconds
    return phases[-1]  # the last phase lasts until the deployment ends


def get_traffic(app: HostedApp) -> dict[int, float]:
    """Return the percentage of traffic that each release receives now, by release number."""
    phase = get_phase(app)
    old_release = app.serving_rollout["release"]  # of the last successful deployment
    new_release = app.rollouts[0]["release"]
    if not phase or old_release == new_release:  # no traffic is being shifted
        return app.serving
    return {old_release: 100 - phase.actual_percent, new_release: phase.actual_percent}


def _list_phases(strategy: str) -> list[Phase]:
    phases = [Phase("SCALE_UP", SCALE_UP_SECONDS, 0, 0), *STEPS_BY_STRATEGY[strategy]]
    last_step = Phase(SHIFT, ROUTING_SECONDS, 100, phases[-1].actual_percent)
    return [*phases, last_step, Phase("BAKE_TIME", 60 * BAKE_MINUTES, 100, 100)]


def _build_mode(strategy: str) -> HostMode:
    def enable(app: HostedApp) -> None:
        app.state["strategy"] = strategy
        app.state["simulation"]["rollout_seconds"] = sum(phase.seconds for phase in _list_phases(strategy))

    return HostMode(strategy.lower(), enable, delay_seconds=sum(step.seconds for step in STEPS_BY_STRATEGY[strategy]))


MODES = tuple(_build_mode(strategy) for strategy in STEPS_BY_STRATEGY)
