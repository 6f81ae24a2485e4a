"""Suggests an `after_switch` command from a project's jobs and proxies, for the installer."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from rollback_portal.runner.compose.files import read_file
from rollback_portal.runner.compose.job_volumes import JobVolumeFinder, get_last_run
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.proxies import Proxy, find_proxies
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.text import join_names

MIGRATION_PATTERN = re.compile(
    r"\b(?:migrat|alembic|flyway|liquibase|dbmate|goose|db[: ](?:upgrade|prepare|setup|push|seed))", re.IGNORECASE
)
SHELL_SYNTAX = frozenset("|&<>(){}`$#\\\"'")  # a chain that has any of these cannot be split safely


@dataclass
class Suggestion:
    """Without `reasons`, the project needs no command. `commands` are shell commands, to run in order."""

    reasons: list[str] = field(default_factory=list)
    commands: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    runs_migrations: bool = False


def suggest_after_switch(project: Project) -> Suggestion:
    """Refill the stale volumes, restart their readers, then reload the proxies. Raises JobRejectedError."""
    state = ProjectState.read(project)
    finder = JobVolumeFinder(project, state)
    suggestion = Suggestion()
    readers: set[str] = set()
    for job in finder.list_jobs():
        if volumes := list(finder.iter_volumes(job)):
            sources = join_names(volume.source for volume in volumes)
            suggestion.reasons.append(f"The job {job} fills {sources}, and a rollback does not run it.")
            _add_job(suggestion, project, state, job, finder.config.services[job])
            readers.update(service for volume in volumes for service in volume.readers if state.containers.get(service))
    if readers:
        # They start before the command, and an application such as Django reads its manifest of files only once.
        suggestion.commands.append(
            shlex.join([*project.settings.compose_command, "restart", "--no-deps", *sorted(readers)])
        )
    for proxy in {proxy.name: proxy for proxy in find_proxies(project, state, list(state.containers))}.values():
        if not proxy.service:  # the runner itself restarts one in the project
            suggestion.reasons.append(
                f"The proxy {proxy.name} is outside the project, so a rollback does not reload it."
            )
        if proxy.program.reload_command:
            suggestion.commands.append(shlex.join(_build_reload(project, proxy)))
        elif not proxy.service:
            suggestion.warnings.append(f"Add the command with which you reload {proxy.name}.")
    return suggestion if suggestion.reasons else Suggestion()


def _add_job(
    suggestion: Suggestion, project: Project, state: ProjectState, job: str, definition: Mapping[str, Any]
) -> None:
    argv = [*project.settings.compose_command, "run", "--rm", "--no-deps", job]
    command = list(definition.get("command") or ())
    last_run = get_last_run(state, job)  # it also has the image's command
    command_line = " ".join(
        [*(definition.get("entrypoint") or ()), *command, last_run.command_line if last_run else ""]
    )
    consequence = "the older release's migration tool runs on today's data."
    if asset_command := _remove_migrations(project, command):
        argv += asset_command
        suggestion.warnings.append(
            f"The suggestion leaves out the migration in the command of {job}. Check that the remaining commands and "
            f"the image's entrypoint do not migrate too. If one does, {consequence}"
        )
    elif MIGRATION_PATTERN.search(command_line):
        suggestion.runs_migrations = True
        suggestion.warnings.append(
            f"{job} also migrates the database, so this runs the older release's migration tool on today's data. "
            "To avoid that, add the command that only fills the volume after the job's name."
        )
    else:
        suggestion.warnings.append(
            f"This runs all of {job} with the older release's image. If it migrates the database, {consequence}"
        )
    suggestion.commands.append(shlex.join(argv))


def _remove_migrations(project: Project, command: list[str]) -> list[str]:
    """Return a plain `sh -c "a && b"` without the parts that migrate, or [] if that is not possible."""
    if len(command) < 2 or not re.fullmatch(r"-[a-z]*c", command[-2]):
        return []
    parts = [part.strip() for part in re.split(r"&&|;|\n", command[-1]) if part.strip()]
    other_parts = [part for part in parts if not MIGRATION_PATTERN.search(part)]
    source = " ".join(" ".join(read_file(path) or "" for path in project.list_files().loaded).split())
    # A part that is not in the files has an interpolated value, which may be a secret or change with each release.
    is_literal = all(" ".join(part.split()) in source for part in other_parts)
    is_plain = all(
        SHELL_SYNTAX.isdisjoint(part) and not part.startswith(("if ", "for ", "while ", "until ")) for part in parts
    )
    does_work = any(not part.startswith(("cd ", "set ", "echo ", "sleep ")) for part in other_parts)
    return (
        [*command[:-1], " && ".join(other_parts)]
        if is_literal and is_plain and does_work and other_parts != parts
        else []
    )


def _build_reload(project: Project, proxy: Proxy) -> list[str]:
    executable, *arguments = proxy.program.reload_command
    # A program that is started by its path may not be on the container's PATH.
    program = proxy.container.command_line.partition(" ")[0]
    command = [program if program.endswith(f"/{executable}") else executable, *arguments]
    if proxy.service:
        return [*project.settings.compose_command, "exec", "-T", proxy.service, *command]
    return ["docker", "exec", proxy.container.name, *command]
