"""Carries out an installation plan.

The new program and configuration are tested before they replace the installed ones, and before the token is used.
Only the runner's user writes files in the state directory or in a project.
"""

from __future__ import annotations

import difflib
import json
import os
import tempfile
import textwrap
from functools import cache
from pathlib import Path

from rollback_portal.distribution import VERSION
from rollback_portal.runner.installer import consent, systemd
from rollback_portal.runner.installer.after_switch import configure_after_switch
from rollback_portal.runner.installer.host import (
    SERVICE,
    USER,
    Host,
    InstallError,
    compute_hash,
    read_regular_file,
    replace_file,
)
from rollback_portal.runner.installer.planning import InstallPlan
from rollback_portal.runner.installer.restore_point_consent import describe_deployment, record_restore_point_consent
from rollback_portal.runner.installer.roles import confirm_roles
from rollback_portal.runner.installer.schema_consent import record_consent
from rollback_portal.runner.protocol import JobKind

CONFIG_MODE = 0o640


class Installer:
    """Every step can be repeated after a failure. Methods raise InstallError or OSError."""

    def __init__(self, host: Host, plan: InstallPlan) -> None:
        self._host = host
        self._plan = plan
        self._manifest = plan.manifest
        self._merged_unit = systemd.merge_unit(host, plan.unit, plan.drop_in)
        self._restore_point_labels: list[str] = []  # the tables that have just got this consent

    def print_plan(self) -> None:
        """Print what `install` would do. Existing lines are left out, because they may contain secrets."""
        host = self._host
        plan = self._plan
        if host.find_user() is None:
            print(f"Would create the user {USER} and {host.state_directory}.")
        if plan.config.parse_tables(JobKind.COMPOSE):
            print("Would propose a role for each service that has none, and save it once it is confirmed.")
            if plan.request.after_switch:
                print(f"Would set the command that runs after a switch: {plan.request.after_switch}")
            else:
                print("Would suggest a command to run after a switch, if a project needs one and has none.")
            if plan.request.forbids_schema:
                print("Would not let the portal read the structure of the databases.")
            elif plan.request.schema_databases is not None:
                print("Would find the databases, and let the portal read their structure.")
            else:
                print("Would ask whether the portal may read the structure of the databases, unless that is answered.")
            for action, is_allowed in (
                ("read the container logs", plan.request.allows_logs),
                ("take and restore dumps of the database", plan.request.allows_restore_points),
                ("start or restart containers", plan.request.allows_restart),
            ):
                if is_allowed is None:
                    print(f"Would ask whether the portal may {action}, unless that is answered.")
                else:
                    print(f"Would {'let' if is_allowed else 'not let'} the portal {action}.")
        print(f"Would test the access of {USER} in the service's sandbox.")
        if plan.needs_enrolment:
            print(f"Would enrol with {plan.request.portal_url}.")
        print(f"Would install version {VERSION} as {host.executable}.")
        for path, text in {host.config: plan.config.text, host.unit: plan.unit, host.drop_in: plan.drop_in}.items():
            old_lines = path.read_text(encoding="utf-8-sig").splitlines() if path.exists() else []
            diff = difflib.ndiff(old_lines, text.splitlines())
            new_lines = [line.removeprefix("+ ") for line in diff if line.startswith("+ ")]
            if new_lines:
                print(f"Would write to {path}:")
                print(textwrap.indent("\n".join(new_lines), "    "))
        if self._read_legacy_logins():
            print(f"Would copy the registry logins of {USER} to {host.docker_config}.")
        print(f"Would enable and start {SERVICE}.")
        print("Dry run: nothing was changed.")

    def install(self) -> None:
        """Install or update the runner, and wait until it has connected."""
        host = self._host
        group_id = self._create_user()
        with tempfile.TemporaryDirectory(dir=host.config_directory, prefix=".install-") as directory:
            os.chmod(directory, 0o711)  # noqa: S103 # the runner's user must reach the staged files
            executable = Path(directory) / host.executable.name
            replace_file(executable, self._plan.request.archive, 0o644)
            config = Path(directory) / host.config.name
            self._stage_config(executable, config, group_id)
            self._check_access(executable, config)
            with systemd.stop_service(host):
                if self._plan.needs_enrolment:
                    self._enrol(executable)
                self._write_files(group_id)
                self._copy_registry_logins()
        for label in self._restore_point_labels:
            print(describe_deployment(host, self._plan.config, label), flush=True)
        status = systemd.start_service(host)
        print(f"{SERVICE} is active, and starts at boot. {status}")

    def _stage_config(self, executable: Path, path: Path, group_id: int) -> None:
        """Write the configuration to `path`, with the administrator's answers to the installer's questions."""
        config = self._plan.config

        def run_check(*options: str) -> str:
            replace_file(path, config.text.encode(), CONFIG_MODE, group_id)
            arguments: list[str | Path] = [executable, "check", "--config", path, *options]
            return systemd.run_in_sandbox(self._host, self._merged_unit, arguments).output

        if config.parse_tables(JobKind.COMPOSE):
            confirm_roles(config, run_check("--propose-roles"))
        configure_after_switch(config, self._plan.request, lambda label: run_check("--suggest-after-switch", label))
        request, run_discovery = self._plan.request, cache(lambda label: run_check("--find-databases", label))
        record_consent(config, request, run_discovery)
        consent.record_answer(config, request, consent.LOGS, request.allows_logs)
        self._restore_point_labels = record_restore_point_consent(config, request, run_discovery)
        consent.record_answer(config, request, consent.RESTART, request.allows_restart)
        replace_file(path, config.text.encode(), CONFIG_MODE, group_id)

    def _create_user(self) -> int:
        """Create the service's user if necessary, and return its group ID."""
        host = self._host
        is_new_user = host.find_user() is None
        # Record what `uninstall` must remove. systemd will create the state directory.
        self._manifest.created_user |= is_new_user
        self._manifest.created_state_directory |= not host.state_directory.exists()
        self._manifest.save(host)
        if is_new_user:
            shell = host.find_program("nologin") or "/bin/false"
            # Use a home directory that jobs cannot write to, because dotfiles such as .ssh/config can run commands.
            home_options = ["--no-create-home", "--home-dir", str(host.config_directory)]
            host.run_checked("useradd", "--system", "--user-group", *home_options, "--shell", shell, USER)
            print(f"Created the user {USER}.", flush=True)
        user = host.find_user()
        if user is None:
            raise InstallError(f"The user {USER} is not visible yet. Run this command again.")
        return user.pw_gid

    def _check_access(self, executable: Path, config: Path) -> None:
        writable_options = [f"--writable={path}" for path in self._plan.extra_writable_paths]
        arguments: list[str | Path] = [executable, "check", "--config", config, *writable_options]
        result = systemd.run_in_sandbox(self._host, self._merged_unit, arguments)
        output = result.output.replace(str(config), "runner.toml")
        if not result.has_succeeded:
            raise InstallError(
                f"The access check failed:\n{textwrap.indent(output, '    ')}\n"
                "No token was used, and the service was not changed. Fix this and run the same command again."
            )
        print(output, flush=True)

    def _enrol(self, executable: Path) -> None:
        host = self._host
        request = self._plan.request
        arguments: list[str | Path] = [executable, "enrol", "--url", request.portal_url]
        if request.ca_file:
            # Named after its content, so that a failed enrolment cannot replace the current identity's certificates.
            certificates = request.read_certificates()
            ca_file = host.config_directory / f"runner-ca-{compute_hash(certificates)[:12]}.pem"
            self._write(ca_file, certificates, 0o644)
            arguments += ["--ca-file", ca_file]
        result = systemd.run_in_sandbox(host, self._merged_unit, arguments, stdin=request.token)
        if not result.has_succeeded:
            raise InstallError(
                f"Enrolment failed:\n{textwrap.indent(result.output, '    ')}\n"
                f"The service was not changed. Behind a proxy, set HTTPS_PROXY in {host.environment_file}."
            )
        self._manifest.used_token_hash = compute_hash(request.token.encode())
        self._manifest.portal_hash = request.compute_portal_hash()
        self._manifest.save(host)
        print(result.output, flush=True)

    def _write_files(self, group_id: int) -> None:
        host = self._host
        plan = self._plan
        self._manifest.writable_paths = [str(path) for path in plan.extra_writable_paths]
        self._manifest.allows_sudo = plan.allows_sudo
        self._write(host.executable, plan.request.archive, 0o755)
        self._write(host.config, plan.config.text.encode(), CONFIG_MODE, group_id)
        if self._manifest.owns(host.unit):
            self._write(host.unit, plan.unit.encode(), 0o644)
        self._write(host.drop_in, plan.drop_in.encode(), 0o644)
        print(f"Installed version {VERSION} as {host.executable}, with the configuration {host.config}.")

    def _read_legacy_logins(self) -> object:
        """Return the registry logins from the old Docker config, or None if there are none or the new config exists.

        Only `auths` is read. Any job can write to the old file, and its other keys could make Docker run a program.
        """
        if self._host.docker_config.exists():
            return None
        try:
            values = json.loads(read_regular_file(self._host.state_directory / ".docker/config.json"))
        except (OSError, ValueError, InstallError):
            return None
        return values.get("auths") if isinstance(values, dict) else None

    def _copy_registry_logins(self) -> None:
        logins = self._read_legacy_logins()
        if not logins:
            return
        path = self._host.docker_config
        self._write(path, json.dumps({"auths": logins}).encode(), 0o600)
        print(f"Copied the registry logins of {USER} to {path}. If you use a credential helper, add it there.")

    def _write(self, path: Path, content: bytes, mode: int, group_id: int = -1) -> None:
        """Write a file. Record it for `uninstall` to remove only if the administrator did not create or edit it."""
        is_new_or_unedited = self._manifest.owns(path)
        if is_new_or_unedited:
            self._manifest.file_hashes[str(path)] = compute_hash(content)
        self._manifest.create_directory(path.parent)
        replace_file(path, content, mode, group_id)
        self._manifest.save(self._host)
