"""Runs the `after_switch` command of one rollback, and reports how it ended."""

from __future__ import annotations

import json
import shlex
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from rollback_portal.runner.compose.after_switch import AfterSwitchCommand
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.job_images import JobImages
from rollback_portal.runner.compose.private_files import create_private_file, read_private_file, write_private_file
from rollback_portal.runner.compose.project import Project, has_succeeded
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.secret_values import list_secrets
from rollback_portal.runner.compose.shared_jobs import ALL_PROFILES
from rollback_portal.runner.protocol import (
    AFTER_SWITCH_MASKED_KEY,
    AFTER_SWITCH_OUTPUT_KEY,
    AFTER_SWITCH_WITHHELD_KEY,
    STANDARD_INSTALLATION,
    JobResult,
    JobStatus,
)
from rollback_portal.runner.targets.base import JobRejectedError

VERSION_VARIABLE = "ROLLBACK_TARGET_VERSION"
UNFINISHED_FILE = "unfinished-after-switch"  # names a switch's release until its command has succeeded
CHANGED_MESSAGE = "The after_switch command or a file that it names has changed since the rollback was planned."


def require_approved_command(rollback: Rollback, fingerprint: str) -> None:
    """Raise JobRejectedError if the plan has a command, and the target no longer has exactly that one."""
    command = rollback.after_switch
    if fingerprint and (command is None or command.summarise().fingerprint != fingerprint):
        is_switched = rollback.project_state.image_ids == rollback.expected_image_ids and not rollback.restore
        remedy = _describe_local_remedy(rollback.release) if is_switched else "Plan the rollback again."
        raise JobRejectedError(f"{CHANGED_MESSAGE} {remedy}")


def read_unfinished_release(state_directory: Path) -> str:
    """Return the release of the last switch with a command, unless that command has succeeded."""
    return read_private_file(state_directory / UNFINISHED_FILE)


class AfterSwitchRun:
    """Call `begin` before the first change, `execute` once the containers are replaced, and then `finish`."""

    def __init__(self, rollback: Rollback, command: AfterSwitchCommand, fingerprint: str) -> None:
        self.project = rollback.project
        self.project_state = rollback.project_state
        self.release = rollback.release
        self.command = command
        self.fingerprint = fingerprint
        self.job_images = JobImages.plan(rollback)
        self.result: JobResult | None = None
        self.masking_error = ""

    def begin(self) -> None:
        """Record that the command is due. Matching containers then do not count as a finished rollback."""
        try:
            write_private_file(self.project.context.state_directory / UNFINISHED_FILE, self.release.reference)
        except OSError as error:
            raise JobRejectedError(f"The runner cannot write to its state directory ({error.strerror}).") from None

    def execute(self) -> str:
        """Run the command. Return why it failed, or ""."""
        context = self.project.context
        try:
            secrets = self._list_secrets()
        except JobRejectedError as error:  # the output is withheld, but the rollback still needs the command
            secrets, self.masking_error = set(), context.mask(str(error))
        # Replacing the containers takes time, during which a deployment may have replaced the script.
        if self.command.summarise().fingerprint != self.fingerprint:
            self.result = JobResult(JobStatus.REJECTED, f"{CHANGED_MESSAGE} {_describe_local_remedy(self.release)}")
            return _describe_failure(self.result)
        context.log("Running the after_switch command")
        with ExitStack() as stack:
            files = [self.project.settings.directory / name for name in self.project.settings.files]
            if pins := self.job_images.pins:
                pins_file = create_private_file(context.state_directory, json.dumps({"services": pins}))
                files = [*self.project.list_files().loaded, stack.enter_context(pins_file)]
            environment = self.project.build_environment(self._build_variables(files))
            self.result = context.run_privately(self.command.argv, str(self.command.directory), environment, secrets)
        if not has_succeeded(self.result):
            return _describe_failure(self.result)
        write_private_file(context.state_directory / UNFINISHED_FILE, "")
        context.log("The after_switch command exited with code 0")
        return ""

    def finish(self, switch_result: JobResult) -> JobResult:
        """Return the job's result. The command's output is kept out of its message and log, which every viewer sees."""
        if self.result is None:
            return replace(switch_result, message=f"{switch_result.message} The after_switch command did not run.")
        output: dict[str, object] = {AFTER_SWITCH_OUTPUT_KEY: self.result.output, AFTER_SWITCH_MASKED_KEY: True}
        if self.masking_error and self.result.output:
            reason = f"The runner could not read the project's variables to mask them. {self.masking_error}"
            output = {AFTER_SWITCH_WITHHELD_KEY: reason}
        if has_succeeded(self.result):
            return replace(switch_result, data={**switch_result.data, **output})
        message = f"The containers were switched to {self.release.version}, but {_describe_failure(self.result)}"
        data = {"changed": True, **output}
        if self.result.status in (JobStatus.TIMED_OUT, JobStatus.STOPPED):
            message += " A container that it started may still be running."
            return JobResult(self.result.status, message, data=data)
        return JobResult(JobStatus.FINISHED, message, exit_code=self.result.exit_code or 1, data=data)

    def _list_secrets(self) -> set[str]:
        """Return the project's values before and after the switch, with those of jobs in inactive profiles."""
        settings = self.project.settings
        project = Project(replace(settings, variables={**settings.variables, **ALL_PROFILES}), self.project.context)
        state = replace(self.project_state, config=project.read_config())
        return list_secrets(project, state, History(self.project))

    def _build_variables(self, files: list[Path]) -> dict[str, str]:
        """Return the version, and what makes a plain `docker compose` address the same project as the runner."""
        settings = self.project.settings
        variables = {VERSION_VARIABLE: "".join(filter(str.isprintable, self.release.version))}  # may be a label
        if settings.name:
            variables["COMPOSE_PROJECT_NAME"] = settings.name
        if settings.env_file:
            variables["COMPOSE_ENV_FILES"] = ",".join(map(str, self.project.list_env_files()))
        if files:
            variables |= {"COMPOSE_FILE": ":".join(map(str, files)), "COMPOSE_PATH_SEPARATOR": ":"}
        return variables


def _describe_local_remedy(release: Release) -> str:
    """Say how to finish a switch with a changed command. The portal plans no rollback to the live release."""
    command = f"sudo python3 {STANDARD_INSTALLATION.program} rollback {shlex.quote(release.reference)}"
    return f"To finish with the new one, run “{command}” on the server, and then retry the step."


def _describe_failure(result: JobResult) -> str:
    """Return a clause that never quotes the command's output."""
    if result.status is JobStatus.FINISHED:
        return f"the after_switch command exited with code {result.exit_code}."
    verb = "run" if result.status is JobStatus.REJECTED else "finish"
    return f"the after_switch command did not {verb}. {result.message}"
