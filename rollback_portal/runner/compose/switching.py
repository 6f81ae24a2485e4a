"""Plans, checks and performs the switch of a Compose project to a release."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass, replace

from rollback_portal.runner.compose.after_switch import AfterSwitchCommand
from rollback_portal.runner.compose.after_switch_run import (
    AfterSwitchRun,
    require_approved_command,
)
from rollback_portal.runner.compose.definition_restore import RestoreMode
from rollback_portal.runner.compose.history import History, Release, Switch
from rollback_portal.runner.compose.job_images import JobImages
from rollback_portal.runner.compose.plan_notes import PlanNotes
from rollback_portal.runner.compose.project import Project, ProjectSettings
from rollback_portal.runner.compose.recording import (
    HISTORY_LOCK,
    SWITCH_LOCK,
    refresh_history,
)
from rollback_portal.runner.compose.replacement import Replacement
from rollback_portal.runner.compose.restore import ConfigurationRestore
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.switch_request import SwitchRequest
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.system.locks import hold_lock
from rollback_portal.runner.targets.base import JobContext, JobRejectedError


@dataclass(frozen=True)
class Switcher:
    """A target's settings for its switches."""

    title: str
    settings: ProjectSettings
    keep_releases: int
    health_timeout_seconds: float
    after_switch: AfterSwitchCommand | None

    def plan(self, request: SwitchRequest, context: JobContext, *, replaces_all: bool = False) -> Rollback:
        """Record the running release, then return the checked rollback. Raises JobRejectedError.

        The configuration is restored if the request asks for it, or if nothing else differs.
        """
        project = Project(self.settings, context)
        state, history, current_reference = refresh_history(project, self.keep_releases)
        release = history.get(request.release)
        if release is None:
            raise JobRejectedError(f"The history of “{self.title}” does not have this release. Select another target.")
        is_other_release = current_reference != release.reference
        is_configuration_only = is_other_release and _differs_only_in_configuration(history, state, release)
        restore = None
        if request.restore_configuration or is_configuration_only:
            restore = ConfigurationRestore(project, state, history, release)
        mode = RestoreMode.IF_RISKY
        if request.keep_definition:
            mode = RestoreMode.NEVER
        elif request.restore_configuration and not is_configuration_only:
            mode = RestoreMode.ALWAYS
        command = self.after_switch if request.after_switch else None
        if command and (problem := command.get_start_problem()):
            raise JobRejectedError(problem)
        rollback = Rollback(
            project,
            state,
            history,
            release,
            restore=restore,
            restore_mode=mode,
            after_switch=command,
            skip_hooks=request.skip_hooks,
            replaces_all=replaces_all,
            live_reference=current_reference,
        )
        has_same_images = rollback.expected_image_ids == state.image_ids  # for the services that exist now
        if is_other_release and has_same_images and not restore:
            raise JobRejectedError(
                f"{release.version} differs from the current release only in which services exist, and a rollback "
                "does not change the Compose file."
            )
        return rollback

    def execute(
        self, rollback: Rollback, request: SwitchRequest, cut_over: Callable[[Replacement], None] | None = None
    ) -> JobResult:
        """Perform a planned switch, and record its result. `Replacement.execute` describes `cut_over`."""
        require_reviewed(rollback, request)
        context = rollback.project.context
        command = rollback.after_switch
        after_switch = AfterSwitchRun(rollback, command, request.after_switch) if command else None
        with hold_lock(context.state_directory / SWITCH_LOCK):
            if after_switch:
                after_switch.begin()
            with hold_lock(context.state_directory / HISTORY_LOCK):
                history = History(rollback.project)
                # If services were added or removed since the target release, the resulting set of images differs from
                # its original one. Record that set as an alias, so that it is still recognised as the target.
                history.add_alias(rollback.expected_image_ids, rollback.release.reference)
                history.switch = Switch(rollback.release.reference, restores_configuration=bool(rollback.restore))
                history.save()
            wait_seconds = max(1, round(self.health_timeout_seconds))
            result = Replacement(rollback, wait_seconds).execute(
                after_switch.execute if after_switch else None, cut_over
            )
        # Record the result before the team can change it. If that fails, the next status job does it.
        with suppress(JobRejectedError):
            _state, _history, current_reference = refresh_history(rollback.project, self.keep_releases)
            if rollback.restore and result.exit_code == 0 and current_reference != rollback.release.reference:
                message = "The containers were replaced, but their configuration still differs from the target's."
                result = JobResult(JobStatus.FINISHED, message, exit_code=1, data={"changed": True})
        if self.after_switch and not after_switch:
            return replace(
                result, message=f"{result.message} The after_switch command was not in the plan, so it did not run."
            )
        return after_switch.finish(result) if after_switch else result


def run_preflight(plan: Callable[[], Rollback], context: JobContext) -> JobResult:
    """Plan the rollback without running it, and report the plan's notes or why it would be refused."""
    data: dict[str, object] = {"deploy_mode": None}
    for key in ("notes", "refusals", "risks", "mismatches", "configuration_changes", "definition_changes"):
        data[key] = []
    try:
        rollback = plan()
        plan_notes = PlanNotes(rollback)
        notes = plan_notes.list_notes()
        if rollback.after_switch:
            data["after_switch"] = asdict(rollback.after_switch.summarise())
            notes += [*rollback.after_switch.list_notes(), *JobImages.plan(rollback).list_notes()]
        data["notes"] = [[level, context.mask(text)] for level, text in notes]
    except JobRejectedError as error:
        data["refusals"] = [context.mask(str(error))]
    else:
        definitions = rollback.definitions
        data["deploy_mode"] = rollback.deploy_mode
        data["mismatches"] = [
            context.mask(risk)
            for risk in (*definitions.list_risks(), *rollback.hooks.list_risks(), *plan_notes.list_mismatches())
        ]
        tokens = definitions.list_required_tokens() | definitions.list_undo_tokens()
        data["definition_changes"] = sorted(tokens.union(rollback.hooks.tokens.values()))
        data["has_hooks"] = bool(rollback.hooks.tokens)
        if rollback.restore:
            data["risks"] = [context.mask(risk) for risk in rollback.restore.list_risks()]
            data["configuration_changes"] = sorted(rollback.restore.tokens)
    return JobResult(JobStatus.FINISHED, exit_code=0, data=data)


def require_reviewed(rollback: Rollback, request: SwitchRequest) -> None:
    """Raise JobRejectedError if the switch would do something that the request's plan did not show."""
    require_approved_command(rollback, request.after_switch)
    if rollback.restore and any(token not in request.configuration_changes for token in rollback.restore.tokens):
        raise JobRejectedError(
            "The configuration is not the one that was reviewed, so it is not restored. Plan the rollback again."
        )
    if any(token not in request.definition_changes for token in rollback.definitions.list_required_tokens()):
        raise JobRejectedError(
            f"The ports or commands differ from those of {rollback.release.version} in a way that was not "
            "reviewed. Plan the rollback again."
        )
    rollback.hooks.require_reviewed(request.definition_changes)


def _differs_only_in_configuration(history: History, state: ProjectState, release: Release) -> bool:
    """Return whether a release that is not running has the running images.

    If containers are missing, as after `docker compose down`, the release that ran last stands for them.
    """
    if state.image_ids:
        return release in history.list_matches(state.image_ids)
    last = history.list_by_last_run()[0]
    has_other_images = any(state.get_image_ids(name) - {last.image_ids.get(name)} for name in state.containers)
    return not has_other_images and release != last and release in history.list_matches(last.image_ids)
