"""Programs that are no Python packages: conda-forge's builds, those that a lock file names, fetched when needed."""

import fcntl
import hashlib
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.privileges import Runner
from rollback_portal.instance.terminal import Trouble, step

RUNTIME, DEVELOPMENT, CLUSTER = (ROOT / f"programs{one}.lock" for one in ("", "-dev", "-cluster"))
# A process of its own: what it loads is only needed once.
INSTALL = (sys.executable, "-m", "rollback_portal.instance.conda_forge")


def databases(house: Path, who: Runner) -> Path:
    """Return the folder with `initdb`, `postgres` and `valkey-server` where `who` can run them.

    Raises Trouble when they are not here yet and cannot be fetched.
    """
    instead = " Or give servers of your own: DATABASE_URL and REDIS_URL."
    return fetched(RUNTIME, "Postgres and Valkey", who, house / "programs", instead=instead) / "bin"


def client() -> Path | None:
    """Return the folder with `psql` and `pg_dump` for a server of the caller's own, where they were fetched once."""
    place = Path(sys.prefix) / "programs" / _name(RUNTIME) / "bin"
    return place if place.exists() else None


def for_tests() -> Path:
    """Return the folder with `node`, `npm` and `prometheus`. Raises Trouble when they cannot be fetched."""
    return fetched(DEVELOPMENT, "Node and Prometheus", Runner(), ROOT / ".data-test") / "bin"


def for_a_cluster() -> Path:
    """Return the folder with Kubernetes' own servers, `etcd`, `kubectl` and `helm`. Raises Trouble as `for_tests` does.

    They are apart from the others because of their size: 170 MB to fetch, 710 MB here.
    """
    return fetched(CLUSTER, "Kubernetes", Runner(), ROOT / ".data-test") / "bin"


def fetched(lock: Path, names: str, who: Runner, otherwise: Path, *, instead: str = "") -> Path:
    """Return the folder of the programs that `lock` names, fetching them the first time.

    It is kept beside the Python packages, or in `otherwise` where `who` cannot get there: the builds know their own
    place, so they are not copied, and are reinstalled after a move. Raises Trouble when they cannot be fetched;
    `names` says what, and `instead` what else one can do.
    """
    name = _name(lock)
    beside = Path(sys.prefix)
    reached = who.reaches(beside) and (_is_installed(beside / "programs" / name) or os.access(beside, os.W_OK))
    place = (beside / "programs" if reached else otherwise) / name
    if _is_installed(place):
        return place
    place.parent.mkdir(exist_ok=True)
    place.parent.chmod(0o755)  # root hands the databases to somebody else
    with step(f"Fetching {names} from conda-forge"), tempfile.TemporaryDirectory(dir=place.parent) as draft:
        made = Path(draft) / place.name
        done = subprocess.run([*INSTALL, lock, made, place], cwd=ROOT, capture_output=True, text=True)
        if done.returncode:
            raise Trouble(
                f"{names} could not be fetched from conda-forge. Nothing was started. Start again when it can be "
                f"reached.{instead}\n{done.stderr.strip()[-600:]}"
            )
        _move_into_place(made, place)
    return place


def _is_installed(prefix: Path) -> bool:
    """Return whether `prefix` holds an installation that was made for this path.

    Postgres has the absolute paths of its `lib` and `share` directories compiled in, so it breaks when the checkout
    or data directory around it is moved or copied. Its pkg-config file records the path it was installed for.
    """
    pkg_config = prefix / "lib" / "pkgconfig" / "libpq.pc"
    if not pkg_config.exists():
        return prefix.exists()
    original_prefix = pkg_config.read_bytes().partition(b"\n")[0].removeprefix(b"prefix=")
    return os.path.exists(original_prefix) and prefix.samefile(os.fsdecode(original_prefix))


def _move_into_place(staged: Path, prefix: Path) -> None:
    """Rename `staged` to `prefix`, unless a concurrent start got there first.

    A stale installation ends up next to `staged`, in the temporary directory that the caller deletes.
    """
    directory_fd = os.open(prefix.parent, os.O_RDONLY)
    try:
        fcntl.flock(directory_fd, fcntl.LOCK_EX)
        if _is_installed(prefix):
            return
        if prefix.exists():
            prefix.rename(staged.with_name("stale"))
        staged.rename(prefix)
    finally:
        os.close(directory_fd)


def _name(lock: Path) -> str:
    return f"{lock.stem}-{hashlib.sha256(lock.read_bytes()).hexdigest()[:12]}"
