"""The subcommands that work without the portal: releases, rollbacks, restore points and safety copies."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path

from rollback_portal.runner.agent.portal_client import PortalClient, PortalError
from rollback_portal.runner.agent.service import ExitCode
from rollback_portal.runner.compose.images import shorten_id
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.target import ComposeTarget
from rollback_portal.runner.config.loading import load_configuration
from rollback_portal.runner.local.journal import LocalJournal
from rollback_portal.runner.local.rollback import perform_rollback
from rollback_portal.runner.local.session import become_service_user
from rollback_portal.runner.local.target import ListedRelease, LocalPlan, LocalStatus, LocalTarget, list_local_targets
from rollback_portal.runner.protocol import STANDARD_INSTALLATION, LocalOutcome
from rollback_portal.runner.recovery_protocol import (
    ENABLE_RESTORE_POINTS_COMMAND,
    RESTORE_POINTS_KEY,
    DatabasePoint,
    RecoveryOperation,
)
from rollback_portal.runner.restore_points.capture import FIRST_DEPLOYMENT_KEY, OVERRIDE_VARIABLE, format_size
from rollback_portal.runner.restore_points.jobs import DEFAULT_TIMEOUT_SECONDS, delete_safety_copy, find_safety_copy
from rollback_portal.runner.restore_points.records import format_time
from rollback_portal.runner.system.locks import lock_target
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.system.state import StateError, load_identity
from rollback_portal.runner.targets.access import get_user_name
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError

HEADINGS = ("RELEASE", "DATE", "COMMIT", "IMAGE", "REFERENCE", "STATUS", "VARIABLES THAT DIFFER")
POINT_HEADINGS = ("RESTORE POINT", "DATE", "RELEASE", "SIZE", "SCHEMA", "EXPIRES", "SAFETY COPY")
SHORT_COMMIT_LENGTH, SHORT_DIGEST_LENGTH = 12, 7


def add_parsers(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Add the subcommands."""
    releases = _add_parser(
        subparsers, "releases", "List this server's releases and restore points, without the portal."
    )
    releases.set_defaults(handler=_list_releases)
    rollback = _add_parser(subparsers, "rollback", "Roll back without the portal, and report it to the audit log.")
    rollback.set_defaults(handler=_roll_back)
    rollback.add_argument("release", metavar="RELEASE", help="a version, commit, image or reference from “releases”")
    rollback.add_argument(
        "--restore-configuration", action="store_true", help="also restore the variables that the release ran with"
    )
    rollback.add_argument("--keep-definition", action="store_true", help="keep today's ports, command and health check")
    rollback.add_argument("--skip-hooks", action="store_true", help="start the services without their pre_start hooks")
    rollback.add_argument("--point", metavar="ID", help="also restore the database to this point or safety copy")
    rollback.add_argument("--reason", default="", metavar="TEXT", help="recorded in the audit log")
    rollback.add_argument("--yes", "-y", action="store_true", help="skip the confirmation prompt")
    capture = _add_parser(subparsers, "restore-point", "Dump the database before a deployment, without the portal.")
    capture.set_defaults(handler=_take_point)
    deletion = _add_parser(subparsers, "delete-safety-copy", "Permanently delete a database that a restore displaced.")
    deletion.set_defaults(handler=_delete_safety_copy)
    deletion.add_argument("copy", metavar="ID", help="the safety copy's ID or name, from “releases”")
    deletion.add_argument("--yes", "-y", action="store_true", help="skip the confirmation prompt")


def _add_parser(
    subparsers: argparse._SubParsersAction[argparse.ArgumentParser], name: str, description: str
) -> argparse.ArgumentParser:
    parser = subparsers.add_parser(name, help=description, description=description)
    parser.set_defaults(verbose=False)
    add = parser.add_argument
    add("--target", metavar="NAME", help="such as shop or compose.shop, if the runner has several")
    add("--config", type=Path, default=STANDARD_INSTALLATION.config, metavar="FILE", help="default: %(default)s")
    add("--state-dir", type=Path, default=STANDARD_INSTALLATION.state_dir, metavar="DIR", help="default: %(default)s")
    return parser


def _load_targets(options: argparse.Namespace) -> list[LocalTarget]:
    """Become the runner's user, and return the selected targets. Raises ConfigurationError if there is none."""
    become_service_user(options.state_dir, options.config)
    targets = list_local_targets(load_configuration(options.config), options.state_dir)
    if not targets:
        raise ConfigurationError(f"{options.config} has no [compose.NAME] or [script.NAME] table.")
    matches = [target for target in targets if options.target in (None, target.name, str(target))]
    if not matches:
        raise ConfigurationError(f"Unknown target “{options.target}”. Use one of: {', '.join(map(str, targets))}.")
    return matches


def _select_target(targets: list[LocalTarget]) -> LocalTarget:
    if len(targets) > 1:
        raise ConfigurationError(f"Select a target with --target: {', '.join(map(str, targets))}.")
    return targets[0]


def _take_point(options: argparse.Namespace) -> ExitCode:
    targets = [target for target in _load_targets(options) if target.definition.describe().get(RESTORE_POINTS_KEY)]
    if not targets:
        raise ConfigurationError(f"Restore points are off. To turn them on, run: {ENABLE_RESTORE_POINTS_COMMAND}")
    target = _select_target(targets)
    try:
        with lock_target(target.create_directory()):
            result = target.take_point()
    except JobRejectedError as error:
        print(f"Error: No restore point was taken. {error}", file=sys.stderr)
        print(f"To deploy without one, run the deploy script with {OVERRIDE_VARIABLE}=1.", file=sys.stderr)
        return ExitCode.FAILED
    print(result.message)
    return ExitCode.OK if result.exit_code == 0 or result.data.get(FIRST_DEPLOYMENT_KEY) else ExitCode.FAILED


def _delete_safety_copy(options: argparse.Namespace) -> ExitCode:
    target = _select_target(_load_targets(options))
    if not isinstance(definition := target.definition, ComposeTarget):
        raise ConfigurationError(f"[{target}] is not a Compose project, so it has no safety copies.")
    create_context = partial(target.create_context, JobOutput(), lambda: "", DEFAULT_TIMEOUT_SECONDS)
    try:
        copy = find_safety_copy(Project(definition.settings, create_context()), options.copy)
        print(f"{copy.safety_copy_name} has the only copy of the writes that its restore removed, and allows Undo.")
        if not options.yes:
            _require_confirmation("Delete it permanently?", "deletion")
        with lock_target(target.create_directory()):
            delete_safety_copy(Project(definition.settings, create_context()), copy.id)
    except JobRejectedError as error:
        print(f"Error: {error}", file=sys.stderr)
        return ExitCode.FAILED
    print(f"Deleted {copy.safety_copy_name}.")
    return ExitCode.OK


def _list_releases(options: argparse.Namespace) -> ExitCode:
    exit_code = ExitCode.OK
    for target in _load_targets(options):
        try:
            print(_format_status(target, target.fetch_status()))
        except JobRejectedError as error:
            print(f"Error: [{target}] {error}", file=sys.stderr)
            exit_code = ExitCode.FAILED
    return exit_code


def _roll_back(options: argparse.Namespace) -> ExitCode:
    #: SUDO_USER [cli]: Set by sudo. A runner's local rollback records it as the user.
    user = os.environ.get("SUDO_USER") or get_user_name()
    target = _select_target(_load_targets(options))
    try:
        status = target.fetch_status()
        print(_format_status(target, status), flush=True)
        release = status.resolve(options.release)
        if release == status.current and not status.problem and options.point is None:
            print(f"{release.name} is already running. Nothing was changed.")
            return ExitCode.OK
        current_name = status.current.name if status.current else "an unknown release"
        print(f"Switch [{target}] from {current_name} to {release.name}:", flush=True)
        point = status.find_point(options.point)
        plan = target.plan_switch(
            release,
            restore_configuration=options.restore_configuration,
            keep_definition=options.keep_definition,
            skip_hooks=options.skip_hooks,
            point_id=point.id if point else options.point,
        )
        if options.point is not None:
            plan = _add_restore(plan, status, point)
        _print_plan(plan, user)
        if not options.yes:
            restore = " and restore the database" if point else ""
            _require_confirmation(f"Switch to {release.name}{restore}?", "rollback")
        entry = perform_rollback(target, status, plan, _TerminalOutput(), user=user, reason=options.reason)
    except JobRejectedError as error:
        print(f"Error: {error} Nothing was changed.", file=sys.stderr)
        return ExitCode.FAILED
    print(f"The switch to {release.name} {entry.outcome.description}. {entry.message}".strip())
    if entry.outcome in (LocalOutcome.FAILED, LocalOutcome.INTERRUPTED):
        print("Run “releases” to see what is running. Then retry, or select another release.")
    _report_to_portal(options.state_dir)
    return ExitCode.OK if entry.outcome is LocalOutcome.SUCCEEDED else ExitCode.FAILED


def _add_restore(plan: LocalPlan, status: LocalStatus, point: DatabasePoint | None) -> LocalPlan:
    """Bind the plan to what the user sees. An unfinished restore continues even if its point is no longer listed."""
    changes = list(plan.changes)
    if point:
        changes += [
            f"Warning: The database is restored to {format_time(point.taken_at)}. Later writes are removed, and kept "
            "in a safety copy.",
            "Warning: Uploads, queues, caches and sent messages are not restored. Deleted accounts and revoked tokens "
            "return.",
        ]
        if point.release != plan.release.reference:
            name = status.get_release_name(point.release) or "an unknown release"
            changes.append(f"Warning: This point has the data of {name}, not of {plan.release.name}.")
    live_release = status.current.reference if status.current else ""
    previous_restore = ""
    if swap := status.last_swap:
        previous_restore = swap.select_previous_restore(
            str(plan.arguments["point"]), plan.release.reference, live_release
        )
    arguments = {
        **plan.arguments,
        "checksum": point.checksum if point else "",
        "live_release": live_release,
        "previous_restore": previous_restore,
    }
    return replace(plan, changes=changes, arguments=arguments, operation=RecoveryOperation.RESTORE)


def _print_plan(plan: LocalPlan, user: str) -> None:
    for change in plan.changes:
        print(f"  - {change}")
    print("Approvals, freezes, known bad releases and database migrations are not checked.")
    print(f"The portal's audit log will record this change as made by {user}.", flush=True)


def _require_confirmation(question: str, action: str) -> None:
    if not sys.stdin.isatty():
        raise ConfigurationError("Without a terminal, confirm with --yes. Nothing was changed.")
    print(f"{question} [y/N] ", end="", flush=True)
    answer = sys.stdin.readline().strip().lower()
    if answer not in ("y", "yes"):
        raise JobRejectedError(f"The {action} was not confirmed.")


def _report_to_portal(state_directory: Path) -> None:
    """Try once, because the service may be stopped while the portal is up."""
    try:
        identity = load_identity(state_directory)
        if identity is None:
            raise StateError("This runner is not enrolled.")
        client = PortalClient(identity.url, identity.ca_file, identity.token)
        LocalJournal(state_directory).report_pending(client)
    except (PortalError, StateError, ConfigurationError, OSError) as error:
        print(f"Not in the audit log yet. {error} The runner's service reports it once it reaches the portal.")
    else:
        print("Recorded in the portal's audit log.")


class _TerminalOutput(JobOutput):
    """Prints a job's output as it arrives."""

    def append(self, text: str) -> None:
        with suppress(OSError):  # a closed terminal must not stop a rollback halfway
            print(text, end="", flush=True)


def _format_status(target: LocalTarget, status: LocalStatus) -> str:
    lines = [f"[{target}] {status.detail}"]
    lines += [f"Warning: {warning}" for warning in (status.problem, *status.warnings) if warning]
    rows = [_list_cells(release, status) for release in status.releases]
    lines += _format_table(HEADINGS, rows) if rows else ["No releases are known."]
    if status.points:
        lines += ["", *_format_table(POINT_HEADINGS, [_list_point_cells(point, status) for point in status.points])]
    return "\n".join(lines) + "\n"


def _list_cells(release: ListedRelease, status: LocalStatus) -> list[str]:
    date = ""
    if release.created_at:
        date = f"{datetime.fromisoformat(release.created_at).astimezone():%Y-%m-%d %H:%M:%S %Z}"
    commit = release.commit[:SHORT_COMMIT_LENGTH]
    is_name_unique = sum(other.name == release.name for other in status.releases) == 1
    reference = "" if is_name_unique and release.name in (release.reference, *release.aliases) else release.reference
    image = shorten_id(release.image_digest)
    return [
        release.name,
        date,
        commit,
        image,
        reference,
        _describe_release(release, status),
        release.differing_variables,
    ]


def _list_point_cells(point: DatabasePoint, status: LocalStatus) -> list[str]:
    return [
        point.id,
        format_time(point.taken_at),
        status.get_release_name(point.release),
        format_size(point.size_bytes),
        point.schema_digest[:SHORT_DIGEST_LENGTH],
        point.expires_at and format_time(point.expires_at),
        point.safety_copy_name,
    ]


def _describe_release(release: ListedRelease, status: LocalStatus) -> str:
    if release == status.current:
        return "current, with a problem" if status.problem else "current"
    if not release.available:
        return "image deleted"
    if release.never_healthy:
        return "never healthy"
    if release.served is False:
        return "never ran"
    return "ran before" if release.served else ""


def _format_table(headings: Sequence[str], rows: list[list[str]]) -> list[str]:
    """Align the rows under their headings, without the empty columns."""
    columns = []
    for heading, *cells in zip(headings, *rows, strict=True):
        if any(cells):
            column = [heading, *cells]
            width = max(map(len, column))
            columns.append([cell.ljust(width) for cell in column])
    return ["  ".join(line).rstrip() for line in zip(*columns, strict=True)]
