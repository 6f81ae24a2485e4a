"""What a restore needs before the databases start: the secrets of the backup, or a folder to try it in."""

import json
import os
import shutil
import tarfile
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from rollback_portal.instance import environment, keys
from rollback_portal.instance.data_dir import Places
from rollback_portal.instance.databases import given_servers
from rollback_portal.instance.terminal import Trouble, give_up

Run = Callable[[Places, list[str]], int]


def bring_secrets(places: Places, arguments: Sequence[str]) -> None:
    """Give a new data directory the secrets and anchors of the backup that is restored into it."""
    if places.keys.exists() or places.databases.exists():
        return  # an instance that has its own
    path = _file(arguments)
    try:
        with tarfile.open(path, "r:") as file:
            mode = json.loads(_read(file, "about.json"))["mode"]
            environment.keep_door(places.door, replace(environment.kept_door(places.door), mode=mode))
            keys.take_over(places.keys, _read(file, "secrets").decode())
            for name, place in (("anchors", "anchors/record.jsonl"), ("anchor-key", "anchor-key")):
                if name in file.getnames():
                    _keep(places.data / place, _read(file, name))
    except (OSError, tarfile.TarError, KeyError, ValueError) as trouble:
        raise Trouble(f"{path} is no backup that can be read ({trouble}). Nothing was restored.") from None


def try_aside(arguments: Sequence[str], run: Run) -> int:
    """Restore a backup into a folder of its own, verify its record there, and delete the folder. Returns the exit code.

    Servers of the caller's own are left alone.
    """
    for name in (*given_servers.USUAL_PORTS, "DATABASE_OWNER_URL", "SECRET_KEY", "ENCRYPTION_KEYS", "PORTAL_DATA_DIR"):
        os.environ.pop(name, None)
    folder = Path(tempfile.mkdtemp(prefix="portal-restore-"))
    folder.chmod(0o711)  # the database's user passes through
    places = Places(folder / "data")
    try:
        places.make()
        with places.held("portal"):
            return run(places, list(arguments)) or run(places, ["audit", "verify"])
    except Trouble as trouble:
        give_up("portal", trouble)
    finally:
        places.empty()
        shutil.rmtree(folder, ignore_errors=True)


def _read(file: tarfile.TarFile, name: str) -> bytes:
    found = file.extractfile(name)
    if found is None:
        raise KeyError(name)
    return found.read()


def _keep(place: Path, content: bytes) -> None:
    place.parent.mkdir(mode=0o700, exist_ok=True)
    place.touch(mode=0o600)
    place.write_bytes(content)


def _file(arguments: Sequence[str]) -> Path:
    named = next((word for word in arguments[1:] if not word.startswith("-")), "")
    if not named:
        raise Trouble("say which backup to restore: restore FILE.")
    return (Path(os.environ.get("PORTAL_CALLED_FROM", ".")) / Path(named).expanduser()).resolve()
