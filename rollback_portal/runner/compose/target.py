"""Docker Compose hosting: reports a project's releases, and switches its services between their images."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from rollback_portal.runner.compose import access, logs
from rollback_portal.runner.compose.after_switch import AFTER_SWITCH_KEYS, AfterSwitchCommand, parse_after_switch
from rollback_portal.runner.compose.after_switch_run import (
    AfterSwitchRun,
    read_unfinished_release,
    require_approved_command,
)
from rollback_portal.runner.compose.definition_restore import RestoreMode
from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.history import MAX_RELEASES, History, Release, Switch
from rollback_portal.runner.compose.image_identity import locate_images
from rollback_portal.runner.compose.image_protection import protect_images
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.job_images import JobImages
from rollback_portal.runner.compose.job_volumes import JobVolumeRecords
from rollback_portal.runner.compose.plan_notes import PlanNotes
from rollback_portal.runner.compose.project import Project, ProjectConfig, ProjectSettings, Role
from rollback_portal.runner.compose.release_report import serialise_release
from rollback_portal.runner.compose.replacement import Replacement
from rollback_portal.runner.compose.restore import ConfigurationRestore
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.rollout import serialise_rollout
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.status_cache import CachedProject, StatusCache
from rollback_portal.runner.compose.switch_request import SwitchRequest
from rollback_portal.runner.compose.workers import list_workers
from rollback_portal.runner.config.tables import ENVIRONMENT_KEYS, Table
from rollback_portal.runner.databases.reading import read_catalogue
from rollback_portal.runner.databases.settings import REDISCOVERY_ADVICE, Database, parse_databases
from rollback_portal.runner.postgres import catalogue_query
from rollback_portal.runner.protocol import LOGS_OPERATION, READ_LOGS_KEY, Job, JobResult, JobStatus
from rollback_portal.runner.system.locks import hold_lock, is_locked
from rollback_portal.runner.targets.access import AccessKind, AccessProblem
from rollback_portal.runner.targets.base import JobContext, JobRejectedError, PreparedJob
from rollback_portal.text import join_names

KEYS = (
    *("title", "url", "directory", "project", "files", "env_file", "services", "roles", "compose_command"),
    *("keep_releases", "health_timeout_seconds", "timeout_seconds", "databases", READ_LOGS_KEY, *AFTER_SWITCH_KEYS),
)
DEFAULT_TIMEOUT_SECONDS, DEFAULT_HEALTH_TIMEOUT_SECONDS, READ_TIMEOUT_SECONDS = 300.0, 120.0, 20.0
DEFAULT_KEEP_RELEASES = 5
HISTORY_LOCK, SWITCH_LOCK = "history.lock", "switch.lock"  # files, because a local rollback is another process


@dataclass(frozen=True)
class ComposeTarget:
    """A `[compose.NAME]` table."""

    title: str
    url: str
    settings: ProjectSettings
    keep_releases: int
    health_timeout_seconds: float
    timeout_seconds: float
    secrets: tuple[str, ...]
    databases: Mapping[str, Database]
    after_switch: AfterSwitchCommand | None = None
    allows_logs: bool = False
    status_cache: StatusCache = field(default_factory=StatusCache, compare=False, repr=False)

    def describe(self) -> dict[str, object]:
        """Return the title, the URL, the directory, the time limit of a rollback and the databases."""
        return {
            "title": self.title,
            "url": self.url,
            "timeout_seconds": self.timeout_seconds,
            "directory": str(self.settings.directory),
            "databases": {database.id: {"engine": database.engine.value} for database in self.databases.values()},
            "after_switch": asdict(self.after_switch.summarise()) if self.after_switch else None,
            READ_LOGS_KEY: self.allows_logs,
        }

    def prepare(self, job: Job) -> PreparedJob:
        """Accept `status`, `logs`, `catalogue` with a database, and `preflight` and `rollback` with a release.

        `SwitchRequest` has the other arguments of those two.
        """
        if job.operation == "status" and not job.arguments:
            return PreparedJob(self._report_status, read_only=True, timeout_seconds=READ_TIMEOUT_SECONDS)
        if job.operation == LOGS_OPERATION and not job.arguments:
            if not self.allows_logs:
                raise JobRejectedError(f"“{self.title}” does not allow reading logs. {logs.CONSENT_ADVICE}")
            return PreparedJob(
                lambda context: logs.read_logs(CachedProject(self.settings, context, self.status_cache)),
                read_only=True,
                timeout_seconds=READ_TIMEOUT_SECONDS,
            )
        if job.operation == "catalogue" and set(job.arguments) == {"database"}:
            database = self.databases.get(str(job.arguments["database"]))
            if database is None:
                raise JobRejectedError(f"“{self.title}” does not allow reading this database. {REDISCOVERY_ADVICE}")
            return PreparedJob(
                lambda context: read_catalogue(Project(self.settings, context), database),
                read_only=True,
                timeout_seconds=catalogue_query.READ_TIMEOUT_SECONDS,
            )
        request = SwitchRequest.parse(job.arguments)
        if job.operation not in ("preflight", "rollback") or request is None:
            raise JobRejectedError(f"“{self.title}” does not support this operation or its arguments.")
        if job.operation == "preflight":
            return PreparedJob(
                partial(self._run_preflight, request), read_only=True, timeout_seconds=READ_TIMEOUT_SECONDS
            )
        return PreparedJob(partial(self._roll_back, request), read_only=False, timeout_seconds=self.timeout_seconds)

    def list_access_problems(self, context: JobContext) -> list[AccessProblem]:
        """Test Docker, the project's configuration and the files that a rollback would edit."""
        problems = access.list_problems(Project(self.settings, context))
        if self.after_switch and (message := self.after_switch.get_start_problem()):
            problems.append(AccessProblem(AccessKind.EXECUTABLE, message))
        return problems

    def propose_roles(self, context: JobContext) -> dict[str, object]:
        """Return the classification of each service whose role is unconfirmed. Raises JobRejectedError."""
        state = ProjectState.read(Project(self.settings, context))
        if not any(state.all_containers.values()):  # the images' ports and volumes are unknown
            return {}
        return {service: asdict(entry) for service, entry in state.classifications.items() if not entry.is_confirmed}

    def _report_status(self, context: JobContext) -> JobResult:
        """Update the history, and report the running release, the known releases and any hold.

        A hold is the block that a rollback writes to the Compose override file to pin images.
        """
        # SWITCH_LOCK is locked during a rollback. Check it before and after the reads, in case one overlaps them.
        was_rolling_back = is_locked(context.state_directory / SWITCH_LOCK)
        project = CachedProject(self.settings, context, self.status_cache)
        state = ProjectState.read(project)
        hold = Hold.read(project)
        local_images = project.list_local_images()
        is_rolling_back = was_rolling_back or is_locked(context.state_directory / SWITCH_LOCK)

        with hold_lock(context.state_directory / HISTORY_LOCK):
            history = History(project)
            state = _detect_partial_deployment(history, state, hold)
            if is_rolling_back:  # do not record the intermediate state of a rollback
                current = history.find(state.image_ids)
            else:
                current = self._record(history, state, local_images)
            current_reference = current.reference if current else ""
            pending = None  # a release that is configured but not running
            if not is_rolling_back and (current or not state.image_ids):
                pending = _find_pending_release(history, state, current_reference, local_images)
            hold_report = None
            warnings = [*project.warnings, *history.configurations.list_access_warnings()]
            if current and pending and _has_bypassed_hold(history, current, pending, hold):
                warnings.append(
                    f"{current.version} was deployed without {hold.path}, whose hold still pins {pending.version}. "
                    f"To remove the hold, run “{hold.lift_command}” on the server."
                )
            elif hold.services:  # some services are pinned
                hold_report = _report_hold(project, state, hold, history, local_images)
                if hold.restored_keys and hold_report["blocked_release"] == current_reference:
                    hold_report["blocked_release"] = ""  # the files name its images, but with another definition
                if current and not is_rolling_back:
                    hold_report["pending_release"] = pending.reference if pending else ""
            history.save(current_reference)
        project.update_cache(state.config.name)

        labels = {image_id: image.label for image_id, image in history.get_images_by_id().items()}
        detail = state.describe(labels)
        if pending:
            detail += f" The project already names {pending.version}, so “docker compose up” would start it."
        if state.image_ids and not current and not is_rolling_back:
            detail += " A change of configuration has reached only some of the containers."
        data = {
            "current": current_reference,
            "detail": context.mask(detail),
            "problem": "A rollback is in progress." if is_rolling_back else state.problem,
            "is_switching": is_rolling_back,
            "is_starting": bool(current) and not is_rolling_back and state.is_starting,
            "releases": [serialise_release(release, history, local_images) for release in history.list_releases()],
            "configurations": history.configurations.serialise_variables(history.literal_names),
            "warnings": warnings,
            "hold": hold_report,
            "unfinished_release": read_unfinished_release(context.state_directory) if self.after_switch else "",
            "rollout": serialise_rollout(state) if current and not is_rolling_back else {},
            "processes": state.serialise_processes() if current else None,
            "dependencies": state.serialise_dependencies(),
            "workers": list_workers(state, project.proxies) if current else None,
            "role_notes": state.list_role_notes(with_application=True),
        }
        return JobResult(JobStatus.FINISHED, exit_code=0, data=data)

    def _record(self, history: History, state: ProjectState, local_images: Mapping[str, str]) -> Release | None:
        """Add the running release to the history, update its health, and return it.

        While the containers are in an intermediate state, only look the release up, which may return None.
        """
        if is_locked(history.project.context.state_directory / SWITCH_LOCK):
            return history.find(state.image_ids)
        history.definitions.observe(state)
        JobVolumeRecords(history.project).observe(state)
        was_history_empty = not history.releases
        release = history.record(state) if state.image_ids else None  # else containers are missing or mixed
        if release:
            history.definitions.assign(release.reference, state)
            if state.problem:
                history.mark_unhealthy(release)
            else:
                history.mark_served(release)
            if was_history_empty:  # on first use, offer the older images on this host as rollback targets
                history.add_older_local_images(release, local_images)
        locate_images(history, state, local_images)
        protect_images(history, state.running_image_ids, self.keep_releases, local_images)
        return history.releases[release.reference] if release else None

    def _run_preflight(self, request: SwitchRequest, context: JobContext) -> JobResult:
        """Plan the rollback without running it, and report the plan's notes or why it would be refused."""
        data: dict[str, object] = {"deploy_mode": None}
        for key in ("notes", "refusals", "risks", "mismatches", "configuration_changes", "definition_changes"):
            data[key] = []
        try:
            rollback = self._plan(request, context)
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

    def _roll_back(self, request: SwitchRequest, context: JobContext) -> JobResult:
        rollback = self._plan(request, context)
        require_approved_command(rollback, request.after_switch)
        command = rollback.after_switch
        after_switch = AfterSwitchRun(rollback, command, request.after_switch) if command else None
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
            result = Replacement(rollback, wait_seconds).execute(after_switch.execute if after_switch else None)
        # Record the result before the team can change it. If that fails, the next status job does it.
        with suppress(JobRejectedError):
            _state, _history, current_reference = self._refresh_history(rollback.project)
            if rollback.restore and result.exit_code == 0 and current_reference != rollback.release.reference:
                message = "The containers were replaced, but their configuration still differs from the target's."
                result = JobResult(JobStatus.FINISHED, message, exit_code=1, data={"changed": True})
        if self.after_switch and not after_switch:
            return replace(
                result, message=f"{result.message} The after_switch command was not in the plan, so it did not run."
            )
        return after_switch.finish(result) if after_switch else result

    def _refresh_history(self, project: Project) -> tuple[ProjectState, History, str]:
        """Record the running release. Return the state, the history and that release's reference, if it has one."""
        state = ProjectState.read(project)
        with hold_lock(project.context.state_directory / HISTORY_LOCK):
            history = History(project)
            state = _detect_partial_deployment(history, state, Hold.read(project))
            current = self._record(history, state, project.list_local_images())
            current_reference = current.reference if current else ""
            history.save(current_reference)
        return state, history, current_reference

    def _plan(self, request: SwitchRequest, context: JobContext) -> Rollback:
        """Record the running release, then return the checked rollback. Raises JobRejectedError.

        The configuration is restored if the request asks for it, or if nothing else differs.
        """
        project = Project(self.settings, context)
        state, history, current_reference = self._refresh_history(project)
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
        )
        has_same_images = rollback.expected_image_ids == state.image_ids  # for the services that exist now
        if is_other_release and has_same_images and not restore:
            raise JobRejectedError(
                f"{release.version} differs from the current release only in which services exist, and a rollback "
                "does not change the Compose file."
            )
        return rollback


def _differs_only_in_configuration(history: History, state: ProjectState, release: Release) -> bool:
    """Return whether a release that is not running has the running images.

    If containers are missing, as after `docker compose down`, the release that ran last stands for them.
    """
    if state.image_ids:
        return release in history.list_matches(state.image_ids)
    last = history.list_by_last_run()[0]
    has_other_images = any(state.get_image_ids(name) - {last.image_ids.get(name)} for name in state.containers)
    return not has_other_images and release != last and release in history.list_matches(last.image_ids)


def _detect_partial_deployment(history: History, state: ProjectState, hold: Hold) -> ProjectState:
    """Return the state, with the configuration that would apply if no images were pinned (`hold`).

    Pins can hide that services normally share an image. With that configuration, the state can report a deployment
    that updated only some of them. It is not needed if nothing is pinned or a known release is running.
    """
    if not hold.services or history.find(state.image_ids):
        return state
    config_without_hold = history.project.preview_config(hold.text_without_hold, variables={})
    services_defined_only_by_hold = state.containers.keys() - config_without_hold.services.keys()
    if services_defined_only_by_hold:
        return state
    return replace(state, config_without_hold=config_without_hold)


def _find_pending_release(
    history: History, state: ProjectState, current_reference: str, local_images: Mapping[str, str]
) -> Release | None:
    """Return the release that `docker compose up` would start instead of the current one, if it is in the history."""
    configured_image_ids = _resolve_image_ids(history.project, state.config, local_images)
    configured_release = history.find(configured_image_ids)
    if configured_release and configured_release.reference != current_reference:
        return configured_release
    return None


def _has_bypassed_hold(history: History, current: Release, held: Release, hold: Hold) -> bool:
    """Return whether images from after the hold replaced every held image, as when `-f` omits the hold's file."""
    has_held_image = any(current.image_ids.get(service) == held.image_ids.get(service) for service in hold.services)
    # Omitting the file can also change variables, which makes a new release of the images that were rolled back.
    first_seen_at = min(release.created_at for release in (current, *history.list_matches(current.image_ids)))
    return bool(hold.services) and not has_held_image and first_seen_at > hold.written_at


def _report_hold(
    project: Project, state: ProjectState, hold: Hold, history: History, local_images: Mapping[str, str]
) -> dict[str, str]:
    """Describe a hold: the block in the Compose override file that pins images after a rollback.

    The blocked release is the one that would run without it. It is added to the history for a later roll-forward.
    """
    unpinned_config = project.preview_config(hold.text_without_hold, variables={})
    image_ids = _resolve_image_ids(project, unpinned_config, local_images)
    blocked_release = history.find(image_ids)
    are_all_images_local = all(image_ids.values())
    if blocked_release is None and are_all_images_local:
        names_by_id = {image_id: unpinned_config.get_image(service) for service, image_id in image_ids.items()}
        images_by_id = history.describe_images(names_by_id)
        images = {service: images_by_id[image_id] for service, image_id in image_ids.items()}
        created_at = datetime.now(UTC).isoformat()
        history.recognise(images.values())
        blocked_release = history.find(image_ids) or history.add(images, created_at, has_served=False)
    past_releases = [release for release in history.list_releases() if release.has_served is not False]
    past_images = [image for release in past_releases for image in release.images.values()]
    blocked_names = hold.list_blocked_images(unpinned_config, local_images, state.running_image_ids, past_images)
    blocked_images = ", ".join(blocked_names)
    reason = f"A hold in {hold.path} blocks new images for {', '.join(hold.services)}."
    if hold.restored_keys:
        reason += f" It also overrides the {join_names(hold.restored_keys)} in the Compose file."
    if blocked_images:
        reason += f" The project now names {blocked_images}, which is not running."
    return {
        "since": hold.written_at,
        "reason": project.context.mask(f"{reason} {hold.describe_lifting()}"),
        "blocked_images": project.context.mask(blocked_images),
        "blocked_release": blocked_release.reference if blocked_release else "",
    }


def _resolve_image_ids(project: Project, config: ProjectConfig, local_images: Mapping[str, str]) -> dict[str, str]:
    """Return the ID of the image that each service would start with, or "" if it is not on the server."""
    names = {service: ImageName.parse(config.get_image(service)) for service in project.select_services(config)}
    return {service: local_images.get(name.key, "") for service, name in names.items()}


def parse_target(name: str, table: Mapping[str, object]) -> ComposeTarget:
    """Build the target from its table. Raises ConfigurationError."""
    values = Table(f"compose.{name}", table, (*KEYS, *ENVIRONMENT_KEYS))
    keep_releases = table.get("keep_releases", DEFAULT_KEEP_RELEASES)
    if type(keep_releases) is not int or not 0 <= keep_releases <= MAX_RELEASES:
        raise values.build_error("keep_releases", f"a whole number from 0 to {MAX_RELEASES}")
    timeout_seconds = values.get_seconds("timeout_seconds", DEFAULT_TIMEOUT_SECONDS)
    default_health_seconds = min(DEFAULT_HEALTH_TIMEOUT_SECONDS, timeout_seconds / 2)
    health_seconds = values.get_seconds("health_timeout_seconds", default_health_seconds)
    if health_seconds >= timeout_seconds:
        raise values.build_error("health_timeout_seconds", "less than “timeout_seconds”")
    try:
        roles = {service: Role(role) for service, role in values.get_mapping("roles").items()}
    except ValueError:
        raise values.build_error("roles", f"a table whose values are one of: {', '.join(Role)}") from None
    environment = values.get_environment()
    settings = ProjectSettings(
        directory=Path(values.get_path("directory")),
        name=values.get_text("project", ""),
        files=values.get_list("files"),
        env_file=values.get_text("env_file", ""),
        services=values.get_list("services"),
        compose_command=values.get_argv("compose_command") if "compose_command" in table else ("docker", "compose"),
        variables=environment.variables,
        roles=roles,
    )
    return ComposeTarget(
        title=values.get_text("title", name),
        url=values.get_text("url", ""),
        settings=settings,
        keep_releases=keep_releases,
        health_timeout_seconds=health_seconds,
        timeout_seconds=timeout_seconds,
        secrets=environment.secrets,
        databases=parse_databases(values),
        after_switch=parse_after_switch(values, environment.secrets),
        allows_logs=values.get_boolean(READ_LOGS_KEY, False),
    )
