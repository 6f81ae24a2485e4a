"""The actions that the shipped playbooks expect from every hosting provider."""

from __future__ import annotations

import shlex
from dataclasses import replace
from typing import Any

from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    Reversibility,
    Risk,
)
from rollback_portal.sdk.outcomes import rejected_outcome
from rollback_portal.sdk.shared.hosting.state import RestorePoint

DEPLOYMENT = Parameter("deployment", "Release", help="The provider's ID of the release.")
ROLLBACK = Action(
    name="rollback",
    title="Roll back to a release",
    parameters=(DEPLOYMENT,),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Roll forward to the release that was live before.",
    usual_seconds=20,
    timeout_seconds=180,
    inverse="promote",
    reversibility=Reversibility.AUTOMATIC,
    serves_traffic=True,
)
PROMOTE = replace(
    ROLLBACK,
    name="promote",
    title="Roll forward to a release",
    undo="Roll back to the release that was live before.",
    inverse="rollback",
)
DRAIN_RELEASE = Action(
    name="drain_release",
    title="Confirm that a release no longer runs",
    parameters=(replace(DEPLOYMENT, help="The release that must no longer run."),),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="No undo needed. The step changes nothing.",
    usual_seconds=2,
    timeout_seconds=30,
    manual_instructions="Check that release {deployment} no longer receives traffic.",
)
HOLD_RELEASES = Action(
    name="hold_releases",
    title="Turn auto-promotion off",
    parameters=(),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Roll forward, which turns auto-promotion on again.",
    usual_seconds=2,
    timeout_seconds=60,
    manual_instructions="Turn off automatic deployments, so that a new release does not replace the rollback.",
)


def declare_host_actions(
    *, pins: bool = False, parameters: tuple[Parameter, ...] = (), **overrides: Any
) -> tuple[Action, ...]:
    """Return a hosting provider's standard actions. `parameters` and `overrides` customise rollback and promote.

    Set `pins` if the provider stops promoting new releases automatically after a rollback, until the next promote. It
    then also gets HOLD_RELEASES, the action that turns automatic promotion off.
    """
    rollback = replace(ROLLBACK, parameters=(DEPLOYMENT, *parameters), **overrides)
    promote = replace(PROMOTE, parameters=(DEPLOYMENT, *parameters), **overrides)
    if pins:
        promote = replace(promote, undo=f"{promote.undo} This blocks new releases.")
        return (rollback, promote, DRAIN_RELEASE, HOLD_RELEASES)
    return (rollback, promote, DRAIN_RELEASE)


def build_inverse(action: Action, call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that restores the earlier traffic and settings, or None if there is nothing to undo."""
    if not action.inverse:
        return None
    restore_point = RestorePoint.load(baseline.readings)  # the traffic split and settings from before the call
    if split := restore_point.split:  # percentage of traffic by release
        # The whole split is restored, but "deployment" is a required parameter, so name the largest share.
        main_release = max(split, key=lambda reference: split[reference])
        return ActionCall(action.inverse, {"deployment": main_release, **restore_point.serialize()})
    previous_release = baseline.identity.get("live")
    if not previous_release or previous_release == call.parameters.get("deployment"):
        return None
    return ActionCall(action.inverse, {"deployment": previous_release, **restore_point.serialize()})


def format_run_instruction(*arguments: str) -> str:
    """Return a step of a manual procedure that runs a command, quoted for a POSIX shell."""
    return f"Run `{shlex.join(arguments)}`."


def confirm_drained(observation: Observation) -> Outcome:
    """Return the outcome of draining a release on a host that stops replaced releases itself. Sends nothing."""
    if observation.state is ObservedState.DESIRED:
        return Outcome(OutcomeKind.SUCCEEDED, observation.summary)
    return rejected_outcome(f"The release may still get traffic. {observation.summary} Nothing was changed.")
