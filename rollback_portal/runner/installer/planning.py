"""Decides what `install` will do. Changes nothing, so `--dry-run` uses it too."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

from rollback_portal.runner.agent.portal_client import PortalClient
from rollback_portal.runner.installer import discovery, systemd
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import SERVICE, USER, Host, InstallError, Manifest, compute_hash
from rollback_portal.runner.protocol import JobKind

CERTIFICATE_RE = re.compile(rb"-----BEGIN (?:TRUSTED )?CERTIFICATE-----[^-]+-----END (?:TRUSTED )?CERTIFICATE-----")


@dataclass(frozen=True)
class InstallRequest:
    """The options of `install`, with absolute paths. `archive` is the content of runner.pyz."""

    archive: bytes = field(repr=False)
    portal_url: str = ""
    token: str = field(default="", repr=False)
    ca_file: Path | None = None
    re_enrol: bool = False
    compose_directory: Path | None = None
    app_url: str = ""
    docker_host: str = ""
    config_source: Path | None = None
    writable_paths: Sequence[Path] = ()
    allows_sudo: bool | None = None  # None keeps the current setting
    schema_databases: Sequence[str] | None = None  # from --read-schema, where an empty list means all
    forbids_schema: bool = False
    allows_logs: bool | None = None  # None keeps the stored answer, or asks
    allows_restore_points: bool | None = None
    restore_point_database: str = ""  # SERVICE:NAME, or "" for the project's only Postgres database
    allows_restart: bool | None = None
    after_switch: str = ""  # a shell command, "suggested" or "none"
    after_switch_changes_data: bool | None = None

    def read_certificates(self) -> bytes:
        """Return only the certificates in `ca_file`, because it may hold a private key and its copy is public."""
        content = self.ca_file.read_bytes() if self.ca_file else b""
        return b"".join(certificate + b"\n" for certificate in CERTIFICATE_RE.findall(content))

    def compute_portal_hash(self) -> str:
        """Return a fingerprint of the options that only an enrolment applies."""
        return compute_hash(self.portal_url.rstrip("/").encode() + self.read_certificates())


@dataclass(frozen=True)
class InstallPlan:
    request: InstallRequest
    manifest: Manifest
    config: ConfigFile
    unit: str
    drop_in: str
    extra_writable_paths: Sequence[Path]
    allows_sudo: bool
    needs_enrolment: bool
    notes: Sequence[str]


def build_plan(host: Host, request: InstallRequest) -> InstallPlan:
    """Inspect the server and return the plan. Raises InstallError or ConfigurationError."""
    _require_trusted_config_directory(host)
    manifest = Manifest.load(host)
    needs_enrolment = _needs_enrolment(host, request, manifest)
    config = ConfigFile.read(host.config) if os.path.lexists(host.config) else ConfigFile(host.config)
    notes = _add_targets(host, request, config)
    unit = _select_unit(host, manifest)

    for path in request.writable_paths:
        _require_directory(path)
    earlier_paths = [Path(name) for name in manifest.writable_paths if os.path.isdir(name)]
    extra_writable_paths = sorted({*earlier_paths, *request.writable_paths})
    sandbox = systemd.Sandbox(
        writable_paths=_select_writable_paths(host, {*config.list_project_directories(), *extra_writable_paths}),
        has_compose_target=bool(config.parse_tables(JobKind.COMPOSE)),
        allows_sudo=_is_sudo_allowed(host, manifest) if request.allows_sudo is None else request.allows_sudo,
    )
    return InstallPlan(
        request=request,
        manifest=manifest,
        config=config,
        unit=unit,
        drop_in=systemd.build_drop_in(host, sandbox),
        extra_writable_paths=extra_writable_paths,
        allows_sudo=sandbox.allows_sudo,
        needs_enrolment=needs_enrolment,
        notes=notes,
    )


def _is_sudo_allowed(host: Host, manifest: Manifest) -> bool:
    """Return the current setting, from the last installation or else from a unit that was installed by hand."""
    if str(host.drop_in) in manifest.file_hashes or manifest.owns(host.unit):
        return manifest.allows_sudo
    unit = systemd.merge_unit(host, host.unit.read_text(), "")
    return systemd.get_setting(unit, "NoNewPrivileges") not in ("yes", "true", "on", "1")


def _require_trusted_config_directory(host: Host) -> None:
    if not host.config_directory.exists():
        return
    status = host.config_directory.stat()
    if status.st_uid != os.geteuid() or status.st_mode & 0o022:
        raise InstallError(f"{host.config_directory} must belong to root, and be writable only by root.")


def _require_directory(path: Path) -> None:
    if not path.is_dir():
        raise InstallError(f"{path} is not a directory.")


def _needs_enrolment(host: Host, request: InstallRequest, manifest: Manifest) -> bool:
    """Return whether to enrol with the portal. Raises InstallError if the options conflict with the server's state."""
    if not request.portal_url:
        if request.re_enrol or request.ca_file or not host.is_enrolled:
            raise InstallError(
                "Enrolment needs --url and a token. Copy the command from Settings → Connections → Runners."
            )
        return False
    PortalClient(request.portal_url, str(request.ca_file or ""))  # raises if the URL or the CA file is invalid
    if not host.is_enrolled:
        return True
    is_repeated_command = compute_hash(request.token.encode()) == manifest.used_token_hash
    if is_repeated_command:  # the server was already enrolled with this token
        has_other_url_or_ca = request.compute_portal_hash() != manifest.portal_hash
        if has_other_url_or_ca:
            raise InstallError(
                "This token was used with another --url or --ca-file. Nothing was changed. To keep those, leave out "
                "both options. To change them, select “Issue new token” on the runner's page."
            )
        return False
    if not request.re_enrol:
        raise InstallError(
            "A runner is already enrolled on this server. Nothing was changed. To add a project to it or upgrade it, "
            "leave out --url. To replace it, add --re-enrol, then select the new runner in its connections."
        )
    return True


def _add_targets(host: Host, request: InstallRequest, config: ConfigFile) -> list[str]:
    """Add the requested targets to the configuration, and return notes for the administrator."""
    notes = []
    if request.app_url:
        _validate_app_url(request)
    if request.docker_host and not (request.compose_directory and request.docker_host.startswith("unix:///")):
        raise InstallError("--docker-host needs --compose DIR, and must look like unix:///run/user/1000/docker.sock.")
    if request.config_source and request.config_source != host.config:
        config.merge(ConfigFile.read(request.config_source))
        notes.append(f"Targets: copied from {request.config_source}. Once they are installed, edit {host.config}.")
    if request.compose_directory:
        notes += _add_project(host, config, request.compose_directory, request.app_url, request.docker_host)
    if not config.parse_tables():
        raise InstallError("The runner has no targets. Add --compose DIR, or --config FILE for other kinds of target.")
    return notes


def _validate_app_url(request: InstallRequest) -> None:
    if not request.compose_directory:
        raise InstallError("--app-url needs --compose DIR. For other targets, set “url” in the configuration.")
    error = InstallError("--app-url must look like http://127.0.0.1:8000, without credentials.")
    try:
        parts = urlsplit(request.app_url)
        has_address = bool(parts.hostname) and parts.port != 0  # `port` raises ValueError if it is malformed
    except ValueError:
        raise error from None
    if parts.scheme not in ("http", "https") or not has_address or "@" in parts.netloc:
        raise error


def _add_project(host: Host, config: ConfigFile, directory: Path, app_url: str, docker_host: str) -> list[str]:
    """Add a Compose project to the configuration, or update its URL or engine. Return notes for the administrator."""
    _require_directory(directory)
    label = config.find_project(directory)
    if label and not docker_host:
        if app_url:
            config.set_value(label, ["url"], app_url)
        url_note = config.parse_tables()[label].get("url") or "none. Use --app-url to set it."
        return [f"Project: {directory}, already configured as [{label}]", f"Application URL: {url_note}"]

    compose_command = discovery.find_compose_command(host)
    project = discovery.discover_project(host, directory, docker_host)
    choice = discovery.UrlChoice(url=app_url, explanation=app_url) if app_url else discovery.choose_url(project)
    name = project.name or directory.name
    table = {
        "directory": str(project.directory),
        "url": choice.url,
        "project": project.name,
        "files": project.files,
        "env_file": project.env_file,
        "compose_command": compose_command,
    }
    if label:  # it may have been added on an engine that had none of its containers
        existing = config.parse_tables()[label]
        if existing.get("url") and not app_url:
            choice = discovery.UrlChoice(url=existing["url"], explanation=existing["url"])
        for key, value in table.items():
            if value and (key not in existing or (key == "url" and app_url)):
                config.set_value(label, [key], value)
    else:
        label = config.add_project(name, table)
    notes = [f"Project: {name} in {project.directory}", f"Application URL: {choice.explanation}"]
    if docker_host:
        _set_docker_host(config, label, docker_host)
        notes.append(f"Engine: {docker_host}")
    if project.may_use_private_registry:
        notes.append(
            "Private registries: to let the runner pull deleted images, run: "
            f"sudo DOCKER_CONFIG={host.docker_config.parent} docker login REGISTRY"
        )
    if not project.name:
        warning = (
            "Warning: The project has no containers on this engine, so Compose's default files and name are assumed."
        )
        notes.append(warning if docker_host else f"{warning} {discovery.DOCKER_HOST_ADVICE}")
    for path in (project.directory, project.directory / (project.env_file or ".env")):
        if path.is_symlink():
            notes.append(f"Warning: {path} is a link. Use --writable for the directory that contains its target.")
    return notes


def _set_docker_host(config: ConfigFile, label: str, docker_host: str) -> None:
    variables = config.parse_tables()[label].get("set", {})
    if not isinstance(variables, dict):
        raise InstallError(f"“set” in [{label}] of {config.path} must be a table.")
    try:
        config.set_value(label, ["set", "DOCKER_HOST"], docker_host)
    except InstallError:  # a dotted key cannot extend an inline table
        config.set_value(label, ["set"], variables | {"DOCKER_HOST": docker_host})


def _select_unit(host: Host, manifest: Manifest) -> str:
    """Return the text of the main unit file. One that the administrator wrote or edited is kept."""
    if not manifest.owns(host.drop_in):
        raise InstallError(
            f"{host.drop_in} was edited. Move your changes to “systemctl edit {SERVICE}”, then delete that file."
        )
    unit = systemd.UNIT if manifest.owns(host.unit) else host.unit.read_text()
    settings = systemd.merge_unit(host, unit, "")
    has_other_user = systemd.get_setting(settings, "User") != USER
    has_options = " --" in systemd.get_setting(settings, "ExecStart")
    if has_other_user or has_options:
        raise InstallError(
            f"{host.unit} has its own user or command-line options, so “install” cannot manage it. To upgrade it, "
            "replace runner.pyz and restart the service."
        )
    return unit


def _select_writable_paths(host: Host, paths: set[Path]) -> list[Path]:
    # The runner could replace a nested directory with a link, which systemd would follow.
    outermost_paths = sorted(path for path in paths if paths.isdisjoint(path.parents))
    for path in outermost_paths:
        real_path = Path(os.path.realpath(path))
        if any(real_path.is_relative_to(host.root / name) for name in ("tmp", "var/tmp")):
            raise InstallError(f"The service has private temporary directories and cannot see {path}. Move it to /srv.")
        for protected_path in (host.config, host.executable, host.drop_in):
            if protected_path.is_relative_to(real_path):
                raise InstallError(f"The runner must not write to {path}, because it contains {protected_path}.")
    return outermost_paths
