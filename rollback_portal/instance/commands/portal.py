"""bin/portal: runs management commands against an instance, whether it is running or stopped."""

import os
import runpy
import sys
import time
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NoReturn

from rollback_portal.console import replace_unencodable_output
from rollback_portal.distribution import VERSION, format_command
from rollback_portal.instance import (
    children,
    environment,
    essential_files,
    keys,
    preparation,
    processes,
    restore,
    run_mode,
)
from rollback_portal.instance.commands import management_commands
from rollback_portal.instance.commands.foreground import run_in_foreground
from rollback_portal.instance.commands.options import resolve_data_dir
from rollback_portal.instance.data_dir import ROOT, DataDir, DataDirInUseError
from rollback_portal.instance.databases import external_servers, servers
from rollback_portal.instance.databases.servers import DatabaseServers
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import (
    LauncherError,
    StopRequestedError,
    exit_with_error,
    translate_resource_errors,
)

SIMULATORS_COMMAND = (children.PYTHON, "-m", "rollback_portal.simulators")
MANAGE_COMMAND = (children.PYTHON, "manage.py")
COMMANDS_WITHOUT_PREPARE = {
    "help",
    "check",
    "prepare",
    "migrate",
    "makemigrations",
    "showmigrations",
    "sqlmigrate",
    "collectstatic",
    "restore",
}
# Commands that may create a new data directory. For any other, a missing directory is probably a typo.
BOOTSTRAP_COMMANDS = COMMANDS_WITHOUT_PREPARE | {"organisation", "setup-link"}
COMMANDS_USING_PG_TOOLS = {"dbshell", "backup", "restore", "doctor"}
# Placeholder settings for help, which needs no database, and for the fault campaign, which creates one.
PLACEHOLDER_ENV = {"SECRET_KEY": "of-no-instance", "DATABASE_URL": "postgresql://localhost/none"}
STARTUP_WAIT_SECONDS = 90.0  # for an instance that is still starting


def main(arguments: list[str]) -> int:
    """Run the command and return its exit code. Commands that use `_exec` replace this process instead."""
    replace_unencodable_output()
    if arguments == ["--version"]:
        print(f"Rollback Portal {VERSION}")
        return 0
    subcommand = arguments[0] if arguments else ""
    # The client and the runner are slow to import, and a management command needs neither.
    if not management_commands.exists(subcommand) and subcommand in _list_remote_commands():
        from rollback_portal.client import command_line

        _restore_working_directory()
        return command_line.main(arguments)
    if subcommand == "runner":
        from rollback_portal.runner import command_line as runner_command_line

        _restore_working_directory()
        return runner_command_line.main(arguments[1:])
    if subcommand == "simulators":
        _exec((*SIMULATORS_COMMAND, *arguments[1:]), dict(os.environ))

    data_path, command_args = _extract_data_dir_option(arguments)
    command_name = command_args[0] if command_args else ""
    # None of these needs this instance's database: `faults`, the fault injection test, creates its own.
    if command_name in {"examples", "faults"} or _is_help_request(command_args):
        _exec((*MANAGE_COMMAND, *command_args), {**os.environ, **PLACEHOLDER_ENV})
    if command_name == "restore" and "--dry-run" in command_args:
        restore_args = [argument for argument in command_args if argument != "--dry-run"]
        return restore.run_trial_restore(restore_args, partial(_run_on_stopped_instance, is_trial=True))
    data_dir = DataDir(resolve_data_dir(data_path))
    return _run_on_instance(data_dir, command_args)


def _list_remote_commands() -> list[str]:
    from rollback_portal.client.command_line import COMMANDS

    return list(COMMANDS)


def _run_on_instance(data_dir: DataDir, command_args: list[str]) -> int:
    """Run a management command on the instance in `data_dir`, running or stopped, and return its exit code."""
    command_name = command_args[0]
    try:
        _require_known_command(command_name)
        if command_name not in BOOTSTRAP_COMMANDS:
            _require_instance(data_dir)
        data_dir.create()
        try:
            with translate_resource_errors(data_dir.root), data_dir.locked("portal"):
                if command_name == "restore":
                    return restore.run_or_clean_up(data_dir, command_args, _run_on_stopped_instance)
                return _run_on_stopped_instance(data_dir, command_args)
        except DataDirInUseError as in_use_error:
            instance_env = _wait_for_instance_env(data_dir, in_use_error)
        return _run_on_running_instance(data_dir, command_args, instance_env)
    except LauncherError as error:
        exit_with_error("portal", error)
    except StopRequestedError:
        return 130  # the shell's exit code for Ctrl-C


def _run_on_running_instance(data_dir: DataDir, command_args: list[str], instance_env: dict[str, str]) -> int:
    """Run the management command with the instance's environment variables. Raises SystemExit if it fails.

    It runs in this process, which has already imported much of what Django needs.
    """
    called_from = os.environ.get("PORTAL_CALLED_FROM", ".")  # this caller's directory, not the instance's
    os.environ.update(instance_env, PORTAL_CALLED_FROM=called_from)
    if command_args[0] in COMMANDS_USING_PG_TOOLS:
        # Locating the Postgres binaries needs no secrets.
        os.environ.update(PATH=DatabaseServers(data_dir, secrets={}).build_search_path())
    os.chdir(ROOT)
    sys.path.insert(0, str(ROOT))
    sys.argv[1:] = command_args
    runpy.run_path("manage.py", run_name="__main__")
    return 0


def _restore_working_directory() -> None:
    """Return to the caller's directory, which the launcher left, so that relative paths in arguments resolve there."""
    os.chdir(os.environ.get("PORTAL_CALLED_FROM", "."))


def _extract_data_dir_option(arguments: list[str]) -> tuple[Path | None, list[str]]:
    """Remove --data-dir from any position and return its value and the other arguments."""
    data_path = None
    command_args = []
    remaining = iter(arguments)
    for argument in remaining:
        if argument == "--data-dir":
            data_path = Path(next(remaining, ""))
        elif argument.startswith("--data-dir="):
            data_path = Path(argument.removeprefix("--data-dir="))
        else:
            command_args.append(argument)
    return data_path, command_args


def _is_help_request(arguments: list[str]) -> bool:
    """Return True if only help is requested. Arguments after `--` belong to another program."""
    if "--" in arguments:
        arguments = arguments[: arguments.index("--")]
    if not arguments or arguments[0] == "help":
        return True
    return "--help" in arguments or "-h" in arguments


def _require_known_command(name: str) -> None:
    """Raise LauncherError for an unknown command, before any server is started."""
    if name.startswith("-") or management_commands.exists(name):
        return
    launcher_commands = [*_list_remote_commands(), "runner", "simulators"]
    suggestions = " or ".join(management_commands.suggest(name, launcher_commands))
    if suggestions:
        advice = f"Did you mean {suggestions}?"
    else:
        advice = f"Run `{format_command('portal help')}` to list the available commands."
    raise LauncherError(f"unknown command “{name}”. {advice}")


def _require_instance(data_dir: DataDir) -> None:
    """Raise LauncherError if the directory holds no instance and DATABASE_URL is not set."""
    if data_dir.is_initialised or os.environ.get("DATABASE_URL"):
        return
    raise LauncherError(
        f"no installation found in {data_dir.root}. Check --data-dir or PORTAL_DATA_DIR, or create one with: "
        f"{format_command('up')} --data-dir '{data_dir.root}'."
    )


def _wait_for_instance_env(data_dir: DataDir, in_use_error: DataDirInUseError) -> dict[str, str]:
    """Return the environment of the running instance, waiting if it is still starting."""
    deadline = time.monotonic() + STARTUP_WAIT_SECONDS
    while time.monotonic() < deadline:
        if data_dir.environment.exists():
            return environment.load(data_dir.environment)
        time.sleep(0.1)  # another process writes the file
    raise in_use_error


def _run_on_stopped_instance(data_dir: DataDir, arguments: list[str], *, is_trial: bool = False) -> int:
    """Start the database temporarily, run a management command and return its exit code.

    `is_trial` marks the temporary directory of a trial restore. There, the key check and the `prepare` that `restore`
    runs itself are enough, because the directory is deleted afterwards.
    """
    # Clean up after a previous run that was killed.
    processes.kill_orphans(data_dir.run)
    servers.delete_socket_dir(data_dir)
    data_dir.environment.unlink(missing_ok=True)

    command_name = arguments[0]
    is_option = command_name.startswith("-")  # a bare option is not a command, so it needs no schema update
    if command_name == "restore" and restore.is_new(data_dir):
        # Check first, so that a refused backup leaves no keys or anchors behind for the next attempt.
        if "--check-keys" in arguments:
            return _check_keys_for_new_instance(data_dir, arguments)
        if "--ignore-missing-keys" not in arguments and not is_trial:
            exit_code = _check_keys_for_new_instance(data_dir, [*arguments, "--verbosity=0"])
            if exit_code != 0:
                return exit_code
        restore.import_secrets(data_dir, arguments)
    if command_name != "restore":
        essential_files.require_database(data_dir)
    secrets = keys.load_or_create(data_dir.keys, databases=data_dir.databases)
    databases = DatabaseServers(data_dir, secrets)
    try:
        with Supervisor(data_dir) as supervisor:
            if not databases.embeds_database:
                external_servers.require_reachable("DATABASE_URL")
            databases.start(supervisor, broker=False)
            env = {**os.environ, **_build_env(data_dir, secrets), **databases.get_urls()}
            if command_name in COMMANDS_USING_PG_TOOLS:
                env["PATH"] = databases.build_search_path()
            # A backup takes the database as it is. `prepare` would adopt or reject the keys that it has to check.
            if command_name not in {*COMMANDS_WITHOUT_PREPARE, "backup"} and not is_option and not is_trial:
                _prepare_database(data_dir, databases, supervisor, env)
            return run_in_foreground((*MANAGE_COMMAND, *arguments), env)
    finally:
        servers.delete_socket_dir(data_dir)


def _check_keys_for_new_instance(data_dir: DataDir, restore_args: list[str]) -> int:
    """Run `restore --check-keys` with the keys that the new instance would get, and return its exit code."""
    encryption_keys = restore.select_secrets(restore_args)["ENCRYPTION_KEYS"]
    databases = DatabaseServers(data_dir, secrets={})
    search_path = databases.build_search_path()
    if databases.embedded_names:  # a new machine has no pg_restore yet
        search_path = f"{databases.ensure_binaries()}{os.pathsep}{search_path}"
    env = {**os.environ, **PLACEHOLDER_ENV, "ENCRYPTION_KEYS": encryption_keys, "PATH": search_path}
    return run_in_foreground((*MANAGE_COMMAND, "restore", "--check-keys", *restore_args[1:]), env)


def _build_env(data_dir: DataDir, secrets: dict[str, str]) -> dict[str, str]:
    """Return the environment that the stopped instance last ran with."""
    listen_address = environment.load_listen_address(data_dir.listen_address)
    if detected_mode := run_mode.detect_mode(data_dir):
        listen_address = replace(listen_address, mode=detected_mode)
    env = environment.build_instance_env(data_dir, listen_address, secrets)
    port_file = data_dir.simulators / "port"
    if listen_address.mode == "demo" and port_file.exists():
        port = port_file.read_text().strip("\0\n")
        env["PORTAL_SIMULATORS_URL"] = f"http://127.0.0.1:{port}"
    return env


def _prepare_database(
    data_dir: DataDir, databases: DatabaseServers, supervisor: Supervisor, env: dict[str, str]
) -> None:
    """Run the `prepare` command to update the schema, unless its code and settings are unchanged since it last ran."""
    fingerprint = databases.compute_fingerprint(env)  # None for an external database
    if fingerprint and preparation.is_up_to_date(data_dir.prepared, fingerprint):
        return
    supervisor.run_once(children.build_prepare(env, demo=False, single_node=databases.embeds_database))
    # Demo data needs the simulators and was skipped, so a demo must run `prepare` again at its next start.
    if fingerprint and env["PORTAL_MODE"] != "demo":
        preparation.save_fingerprint(data_dir.prepared, fingerprint)


def _exec(command: tuple[str, ...], env: dict[str, str]) -> NoReturn:
    os.chdir(ROOT)
    os.execve(command[0], command, env)  # noqa: S606


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
