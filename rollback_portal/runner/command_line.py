"""`rollback-portal runner enrol | run | check`."""

from __future__ import annotations

import argparse
import json
import logging
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, replace
from http import HTTPStatus
from pathlib import Path

from rollback_portal.console import replace_unencodable_output
from rollback_portal.distribution import VERSION
from rollback_portal.runner.agent.enrolment_token import TOKEN_VARIABLE, prompt_for_token, read_token
from rollback_portal.runner.agent.portal_client import PortalClient, PortalError
from rollback_portal.runner.agent.service import ExitCode, RunnerService, describe_runner
from rollback_portal.runner.compose.after_switch_suggestion import suggest_after_switch
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.target import ComposeTarget
from rollback_portal.runner.config.loading import Configuration, load_configuration
from rollback_portal.runner.databases.discovery import DISCOVERY_TIMEOUT_SECONDS, discover_databases
from rollback_portal.runner.databases.reading import read_catalogue
from rollback_portal.runner.installer import commands as installer_commands
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.local import commands
from rollback_portal.runner.protocol import STANDARD_INSTALLATION, JobKind
from rollback_portal.runner.system.masking import MIN_SECRET_LENGTH, Masker
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.system.service_user import limit_file_access
from rollback_portal.runner.system.state import Identity, StateError, load_identity, lock_state_directory, save_identity
from rollback_portal.runner.targets import access
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError
from rollback_portal.runner.targets.job_context import RunningJob

logger = logging.getLogger(__name__)

DEFAULT_CONFIG_PATH = Path(STANDARD_INSTALLATION.config)
DEFAULT_STATE_DIRECTORY = Path(STANDARD_INSTALLATION.state_dir)
EXIT_INTERRUPTED = 130


def main(arguments: list[str]) -> int:
    """Run a subcommand and return its exit code."""
    replace_unencodable_output()
    options = _build_parser().parse_args(arguments)
    options.state_dir = options.state_dir.absolute()  # jobs run in other directories
    logging.basicConfig(stream=sys.stdout, level=logging.DEBUG if options.verbose else logging.INFO)
    logging.getLogger().handlers[0].setFormatter(_LogFormatter())
    try:
        return int(options.handler(options))
    except (ConfigurationError, StateError) as error:
        return _fail(str(error), ExitCode.INVALID_SETUP)
    except InstallError as error:
        return _fail(str(error), ExitCode.FAILED)
    except PortalError as error:
        if error.status == HTTPStatus.UNAUTHORIZED:
            message = (
                "The enrolment token is unknown, used or expired. Create a new one in Settings → Connections → Runners."
            )
            return _fail(message, ExitCode.UNAUTHORISED)
        return _fail(f"Could not enrol. {error}", ExitCode.FAILED)
    except OSError as error:
        return _fail(f"Could not use {error.filename or options.state_dir} ({error.strerror}).", ExitCode.FAILED)
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED


class _LogFormatter(logging.Formatter):
    """Prefixes warnings and errors with their level. journald and container runtimes add the time."""

    def format(self, record: logging.LogRecord) -> str:
        prefix = f"{record.levelname.capitalize()}: " if record.levelno >= logging.WARNING else ""
        return prefix + super().format(record)


def _build_parser() -> argparse.ArgumentParser:
    program = Path(sys.argv[0]).name
    parser = argparse.ArgumentParser(
        prog=program if program.endswith(".pyz") else "rollback-portal runner",
        description="Run allowlisted jobs for Rollback Portal, using only outbound HTTPS requests.",
    )
    parser.add_argument("--version", action="version", version=f"Rollback Portal runner {VERSION}")
    subparsers = parser.add_subparsers(required=True, metavar="COMMAND")
    installer_commands.add_parsers(subparsers)
    for name, handler, description in (
        ("enrol", _enrol, "Register this machine with a portal, using a single-use token."),
        ("run", _run, "Poll the portal and run its jobs. Enrols first if necessary, given a URL and a token."),
        ("check", _check, "Validate the configuration file, and test the access that a rollback needs."),
    ):
        subparser = subparsers.add_parser(name, help=description, description=description)
        subparser.set_defaults(handler=handler)
        add = subparser.add_argument
        add("--config", type=Path, default=DEFAULT_CONFIG_PATH, metavar="FILE", help="default: %(default)s")
        add("--state-dir", type=Path, default=DEFAULT_STATE_DIRECTORY, metavar="DIR", help="default: %(default)s")
        add("--verbose", action="store_true", help="also log read-only jobs")
        if name == "check":
            add("--config-only", action="store_true", help="do not test access, as on another machine")
            add("--writable", action="append", default=[], metavar="DIR", help="also test write access here")
            add("--propose-roles", action="store_true", help=argparse.SUPPRESS)  # for “install”
            add("--suggest-after-switch", metavar="TABLE", help=argparse.SUPPRESS)  # for “install”
            add("--find-databases", metavar="TABLE", help=argparse.SUPPRESS)  # for “install”
        else:
            add("--url", default=os.environ.get("PORTAL_URL"), help="the portal to enrol with (default: PORTAL_URL)")
            add("--token-file", type=Path, metavar="FILE", help=f"the enrolment token (default: {TOKEN_VARIABLE})")
            add("--ca-file", type=os.path.abspath, metavar="FILE", help="CA certificates to verify the portal with")
    commands.add_parsers(subparsers)
    return parser


def _enrol(options: argparse.Namespace) -> ExitCode:
    if not options.url:
        raise ConfigurationError("Give the portal's URL with --url or PORTAL_URL.")
    client = PortalClient(options.url, options.ca_file or "")
    with lock_state_directory(options.state_dir):
        token = read_token(options.token_file) or prompt_for_token()
        _create_identity(client, token, options)
    return ExitCode.OK


def _run(options: argparse.Namespace) -> ExitCode:
    """Run the runner service until it stops, enrolling first if the state directory has no identity."""
    configuration = _load_configuration(options.config)
    with lock_state_directory(options.state_dir):
        identity = load_identity(options.state_dir)
        if identity is None:
            token = read_token(options.token_file) if options.url else ""
            if not token:
                raise StateError(
                    f"No runner is enrolled in {options.state_dir}. Run “enrol” first, or set PORTAL_URL and "
                    f"{TOKEN_VARIABLE}."
                )
            client = PortalClient(options.url, options.ca_file or "")
            identity = _create_identity(client, token, options)
        elif options.url and options.url.rstrip("/") != identity.url:
            logger.warning("Using %s, the URL that this runner enrolled with. Enrol again to change it.", identity.url)
        if options.ca_file:
            identity = replace(identity, ca_file=options.ca_file)
        return RunnerService(configuration, identity, options.state_dir, options.config).run()


def _check(options: argparse.Namespace) -> ExitCode:
    if not options.config_only and installer_commands.is_installed_service(options):
        return installer_commands.check_installed_service(options.writable)
    configuration = _load_configuration(options.config)
    if options.propose_roles:
        print(json.dumps(_propose_roles(configuration)))
        return ExitCode.OK
    if options.suggest_after_switch:
        _print_suggestion(configuration, options.suggest_after_switch)
        return ExitCode.OK
    if options.find_databases:
        _print_databases(configuration, options.find_databases)
        return ExitCode.OK
    print(f"{options.config} is valid.")
    for (kind, name), target in configuration.targets.items():
        title = target.describe().get("title", "")
        print(f"  [{kind}.{name}] {title}".rstrip())
    if options.config_only:
        return ExitCode.OK
    problems = _list_access_problems(configuration, options.state_dir)
    for directory in options.writable:
        problems += _check_writable(configuration, directory)
    for problem in problems:
        print(f"Error: {problem}", file=sys.stderr)
    if problems:
        return ExitCode.FAILED
    print(f"The user {access.get_user_name()} has the access that these targets need.")
    _check_databases(configuration)
    if options.state_dir.exists() and options.state_dir.stat().st_uid != os.geteuid():
        logger.warning("%s belongs to another user. Repeat this check as the runner's user.", options.state_dir)
    return ExitCode.OK


def _check_writable(configuration: Configuration, directory: str) -> list[str]:
    """Return a problem if no job can write to the directory. Warn if Compose jobs can, but scripts cannot."""
    message = f"The user {access.get_user_name()} cannot write to {directory}"
    if not os.access(directory, os.W_OK | os.X_OK):
        return [f"{message}. Grant it access, for example through a group."]
    has_scripts = any(kind in (JobKind.SCRIPT, JobKind.COMMAND) for kind, _ in configuration.targets)
    # Test again without the Linux capabilities that bypass file permissions, which only Compose jobs get.
    with limit_file_access(JobKind.SCRIPT):
        if has_scripts and not os.access(directory, os.W_OK | os.X_OK):
            logger.warning("%s in scripts and commands, only in Compose jobs.", message)
    return []


def _list_access_problems(configuration: Configuration, state_directory: Path) -> list[str]:
    """Return a message for each access problem of the state directory and the targets."""
    messages = [problem.message for problem in access.list_state_problems(state_directory)]
    for (kind, name), target in configuration.targets.items():
        with _open_check_context(configuration, kind) as context:
            for problem in access.list_target_problems(target, context):
                messages.append(f"[{kind}.{name}] {problem.message}")
    return messages


def _propose_roles(configuration: Configuration) -> dict[str, dict[str, object]]:
    """Return the unconfirmed services' classifications, by table. A project that cannot be read is left out."""
    proposals: dict[str, dict[str, object]] = {}
    for (kind, name), target in configuration.targets.items():
        if isinstance(target, ComposeTarget):
            with _open_check_context(configuration, kind) as context, suppress(JobRejectedError):
                proposals[f"{kind}.{name}"] = target.propose_roles(context)
    return proposals


def _print_suggestion(configuration: Configuration, label: str) -> None:
    for (kind, name), target in configuration.targets.items():
        if isinstance(target, ComposeTarget) and label == f"{kind}.{name}":
            with _open_check_context(configuration, kind, DISCOVERY_TIMEOUT_SECONDS) as context:
                try:
                    print(json.dumps(asdict(suggest_after_switch(Project(target.settings, context)))))
                except JobRejectedError as error:
                    print(context.mask(str(error)))


def _print_databases(configuration: Configuration, label: str) -> None:
    for (kind, name), target in configuration.targets.items():
        if isinstance(target, ComposeTarget) and label == f"{kind}.{name}":
            with _open_check_context(configuration, kind, DISCOVERY_TIMEOUT_SECONDS) as context:
                print(json.dumps(asdict(discover_databases(Project(target.settings, context)))))


def _check_databases(configuration: Configuration) -> None:
    """Read each allowed database. A failure is only a warning, because rollbacks work without the schema."""
    for (kind, name), target in configuration.targets.items():
        if not isinstance(target, ComposeTarget):
            continue
        for database in target.databases.values():
            with _open_check_context(configuration, kind) as context:
                try:
                    problem = read_catalogue(Project(target.settings, context), database).message
                except JobRejectedError as error:
                    problem = str(error)
            if problem:
                logger.warning("[%s.%s] has no schema warnings for %s. %s", kind, name, database.id, problem)
            else:
                print(f"The runner can read the structure of {database.id}.")


@contextmanager
def _open_check_context(
    configuration: Configuration, kind: JobKind, timeout_seconds: float = access.CHECK_TIMEOUT_SECONDS
) -> Iterator[RunningJob]:
    # Use a temporary state directory, so that a check as root leaves no file that the runner cannot use.
    with tempfile.TemporaryDirectory() as directory, limit_file_access(kind):
        yield RunningJob(
            state_directory=Path(directory),
            masker=Masker(configuration.list_secrets()),
            output=JobOutput(),
            get_stop_reason=lambda: "",
            started_at=time.monotonic(),
            timeout_seconds=timeout_seconds,
        )


def _load_configuration(path: Path) -> Configuration:
    configuration = load_configuration(path)
    if not configuration.targets:
        logger.warning("%s declares no targets, so every job is rejected.", path)
    for (kind, name), target in configuration.targets.items():
        if any(0 < len(secret) < MIN_SECRET_LENGTH for secret in target.secrets):
            logger.warning("[%s.%s] has a secret that is too short to be masked in output.", kind, name)
    return configuration


def _create_identity(client: PortalClient, token: str, options: argparse.Namespace) -> Identity:
    """Exchange the token for an identity and store it. Never retried, because the token works only once."""
    response = client.post("enrol", {**describe_runner(), "token": token})
    for key in ("id", "name", "token", "signing_key"):
        value = response.get(key)
        if not isinstance(value, str) or not value:
            raise PortalError("The response is not a runner's identity. Check the URL.")
    identity = Identity(
        client.url,
        options.ca_file or "",
        str(response["id"]),
        str(response["name"]),
        str(response["token"]),
        str(response["signing_key"]),
    )
    save_identity(options.state_dir, identity)
    logger.info("Enrolled with %s as “%s”.", identity.url, identity.name)
    return identity


def _fail(message: str, exit_code: ExitCode) -> int:
    print(f"Error: {message}", file=sys.stderr)
    return exit_code.value
