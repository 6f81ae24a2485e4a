"""Docker Compose provider: a runner switches a project's services to the images of an earlier release."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from rollback_portal.adapters.compose.restores import RestoringHost
from rollback_portal.adapters.compose.service_starts import RESTART_SERVICE, START_SERVICE, ServiceStartingHost
from rollback_portal.sdk.contract import ActionCall, CommandLine, ConnectionConfig, Field, ResolvedParameters
from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction
from rollback_portal.sdk.runners import MAX_JOB_SECONDS, ComposeDeployMode, JobKind
from rollback_portal.sdk.shared.hosting.actions import DEPLOYMENT
from rollback_portal.sdk.shared.restore_points import RESTORE_RELEASE, TAKE_RESTORE_POINT
from rollback_portal.sdk.shared.runner_hosting import (
    ACTIONS,
    AFTER_SWITCH,
    DEFINITION_CHANGES,
    DELIVERY_SECONDS,
    RESTORE_CONFIGURATION,
    SWITCH_OPTIONS,
    UPGRADE_INSTRUCTION,
)

DATA_STORES = "db|*[-_]db|db[-_]*|database|*postgres*|pg|pgbouncer|mysql*|mariadb*|mongo*|redis*|valkey*|rabbitmq|minio"
UP = CommandLine(
    "docker|podman compose up [--detach|-d] [{services}]...",
    "Roll back the Docker Compose project[ ({services})]",
    unless={"services": DATA_STORES, "--no-start": "*", "--no-recreate": "*", "--scale": "*"},
    switches="--build --force-recreate --no-build --no-deps --quiet-pull --remove-orphans --wait",
    ignored_options="--file -f --env-file --pull --wait-timeout -t",
    covers=(
        "docker|podman compose build|down|pull|stop [{services}]...",
        "docker-compose build|down|pull|stop [{services}]...",
        "docker pull {image}",
        "docker tag {source} {image}",
        "git checkout|switch [--detach] {revision}",
        "git reset {revision} --hard",
    ),
    also_restarts=True,
    note="The action switches every service to the target's images, and changes neither the Compose file nor "
    "the checkout.",
)
COMMANDS = (UP, replace(UP, template="docker-compose|podman-compose up [--detach|-d] [{services}]..."))
ALWAYS_BUILD_ADVICE = "Pass “--no-build”, because “pull_policy: build” rebuilds the checkout."
HOLD_ADVICE = "Services outside the hold are still updated, as are all if the deployment overwrites or omits its file."
USUAL_CONSEQUENCES = (
    Consequence(NextAction.CLI_DEPLOY, Effect.REPLACES),
    Consequence(NextAction.SECRET_CHANGE, Effect.KEEPS),
    Consequence(NextAction.SCALE_UP, Effect.KEEPS),
)
NEXT_ACTIONS: Mapping[str, Sequence[Consequence]] = {
    ComposeDeployMode.NEW_IMAGE: USUAL_CONSEQUENCES,
    ComposeDeployMode.BUILD: USUAL_CONSEQUENCES,
    ComposeDeployMode.ALWAYS_BUILD: (
        Consequence(NextAction.CLI_DEPLOY, Effect.REPLACES),
        Consequence(NextAction.SECRET_CHANGE, Effect.RESTORES_BAD_RELEASE, ALWAYS_BUILD_ADVICE),
        Consequence(NextAction.SCALE_UP, Effect.RESTORES_BAD_RELEASE, ALWAYS_BUILD_ADVICE),
    ),
    ComposeDeployMode.HELD: (
        Consequence(NextAction.CLI_DEPLOY, Effect.HELD, HOLD_ADVICE),
        Consequence(NextAction.SECRET_CHANGE, Effect.KEEPS),
        Consequence(NextAction.SCALE_UP, Effect.KEEPS),
    ),
}
MAX_CALL_SECONDS = MAX_JOB_SECONDS + DELIVERY_SECONDS
SAFEGUARDS_VERSION = "0.12.0"  # of the runner; see `resolve_parameters`


class Compose(RestoringHost, ServiceStartingHost):
    """A Compose project on a runner's server."""

    slug = "compose"
    name = "Docker Compose"
    runner_kind = JobKind.COMPOSE
    settings = (
        Field(
            "target",
            "Project",
            help="NAME in the [compose.NAME] table of the runner's configuration.",
            placeholder="shop",
        ),
    )
    # A switch sets the same images however often it runs, and the runner rejects one while another is running.
    # Planning withdraws this for an after_switch command that may change data.
    actions = (
        *(
            replace(action, parameters=(DEPLOYMENT, *SWITCH_OPTIONS), commands=COMMANDS, safe_to_retry_manually=True)
            if action.serves_traffic
            else action
            for action in ACTIONS
        ),
        replace(
            RESTORE_RELEASE, parameters=(*RESTORE_RELEASE.parameters, *SWITCH_OPTIONS), call_seconds=MAX_CALL_SECONDS
        ),
        replace(TAKE_RESTORE_POINT, call_seconds=MAX_CALL_SECONDS),
        START_SERVICE,
        RESTART_SERVICE,
    )
    support = "https://docs.docker.com/compose/support-and-feedback/"

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """Return what a switch leaves as it is."""
        if not self.action(call.action).serves_traffic:
            return ()
        is_restore = call.action == RESTORE_RELEASE.name
        files = "Only the images are rolled back. The Compose file and environment variables keep their current values."
        if call.parameters.get(RESTORE_CONFIGURATION.name):
            files = "The Compose file is not rolled back."
        elif call.parameters.get(DEFINITION_CHANGES.name) or is_restore:
            files = "The Compose file and environment variables are not rolled back."
        data = "Other volumes and databases" if is_restore else "Volumes and databases"
        if call.parameters.get(AFTER_SWITCH.name):
            return (files, f"{data} are not rolled back, except by the after_switch command.")
        return (files, f"{data} are not rolled back.")

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Warn of the safeguards that the plan would have with a later runner."""
        resolved = super().resolve_parameters(access, call)
        safeguards = []
        if resolved.parameters.get(AFTER_SWITCH.name):
            safeguards.append("bind approvals to every file that an after_switch command names")
        if any(consequence.effect is Effect.HELD for consequence in resolved.next_actions):
            safeguards.append("keep a deployment that a hold blocks from running its migration")
        if safeguards and access.runner and access.runner.get_status().is_older_than(SAFEGUARDS_VERSION):
            message = f"The runner is too old to {', or to '.join(safeguards)}. {UPGRADE_INSTRUCTION}"
            return replace(resolved, notes=(*resolved.notes, ("warning", message)))
        return resolved

    def list_next_actions(self, preflight: Mapping[str, Any]) -> Sequence[Consequence]:
        """Return the consequences of the runner's edit. A refused rollback has none."""
        consequences = NEXT_ACTIONS.get(preflight.get("deploy_mode", ""))
        if consequences is None:
            return ()
        return (Consequence(NextAction.GIT_DEPLOY, Effect.NOT_APPLICABLE), *consequences)
