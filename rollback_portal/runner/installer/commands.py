"""The `install` and `uninstall` subcommands."""

from __future__ import annotations

import argparse
import os
from pathlib import Path

from rollback_portal.distribution import PACKAGE
from rollback_portal.runner.agent.enrolment_token import TOKEN_VARIABLE, prompt_for_token, read_token
from rollback_portal.runner.agent.service import ExitCode
from rollback_portal.runner.installer import systemd
from rollback_portal.runner.installer.host import Host, InstallError, Manifest
from rollback_portal.runner.installer.install import Installer
from rollback_portal.runner.installer.planning import InstallRequest, build_plan
from rollback_portal.runner.installer.uninstall import uninstall

MANUAL_INSTALL_ADVICE = """Describe the project in runner.toml, and start “runner.pyz run” yourself.
The first start needs PORTAL_URL and RUNNER_ENROLMENT_TOKEN. Restart it after each change to the file.
In place of an option, add its key to the project's table, with your own service and database:
  --read-schema     databases = [{ engine = "postgres", service = "db", name = "shop" }]
  --read-logs       read_logs = true
  --restore-points  restore_points = { service = "db", name = "shop" }
  --allow-restart   allow_restart = true
See “Run without systemd” in docs/configure/runners.md."""
MANUAL_UNINSTALL_ADVICE = "Stop “runner.pyz run” yourself, and select “Revoke runner” in the portal."


def add_parsers(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Add both subcommands."""
    description = "Enrol, configure and start a systemd service. Run it again to add a project or to upgrade."
    parser = subparsers.add_parser("install", help=description, description=description)
    parser.set_defaults(handler=_install, state_dir=Host().state_directory, verbose=False)
    add = parser.add_argument
    add("--compose", type=_parse_path, metavar="DIR", help="add the Docker Compose project in this directory")
    add("--app-url", type=_parse_url, metavar="URL", help="the project's URL (default: from its ports or labels)")
    add(
        "--docker-host",
        default="",
        metavar="SOCKET",
        help="the socket of the project's engine, for rootless Docker or Podman, which is saved as DOCKER_HOST",
    )
    add("--config", type=_parse_path, metavar="FILE", help="add the targets in this file")
    add("--writable", type=_parse_path, action="append", default=[], metavar="DIR", help="let jobs write here too")
    add("--allow-sudo", action=argparse.BooleanOptionalAction, help="let jobs use the sudoers rules that you add")
    _add_consent_options(parser)
    add(
        "--after-switch",
        default="",
        metavar="COMMAND",
        help="a shell command to run after the containers are switched, “suggested” or “none” (default: ask if needed)",
    )
    add(
        "--after-switch-changes-data",
        action=argparse.BooleanOptionalAction,
        help="whether that command may change data, which is a risk to accept in every rollback (default: it may)",
    )
    add("--url", default="", help="the portal to enrol with; not needed once enrolled")
    add("--token-file", type=Path, metavar="FILE", help=f"the enrolment token (default: {TOKEN_VARIABLE} or stdin)")
    add("--ca-file", type=_parse_path, metavar="FILE", help="CA certificates to verify the portal with")
    add("--re-enrol", action="store_true", help="replace this server's existing enrolment")
    add("--dry-run", action="store_true", help="print the changes without making them")

    description = "Stop the service and remove what “install” created. Applications keep running."
    parser = subparsers.add_parser("uninstall", help=description, description=description)
    parser.set_defaults(handler=_uninstall, state_dir=Host().state_directory, verbose=False)
    add = parser.add_argument
    add("--discard-unreported", action="store_true", help="delete local rollbacks that the portal has not received")
    add("--dry-run", action="store_true", help="print the changes without making them")


def _add_consent_options(parser: argparse.ArgumentParser) -> None:
    schema = parser.add_mutually_exclusive_group()
    schema.add_argument(
        "--read-schema",
        nargs="*",
        metavar="SERVICE:NAME",
        help="let the portal read the structure of these databases, or of all in the project (default: ask once)",
    )
    schema.add_argument("--no-read-schema", action="store_true", help="refuse or withdraw access to the structure")
    parser.add_argument(
        "--read-logs",
        action=argparse.BooleanOptionalAction,
        help="let the portal show container logs, which can hold secrets and personal data (default: ask once)",
    )
    points = parser.add_mutually_exclusive_group()
    points.add_argument(
        "--restore-points",
        nargs="?",
        const="",
        metavar="SERVICE:NAME",
        help="allow dumps and approved restores of this Postgres database, or of the only one (default: ask once)",
    )
    points.add_argument("--no-restore-points", action="store_true", help="refuse or withdraw that consent")
    parser.add_argument(
        "--allow-restart",
        action=argparse.BooleanOptionalAction,
        help="let the portal start or restart the project's existing containers (default: ask once)",
    )


def is_installed_service(options: argparse.Namespace) -> bool:
    """Return whether root is running a command on the files of a service that `install` manages."""
    host = Host()
    uses_installed_paths = options.config == host.config and options.state_dir == host.state_directory
    return host.is_root and uses_installed_paths and host.drop_in.exists()


def check_installed_service(writable_paths: list[str]) -> ExitCode:
    """Run `check` with the service's user, environment and sandbox."""
    host = Host()
    with host.lock():
        unit = systemd.merge_unit(host, host.unit.read_text(), host.drop_in.read_text())
        paths = [*Manifest.load(host).writable_paths, *writable_paths]
        writable_options = [f"--writable={os.path.abspath(path)}" for path in paths]
        result = systemd.run_in_sandbox(host, unit, [host.executable, "check", *writable_options])
    print(result.output)
    return ExitCode.OK if result.has_succeeded else ExitCode.FAILED


def _install(options: argparse.Namespace) -> ExitCode:
    host = Host()
    host.require_root_and_systemd(MANUAL_INSTALL_ADVICE)
    request = InstallRequest(
        archive=_read_archive(),
        portal_url=options.url,
        token=_get_token(options, host),
        ca_file=options.ca_file,
        re_enrol=options.re_enrol,
        compose_directory=options.compose,
        app_url=options.app_url or "",
        docker_host=options.docker_host,
        config_source=options.config,
        writable_paths=options.writable,
        allows_sudo=options.allow_sudo,
        schema_databases=options.read_schema,
        forbids_schema=options.no_read_schema,
        allows_logs=options.read_logs,
        allows_restore_points=True
        if options.restore_points is not None
        else False
        if options.no_restore_points
        else None,
        restore_point_database=options.restore_points or "",
        allows_restart=options.allow_restart,
        after_switch=options.after_switch.strip(),
        after_switch_changes_data=options.after_switch_changes_data,
    )
    with host.lock():
        plan = build_plan(host, request)
        for note in plan.notes:
            print(note, flush=True)
        installer = Installer(host, plan)
        if options.dry_run:
            installer.print_plan()
        else:
            installer.install()
    return ExitCode.OK


def _uninstall(options: argparse.Namespace) -> ExitCode:
    host = Host()
    host.require_root_and_systemd(MANUAL_UNINSTALL_ADVICE)
    with host.lock():
        uninstall(host, is_dry_run=options.dry_run, discard_unreported=options.discard_unreported)
    return ExitCode.OK


def _get_token(options: argparse.Namespace, host: Host) -> str:
    is_first_dry_run = options.dry_run and not host.is_enrolled
    if not options.url or is_first_dry_run:
        return ""
    return read_token(options.token_file) or prompt_for_token()


def _read_archive() -> bytes:
    archive = PACKAGE.parent
    if not archive.is_file():
        raise InstallError(
            "Run “install” from runner.pyz. Copy the command from Settings → Connections → Runners → Add runner."
        )
    return archive.read_bytes()


def _parse_path(text: str) -> Path:
    return Path(os.path.abspath(os.path.expanduser(text)))


def _parse_url(text: str) -> str:
    url = text.strip()
    return url if "://" in url else f"http://{url}"
