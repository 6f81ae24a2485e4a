"""Specifications of an instance's child processes: their command lines and stop signals. Data only."""

import signal
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from signal import SIGINT, SIGKILL, SIGQUIT, SIGTERM

from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.environment import OWNER_URL_VARIABLE, ListenAddress
from rollback_portal.instance.privileges import DatabaseUser

PYTHON = sys.executable
WORKER_THREADS = 4  # concurrent rollbacks per worker
MEMORY_SAVING_DEFAULTS = {
    "MALLOC_ARENA_MAX": "2",  # glibc's default is eight heaps per core, each of which keeps freed memory
    "PYTHONNODEBUGRANGES": "1",  # tracebacks name the line but not the column, which saves 3 MB per process
}
RUNNER_FINAL_EXIT_CODES = (2, 3)  # misconfigured, revoked


@dataclass(frozen=True)
class ChildSpec:
    """How to start a process, and the signals that stop it, gentlest first."""

    name: str
    command: tuple[str, ...]
    env: Mapping[str, str]
    stop_signals: tuple[signal.Signals, ...] = (SIGTERM, SIGKILL)
    parent_death_signal: signal.Signals = SIGTERM  # sent by the kernel if the supervisor dies
    runner: DatabaseUser = field(default_factory=DatabaseUser)
    output: Path | None = None  # None: stdout goes to the log
    sockets: Path | None = None  # recreated if it has been deleted
    lame_duck_seconds: float = 0.0  # how long it keeps serving after a stop signal
    liveness_file: Path | None = None  # the child is restarted if it stops touching this file
    final_exit_codes: tuple[int, ...] = ()  # the child is not restarted after exiting with one of these


# In shutdown order. The children of a stage are signalled together, and the next stage waits for them.
SHUTDOWN_STAGES = (("worker", "web", "runner", "prepare", "setup-link"), ("simulators",), ("valkey",), ("postgres",))


def get_shutdown_stage(name: str) -> int:
    """Return the index of a child's shutdown stage (`worker-2` counts as `worker`)."""
    kind = "worker" if name.startswith("worker-") else name
    return next(index for index, names in enumerate(SHUTDOWN_STAGES) if kind in names)


def build_postgres(command: tuple[str, ...], env: Mapping[str, str], user: DatabaseUser, socket_dir: Path) -> ChildSpec:
    """Return the process spec of Postgres. SIGINT is its fast shutdown; SIGQUIT is immediate and needs recovery."""
    return ChildSpec(
        "postgres",
        command,
        env,
        stop_signals=(SIGINT, SIGQUIT, SIGKILL),
        parent_death_signal=SIGINT,
        runner=user,
        sockets=socket_dir,
    )


def build_valkey(command: tuple[str, ...], env: Mapping[str, str], user: DatabaseUser, socket_dir: Path) -> ChildSpec:
    """Specify the broker."""
    return ChildSpec("valkey", command, env, runner=user, sockets=socket_dir)


def build_simulators(data_dir: DataDir, port: int, env: Mapping[str, str]) -> ChildSpec:
    """Return the process spec of the provider simulators. They print their URLs and need no Django or database."""
    command = (
        PYTHON,
        "-m",
        "rollback_portal.simulators",
        "--port",
        str(port),
        "--data-dir",
        str(data_dir.simulators),
    )
    return ChildSpec("simulators", command, env, output=data_dir.run / "simulators.txt")


def build_runner(data_dir: DataDir) -> ChildSpec:
    """Return the process spec of the demo's runner. It gets none of the portal's settings or secrets."""
    options = ("--config", str(data_dir.runner / "runner.toml"), "--state-dir", str(data_dir.runner))
    command = (PYTHON, "-m", "rollback_portal.simulators.compose_runner", "run", *options)
    return ChildSpec("runner", command, {}, final_exit_codes=RUNNER_FINAL_EXIT_CODES)


def build_prepare(
    env: Mapping[str, str],
    *,
    demo: bool,
    single_node: bool = False,
    setup_link: bool = False,
    stdout_path: Path | None = None,
) -> ChildSpec:
    """Return the process spec of the idempotent `prepare` command: migrations, grants, playbooks and any demo data.

    `single_node` means that no other machine uses this database. The command then adopts this machine's secret keys and
    instance name, even if the database has recorded different ones.
    """
    options = []
    if demo:
        options.append("--demo")
    if single_node:
        options.append("--single-node")
    if setup_link:
        options.append("--setup-link")
    return ChildSpec("prepare", (PYTHON, "manage.py", "prepare", *options), env, output=stdout_path)


def build_setup_link(env: Mapping[str, str], *, stdout_path: Path) -> ChildSpec:
    """Specify the one-off command that prints the setup link if there is no administrator yet."""
    return ChildSpec("setup-link", (PYTHON, "manage.py", "setup-link"), env, output=stdout_path)


def build_web(listen_address: ListenAddress, env: Mapping[str, str]) -> ChildSpec:
    """Return the process spec of the web server. In-flight requests get 3 s to finish at shutdown."""
    bind_options = ("--host", listen_address.host, "--port", str(listen_address.port))
    server_options = ("--timeout-graceful-shutdown", "3", "--no-access-log")
    command = (PYTHON, "-m", "uvicorn", "rollback_portal.asgi:application", *bind_options, *server_options)
    lame_duck_seconds = float(env.get("UVICORN_TIMEOUT_LAME_DUCK") or 0)  # time to keep serving after a stop signal
    return ChildSpec("web", command, _build_server_env(env), lame_duck_seconds=lame_duck_seconds)


def build_worker(number: int, env: Mapping[str, str]) -> ChildSpec:
    """Return the process spec of a Celery worker. It also polls Postgres, so rollbacks continue without the broker."""
    name = "worker" if number == 1 else f"worker-{number}"
    pool_options = ("--pool", "threads", "--concurrency", str(WORKER_THREADS), "-Q", "rollback,default")
    node_options = (
        "--without-gossip",
        "--without-mingle",
        "--without-heartbeat",
        "-n",
        f"{name}-{env['PORTAL_INSTANCE']}@%h",
    )
    command = (PYTHON, "-m", "celery", "-A", "rollback_portal", "worker", *pool_options, *node_options)
    liveness_file = DataDir(Path(env["PORTAL_DATA_DIR"])).run / f"{name}.alive"
    worker_env = {**_build_server_env(env), "WORKER_LIVENESS_FILE": str(liveness_file)}
    return ChildSpec(name, command, worker_env, parent_death_signal=SIGKILL, liveness_file=liveness_file)


def _build_server_env(env: Mapping[str, str]) -> dict[str, str]:
    """Return the web server's or a worker's variables. Neither gets the table owner's URL, which could alter tables."""
    return MEMORY_SAVING_DEFAULTS | {name: value for name, value in env.items() if name != OWNER_URL_VARIABLE}
