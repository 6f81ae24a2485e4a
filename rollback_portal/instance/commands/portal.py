"""bin/portal: the management command line against one instance, running or stopped."""

import os
import sys
import time
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

from rollback_portal.client import command_line
from rollback_portal.distribution import VERSION, called
from rollback_portal.instance import children, environment, kind, preparation, processes, restoring
from rollback_portal.instance import keys as secret_keys
from rollback_portal.instance.commands import management_commands
from rollback_portal.instance.commands.foreground import foreground
from rollback_portal.instance.commands.options import data_directory
from rollback_portal.instance.data_dir import MARK, ROOT, InUse, Places
from rollback_portal.instance.databases import given_servers, servers
from rollback_portal.instance.databases.servers import Servers
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import Stopped, Trouble, give_up, telling_shortages

SIMULATORS = (children.PYTHON, "-m", "apps.providers.simulation")
MANAGE = (children.PYTHON, "manage.py")
UNPREPARED = {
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
# What may be the first command in a new data directory. Every other one would only find a mistyped one empty.
BEGINNING = UNPREPARED | {"organisation", "setup-link"}
ASKS_POSTGRES_ITSELF = {"dbshell", "backup", "restore"}  # by its own programs
# Help needs no database, and the fault campaign makes its own; settings are read without any instance.
OF_NO_INSTANCE = {"SECRET_KEY": "of-no-instance", "DATABASE_URL": "postgresql://localhost/none"}
OPEN_WITHIN = 90.0  # seconds that an instance which is just starting is waited for


def main(arguments: list[str]) -> int:
    """Run the command; returns its exit code."""
    if arguments == ["--version"]:
        print(f"Rollback Portal {VERSION}")
        return 0
    if arguments and arguments[0] in command_line.COMMANDS:
        return command_line.main(arguments)
    if arguments[:1] == ["simulators"]:
        _become((*SIMULATORS, *arguments[1:]), dict(os.environ))
    data, rest = _split(arguments)
    if rest[:1] == ["faults"] or _asks_for_help(rest):
        _become((*MANAGE, *rest), {**os.environ, **OF_NO_INSTANCE})
    if rest[0] == "restore" and "--aside" in rest:
        return restoring.try_aside([word for word in rest if word != "--aside"], _with_stopped_instance)
    places = Places(data_directory(data))
    try:
        _demand_command(rest[0])
        if rest[0] not in BEGINNING:
            _demand_instance(places)
        places.make()
        try:
            with telling_shortages(places.data), places.held("portal"):
                return _with_stopped_instance(places, rest)
        except InUse as in_use:
            called_from = os.environ.get("PORTAL_CALLED_FROM", ".")  # ours, not where the instance was started
            env = {**os.environ, **_of_running_instance(places, in_use), "PORTAL_CALLED_FROM": called_from}
            if rest[0] in ASKS_POSTGRES_ITSELF:
                env["PATH"] = Servers(places, {}).path_of_programs()
            _become((*MANAGE, *rest), env)
    except Trouble as trouble:
        give_up("portal", trouble)
    except Stopped:
        return 130


def _split(arguments: list[str]) -> tuple[Path | None, list[str]]:
    """Take --data-dir out of the arguments, wherever it stands."""
    data, rest, words = None, [], iter(arguments)
    for word in words:
        if word == "--data-dir":
            data = Path(next(words, ""))
        elif word.startswith("--data-dir="):
            data = Path(word.partition("=")[2])
        else:
            rest.append(word)
    return data, rest


def _asks_for_help(arguments: list[str]) -> bool:
    """Return whether nothing but an explanation is wanted; what follows `--` is meant for another program."""
    own = arguments[: arguments.index("--")] if "--" in arguments else arguments
    return not own or own[0] == "help" or bool({"--help", "-h"} & set(own))


def _demand_command(name: str) -> None:
    """Raise Trouble for a word that is no command, before anything is started for it."""
    if name.startswith("-") or management_commands.is_there(name):
        return
    meant = " or ".join(management_commands.alike(name, [*command_line.COMMANDS, "simulators"]))
    advice = f"Did you mean {meant}?" if meant else f"`{called('portal help')}` lists what there is."
    raise Trouble(f"there is no command “{name}”. {advice}")


def _demand_instance(places: Places) -> None:
    """Raise Trouble where nothing was ever started, unless the caller's own database is meant."""
    if (places.data / MARK).exists() or os.environ.get("DATABASE_URL"):
        return
    raise Trouble(
        f"there is no instance in {places.data}, and none was made. Correct --data-dir (or PORTAL_DATA_DIR), or start "
        f"one there first: {called('up')} --data-dir '{places.data}'."
    )


def _of_running_instance(places: Places, in_use: InUse) -> dict[str, str]:
    """Return the environment of the instance that holds the directory, waiting while it is still starting."""
    give_up_at = time.monotonic() + OPEN_WITHIN
    while time.monotonic() < give_up_at:
        if places.environment.exists():
            return environment.kept(places.environment)
        time.sleep(0.1)  # another command writes the file
    raise in_use


def _with_stopped_instance(places: Places, arguments: list[str]) -> int:
    processes.end_orphans(places.run)
    servers.remove_sockets(places)
    places.environment.unlink(missing_ok=True)
    if arguments[0] == "restore":
        restoring.bring_secrets(places, arguments)
    secrets = secret_keys.keys(places.keys, databases=places.databases)
    databases = Servers(places, secrets)
    try:
        with Supervisor(places) as supervisor:
            if not databases.own_database:
                given_servers.check("DATABASE_URL")
            databases.start(supervisor, broker=False)
            env = {**os.environ, **_surroundings(places, secrets), **databases.addresses()}
            if arguments[0] in ASKS_POSTGRES_ITSELF:
                env["PATH"] = databases.path_of_programs()
            if arguments[0] not in UNPREPARED and not arguments[0].startswith("-"):
                _prepare(places, databases, supervisor, env)
            return foreground((*MANAGE, *arguments), env)
    finally:
        servers.remove_sockets(places)


def _surroundings(places: Places, secrets: dict[str, str]) -> dict[str, str]:
    door = environment.kept_door(places.door)
    door = replace(door, mode=kind.kind_of(places) or door.mode)
    found = environment.surroundings(places, door, secrets)
    port = places.simulators / "port"
    if door.mode == "demo" and port.exists():
        found["PORTAL_SIMULATORS_URL"] = f"http://127.0.0.1:{port.read_text().strip()}"
    return found


def _prepare(places: Places, databases: Servers, supervisor: Supervisor, env: dict[str, str]) -> None:
    """Bring the tables up to date. A demo's world needs its simulators, so it is left to the next start."""
    wanted = databases.fingerprint(env)
    if wanted and preparation.is_done(places.prepared, wanted):
        return
    supervisor.run_once(children.prepare(env, demo=False, alone=databases.own_database))
    if wanted and env["PORTAL_MODE"] != "demo":
        preparation.remember(places.prepared, wanted)


def _become(command: tuple[str, ...], env: dict[str, str]) -> NoReturn:
    os.chdir(ROOT)
    os.execve(command[0], command, env)  # noqa: S606


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
