"""Restores the configuration of a Compose release, by reverting assignments in the project's env files."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from rollback_portal.runner.compose.configuration import (
    REFERENCE_PATTERN,
    ConfigurationReader,
    Difference,
    format_variable_names,
    list_configured_values,
    list_differences,
)
from rollback_portal.runner.compose.containers import COMMAND_SETTINGS, parse_process_settings
from rollback_portal.runner.compose.edits import Hold
from rollback_portal.runner.compose.env_files import edit_assignments, parse_assignments
from rollback_portal.runner.compose.files import append_document, read_file, require_writable, write_file
from rollback_portal.runner.compose.history import History, Release
from rollback_portal.runner.compose.private_files import create_private_file
from rollback_portal.runner.compose.project import Project, ProjectConfig
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError


class ConfigurationRestore:
    """The checked edits that restore a release's configuration. Creating it changes nothing.

    `services` must be restarted. `tokens` stand for each pair of values that is swapped, and bind an approval to them.
    """

    def __init__(self, project: Project, state: ProjectState, history: History, release: Release) -> None:
        """Raises JobRejectedError if the configuration cannot be restored."""
        store = history.configurations
        if release.configuration not in store.snapshots:
            raise JobRejectedError(f"The runner has not recorded the configuration of {release.version}.")
        self.project = project
        self.project_state = state
        self.version = release.version
        self.target = store.snapshots[release.configuration]
        self._literal_names = history.literal_names
        self._reader = ConfigurationReader(project, state)
        running = [
            difference
            for service, containers in state.containers.items()
            for container in containers
            for difference in list_differences(
                {service: self._reader.get_running(service, container)}, self.target.values
            )
        ]
        self.services = {difference.service for difference in running}
        if data_stores := sorted(self.services & state.data_stores):
            raise JobRejectedError(f"Restoring the configuration would restart {', '.join(data_stores)}, a data store.")
        configured = self._list_unrestored(state.config)  # includes edits that were never deployed
        self.differences = [*running, *configured]
        # A token is the same in both directions, so that an approval also covers the undo.
        self.tokens = {
            store.compute_token(item.name, sorted([repr(item.before), repr(item.after)])) for item in self.differences
        }

        self._edits = self._plan_edits(configured)
        files = self.build_files()
        require_writable(files)
        self._config = self.preview(Hold.read(project).text, {}) if files else state.config
        self._check(self._config)

    def list_notes(self) -> list[tuple[str, str]]:
        """Return plan notes, each a level and a text, on the edits."""
        return [("ok", f"Reverts {', '.join(sorted(edits))} in {path}.") for path, edits in self._edits.items()]

    def list_risks(self) -> list[str]:
        """Return what an approver must accept."""
        if not self.differences:
            return []
        groups = {
            "Changed back": [item for item in self.differences if None not in (item.before, item.after)],
            "Added back": [item for item in self.differences if item.before is None],
            "Removed": [item for item in self.differences if item.after is None],
        }
        summary = " ".join(f"{label}: {self._format_names(items)}." for label, items in groups.items() if items)
        risks = [
            f"The configuration of {self.version} is restored. {summary} If one of these is a password or key that "
            "was rotated, the old one is used again."
        ]
        changes = list_differences(
            list_configured_values(self.project_state.config), list_configured_values(self._config)
        )
        for service in sorted(self.project_state.data_stores):
            if self._config.services[service] != self.project_state.config.services[service]:
                names = self._format_names([change for change in changes if change.service == service]) or "one of them"
                risks.append(
                    f"The data store {service} also uses {names}. It is not restarted now, but the next "
                    "“docker compose up” applies the restored value to it."
                )
        return risks

    @contextmanager
    def apply(self) -> Iterator[None]:
        """Write the files and verify them with Compose. They are changed back if that or the block fails."""
        originals: dict[Path, str | None] = {}
        try:
            for path, text in self.build_files().items():
                original = read_file(path)
                write_file(path, text)
                originals[path] = original
            self._check(self.project.read_config())
            yield
        except (OSError, JobRejectedError) as error:
            for path, original in originals.items():
                write_file(path, original)
            raise JobRejectedError(f"The configuration was not restored. {error}") from None

    def _format_names(self, differences: Collection[Difference]) -> str:
        return format_variable_names(differences, self._literal_names)

    def _list_unrestored(self, config: ProjectConfig) -> list[Difference]:
        return list_differences(self._reader.get_configured(config), self.target.values)

    def _plan_edits(self, differences: Collection[Difference]) -> dict[Path, dict[str, str | None]]:
        """Return the earlier text of each assignment that causes one of the differences, or None to delete it."""
        current = {path: parse_assignments(text) for path, text in self._reader.read_files().items()}
        earlier = {path: self.target.assignments[path] for path in current if path in self.target.assignments}
        names = set()
        pending = [name for difference in differences for name in self._list_sources(difference)]
        while pending:  # an assignment can refer to other variables
            name = pending.pop()
            if name not in names and name not in self._reader.tag_variables:
                names.add(name)
                for assignments in (*current.values(), *earlier.values()):
                    pending += REFERENCE_PATTERN.findall(assignments.get(name, ""))
        edits = {
            Path(path): {
                name: earlier[path].get(name) for name in names if earlier[path].get(name) != current[path].get(name)
            }
            for path in earlier
        }
        return {path: values for path, values in edits.items() if values}

    def _list_sources(self, difference: Difference) -> list[str]:
        """Return the variables that supply a service's setting. A literal in the Compose file has none."""
        template = self._reader.templates.services.get(difference.service, {})
        settings = parse_process_settings(
            template.get("environment") or {}, template.get("command"), template.get("entrypoint")
        )
        if difference.name in settings:
            return REFERENCE_PATTERN.findall(settings[difference.name].replace("$$", ""))
        paths = " ".join(entry["path"] for entry in self._reader.templates.list_env_file_templates(difference.service))
        return [difference.name, *REFERENCE_PATTERN.findall(paths)]

    def build_files(self) -> dict[Path, str]:
        """Return the new text of each env file that changes."""
        return {path: edit_assignments(read_file(path) or "", values) for path, values in self._edits.items()}

    def preview(self, override_text: str, variables: Mapping[str, str]) -> ProjectConfig:
        """Return the result of `Project.preview_config`, with edited copies in place of the env files."""
        settings, context = self.project.settings, self.project.context
        with ExitStack() as stack:
            copies = {
                str(path): str(stack.enter_context(create_private_file(context.state_directory, text)))
                for path, text in self.build_files().items()
            }
            overrides = []
            for service in self.project_state.config.services:
                entries = self._reader.templates.list_env_files(service)
                if any(entry["path"] in copies for entry in entries):
                    entries = [{**entry, "path": copies.get(entry["path"], entry["path"])} for entry in entries]
                    overrides.append(f"{json.dumps(service)}: {{env_file: !override {json.dumps(entries)}}}")
            text = append_document(override_text, f"services: {{{', '.join(overrides)}}}\n")
            loaded, override = self.project.list_files()
            compose_files = tuple(map(str, dict.fromkeys([*loaded, override])))
            env_paths = [str(path) for path in self.project.list_env_files() if path.exists()]
            if not settings.env_file and "COMPOSE_ENV_FILES" not in settings.variables:
                env_paths.reverse()  # of the default files, the working directory's takes precedence
            env_file = ",".join(copies.get(path, path) for path in env_paths)
            edited_project = Project(replace(settings, files=compose_files, env_file=env_file), context)
            edited_project.roles, edited_project.selected_services = self.project.roles, self.project.selected_services
            edited_project.profiles = self.project.profiles
            return edited_project.preview_config(text, variables)

    def _check(self, config: ProjectConfig) -> None:
        """Raise JobRejectedError unless the edited project has the release's variables and the same images."""
        current = self.project_state.config
        if config.services.keys() != current.services.keys() or any(
            config.get_image(service) != current.get_image(service) for service in current.services
        ):
            raise JobRejectedError(f"Restoring {self._format_names(self.differences)} would also select other images.")
        self.require_restored(config, ignoring=COMMAND_SETTINGS)  # a hold may still restore those

    def require_restored(self, config: ProjectConfig, *, ignoring: Collection[str] = ()) -> None:
        """Raise JobRejectedError unless `config` has the release's configuration."""
        if unrestored := [item for item in self._list_unrestored(config) if item.name not in ignoring]:
            compose_files = " or ".join(map(str, self.project.list_files().loaded))
            env_files = " or ".join(self._reader.read_files()) or self.project.env_path
            raise JobRejectedError(
                f"The runner cannot restore {self._format_names(unrestored)} by editing {env_files}. "
                "The value is written in "
                f"{compose_files}, or came from the shell. Change it there, and run “docker compose up -d”."
            )
