"""The startup and shutdown sequence shared by bin/demo and bin/up."""

import os
import time
from dataclasses import replace
from pathlib import Path

from rollback_portal.distribution import format_command
from rollback_portal.instance import (
    children,
    demo_progress,
    environment,
    essential_files,
    keys,
    ports,
    preparation,
    processes,
    readiness,
    run_mode,
)
from rollback_portal.instance.commands.options import Options
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases import external_servers, servers
from rollback_portal.instance.databases.servers import DatabaseServers
from rollback_portal.instance.demo_progress import DemoProgress
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import (
    LauncherError,
    StopRequestedError,
    exit_with_error,
    print_message,
    timed_step,
    translate_resource_errors,
)
from rollback_portal.runner.system.state import StateError, load_identity, save_identity

READY_TIMEOUT_SECONDS = 90.0  # for the web server and a worker
SIMULATORS_TIMEOUT_SECONDS = 30.0
# Variables that the caller may set for the product. They are saved for bin/portal, which runs in another shell.
PRODUCT_VARIABLES = {
    *("DATABASE_URL", environment.OWNER_URL_VARIABLE, "REDIS_URL", "SECRET_KEY", "ENCRYPTION_KEYS", "ALLOWED_HOSTS"),
    *("BASE_URL", "OUTBOUND_ALLOW", "DEFAULT_FROM_EMAIL", "BEHIND_PROXY", "SSL_REDIRECT", "LOG_LEVEL", "DEBUG"),
    *("HSTS_SCOPE", "LOG_FORMAT", "METRICS_TOKEN", "RETENTION_DAYS", "KEEP_DAYS", "STATUS_PAGE_URL"),
    *("SQL_SCRIPTS", "COMMANDS_FILE", "ADVISORIES_URL", "SESSION_MINUTES", "SESSION_IDLE_MINUTES"),
    *("HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "PUBLIC_REGISTRY_CHECKS", "PGAPPNAME"),
    *("CLOUD_IDENTITY_ORGANISATIONS", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"),
    *("AZURE_FEDERATED_TOKEN_FILE", "GOOGLE_FEDERATED_TOKEN_FILE"),
}
PRODUCT_VARIABLE_PREFIXES = ("PORTAL_", "ENGINE_", "EMAIL_", "ANCHOR_", "OIDC_", "KUBERNETES_SERVICE_", "UVICORN_")


def run(options: Options) -> None:
    """Run an instance until it receives a stop signal. Exits with status 1 and a message if it cannot start."""
    data_dir = DataDir(options.data_path)
    try:
        data_dir.create()
        with translate_resource_errors(data_dir.root), data_dir.locked(options.mode):
            run_mode.require_mode(data_dir, options.mode)
            _clean_up_previous_run(data_dir, options)
            essential_files.require_database(data_dir)
            essential_files.require_demo_files(data_dir)
            essential_files.warn_of_lost_anchors(data_dir)
            ports.require_free(options.host, options.port)
            for name in external_servers.list_configured():
                external_servers.require_reachable(name)
            _run_until_stopped(data_dir, options)
    except LauncherError as error:
        exit_with_error(options.mode, error)


def _clean_up_previous_run(data_dir: DataDir, options: Options) -> None:
    orphan_names = processes.kill_orphans(data_dir.run)
    if orphan_names:
        print_message(f"Stopped orphaned processes from a previous run: {', '.join(orphan_names)}.")
    servers.delete_socket_dir(data_dir)
    data_dir.environment.unlink(missing_ok=True)
    demo_progress.clear(data_dir.root)
    if not options.fresh:
        return
    if os.environ.get("DATABASE_URL"):
        raise LauncherError(
            "--fresh only works with the embedded database, but DATABASE_URL is set. Nothing was deleted."
        )
    data_dir.delete_contents()
    data_dir.create()


def _run_until_stopped(data_dir: DataDir, options: Options) -> None:
    print_message(f"Rollback Portal ({options.mode}), data in {data_dir.root}")
    stop_requested_at: float | None = None
    try:
        with Supervisor(data_dir) as supervisor:
            try:
                Startup(data_dir, options, supervisor).run()
                supervisor.supervise()
            except StopRequestedError:
                pass
            finally:
                stop_requested_at = time.monotonic()
                print_message("\nStopping …")
    finally:
        data_dir.environment.unlink(missing_ok=True)
        servers.delete_socket_dir(data_dir)
    shutdown_seconds = time.monotonic() - stop_requested_at
    print_message(f"Stopped in {shutdown_seconds:.1f}s. Data is stored in {data_dir.location_description}.")


class Startup:
    """The steps of starting one instance."""

    def __init__(self, data_dir: DataDir, options: Options, supervisor: Supervisor) -> None:
        self._data_dir = data_dir
        self._options = options
        self._supervisor = supervisor
        self._started_at = time.monotonic()
        self._listen_address = ListenAddress(options.host, options.port, options.mode)
        self._is_demo = options.mode == "demo"
        secrets = keys.load_or_create(data_dir.keys, databases=data_dir.databases)
        self._servers = DatabaseServers(data_dir, secrets)
        self._env = {**os.environ, **environment.build_instance_env(data_dir, self._listen_address, secrets)}

    def run(self) -> None:
        """Start everything in dependency order, then print how to sign in."""
        for name in external_servers.list_configured():
            print_message(f"  Using the external server in {name}")
        if self._is_demo:
            self._start_simulators()
        self._env |= self._servers.get_urls()
        # An existing demo opens only after all its simulator URLs have been updated.
        if self._is_demo and self._servers.embeds_database and not (self._data_dir.databases / "postgres").exists():
            self._start_new_demo()
            return
        if self._is_demo:
            self._start_databases()
            self._wait_for_simulators()  # their addresses are part of the application's settings
            self._preload(children.build_web(self._listen_address, self._env))
        else:
            self._preload(children.build_web(self._listen_address, self._env))
            self._start_databases()
        # On two cores, an earlier worker would slow down the creation of the database, for which everything waits.
        self._preload(children.build_worker(1, self._env))
        setup_url = self._prepare_database()
        self._open_portal()
        self._print_sign_in_help("Ready", setup_url)
        self._print_running_message()

    def _start_new_demo(self) -> None:
        """Open the demo as soon as its first organisation is complete, then wait for the others.

        Everything waits for `prepare`, so the other processes load one at a time, on the second core.
        """
        demo_progress.save(self._data_dir.root, DemoProgress())
        # The simulators' ports are not known yet. A new database has no other URLs that `prepare` could request.
        prepare_env = self._env | {"OUTBOUND_ALLOW": "127.0.0.1/32"}
        self._supervisor.start(children.build_prepare(prepare_env, demo=True, single_node=True), held=True)
        self._start_databases()
        self._wait_for_simulators()
        self._supervisor.release_held()
        with timed_step("Preparing the database"):
            self._preload(children.build_web(self._listen_address, self._env))
            fingerprint = self._servers.compute_fingerprint(self._env)
            self._supervisor.wait_for_exit("prepare", or_until=lambda: self._load_progress().position > 0)
        with timed_step("Creating the first organisation and its history"):
            self._preload(children.build_worker(1, self._env))
            self._supervisor.wait_for_exit("prepare", or_until=lambda: self._load_progress().is_playable)
        self._open_portal()
        self._print_sign_in_help("Open")
        with timed_step("Creating the other organisations"):
            self._supervisor.wait_for_exit("prepare")
        if fingerprint:
            preparation.save_fingerprint(self._data_dir.prepared, fingerprint)
        demo_progress.clear(self._data_dir.root)
        self._print_url("Ready")
        self._print_running_message()

    def _load_progress(self) -> DemoProgress:
        return demo_progress.load(self._data_dir.root) or DemoProgress()

    def _open_portal(self) -> None:
        # Save the configuration for management commands that run in another shell.
        environment.save_listen_address(self._data_dir.listen_address, self._listen_address)
        environment.save(self._data_dir.environment, _select_product_env(self._env))
        self._start_application()
        if self._is_demo:
            self._start_runner()

    def _start_databases(self) -> None:
        if names := self._servers.embedded_names:  # the database servers that the launcher runs itself
            self._servers.ensure_binaries()
            with timed_step(f"Starting {' and '.join(names)}"):
                self._servers.start(self._supervisor)

    def _start_runner(self) -> None:
        """Start the runner that the demo data enrolled, if any. The portal's URL may have changed since then."""
        try:
            identity = load_identity(self._data_dir.runner)
        except StateError as error:
            print_message(f"Warning: the demo's runner was not started. {error}")
            return
        if identity is not None:
            save_identity(self._data_dir.runner, replace(identity, url=self._env["BASE_URL"]))
            self._supervisor.start(children.build_runner(self._data_dir))

    def _start_simulators(self) -> None:
        port = ports.choose_simulator_port(self._data_dir.simulators / "port", self._options.port)
        self._env["PORTAL_SIMULATORS_URL"] = f"http://127.0.0.1:{port}"
        self._supervisor.start(children.build_simulators(self._data_dir, port, self._env))

    def _wait_for_simulators(self) -> None:
        """Wait until the simulators have printed their URLs, then add their hosts to OUTBOUND_ALLOW."""
        urls_file = self._data_dir.run / "simulators.txt"
        with timed_step("Starting the simulated providers"):
            self._supervisor.wait_for(
                "the simulators",
                lambda: urls_file.exists() and urls_file.stat().st_size > 0,
                timeout=SIMULATORS_TIMEOUT_SECONDS,
                required_children=("simulators",),
            )
        allowed_hosts = _parse_simulator_hosts(urls_file)
        if configured_hosts := os.environ.get("OUTBOUND_ALLOW"):
            allowed_hosts.insert(0, configured_hosts)
        self._env["OUTBOUND_ALLOW"] = ",".join(allowed_hosts)

    def _prepare_database(self) -> str:
        """Run `prepare`, unless the fingerprint of its inputs is unchanged. Return the setup URL, if there is one."""
        needs_setup = not self._is_demo and not self._data_dir.was_set_up.exists()
        fingerprint = self._servers.compute_fingerprint(self._env)  # None for an external database: always prepare it
        if fingerprint and preparation.is_up_to_date(self._data_dir.prepared, fingerprint):
            return self._create_setup_link() if needs_setup else ""
        description = "Preparing the database and demo data" if self._is_demo else "Preparing the database"
        single_node = self._servers.embeds_database  # no other machine can use an embedded database
        output_path = self._data_dir.run / "prepared.txt"
        prepare = children.build_prepare(
            self._env, demo=self._is_demo, single_node=single_node, setup_link=needs_setup, stdout_path=output_path
        )
        with timed_step(description):
            self._supervisor.run_once(prepare)
        output = environment.load(output_path)
        if not single_node:
            # Adopt the shared database's instance ID. Cookie names include it, so all machines must use the same one.
            self._env["PORTAL_INSTANCE"] = output["PORTAL_INSTANCE"]
        if fingerprint:
            preparation.save_fingerprint(self._data_dir.prepared, fingerprint)
        return output.get("SETUP_URL", "")

    def _create_setup_link(self) -> str:
        """Return a new setup URL, or an empty string if an organisation exists."""
        output_path = self._data_dir.run / "setup-link.txt"
        with timed_step("Checking whether setup is complete"):
            self._supervisor.run_once(children.build_setup_link(self._env, stdout_path=output_path))
        return output_path.read_text().strip()

    def _preload(self, child: children.ChildSpec) -> None:
        """Let the web server or a worker load its code while the embedded database is prepared."""
        if self._servers.embeds_database:  # otherwise it needs the instance ID that `prepare` reads from the database
            self._supervisor.start(child, held=True)

    def _start_application(self) -> None:
        """Start or release the web server and workers, and wait until they are ready."""
        with timed_step("Starting the web server and workers"):
            if self._servers.embeds_database:
                self._supervisor.release_held()
            else:
                self._supervisor.start(children.build_web(self._listen_address, self._env))
                self._supervisor.start(children.build_worker(1, self._env))
            for number in range(2, self._options.workers + 1):
                self._supervisor.start(children.build_worker(number, self._env))
            self._supervisor.wait_for(
                "the portal",
                lambda: readiness.is_ready(self._listen_address, self._env["PORTAL_INSTANCE"]),
                timeout=READY_TIMEOUT_SECONDS,
                required_children=("web", "worker"),
            )

    def _print_url(self, state: str) -> None:
        print(f"\n{state} after {time.monotonic() - self._started_at:.1f}s: {self._env['BASE_URL']}\n", flush=True)

    def _print_sign_in_help(self, state: str, setup_url: str = "") -> None:
        """Print the URL, and how to sign in or complete setup."""
        self._print_url(state)
        demo_accounts_file = self._data_dir.sign_ins
        if self._is_demo and demo_accounts_file.exists():
            print("Open it and select Incident Commander, or sign in as incident-commander@motion-mavericks.example")
            print(f"Password for all accounts: {self._data_dir.demo_password.read_text().strip()}")
            print(f"Other accounts: {demo_accounts_file}\n")
            print(f"To make a rollback fail, open Demo controls: {self._env['BASE_URL']}/demo/controls/\n", flush=True)
        elif setup_url:
            print(f"Complete setup with this one-time link:\n  {setup_url}\n", flush=True)
        elif not self._is_demo:
            # No setup link means that an administrator exists. Record that, so that later starts skip the check.
            self._data_dir.was_set_up.touch()

    def _print_running_message(self) -> None:
        """Warn if rollbacks cannot run, and print how to stop."""
        if blockers := readiness.list_blockers(self._listen_address):
            print_message(
                f"Warning: rollbacks cannot run ({', '.join(blockers)}). Run `{format_command('portal doctor')}` "
                "for details."
            )
        print_message(f"Press Ctrl-C to stop. Logs are in {self._data_dir.log}.")


def _parse_simulator_hosts(urls_file: Path) -> list[str]:
    """Return the `host:port` of every URL in the simulators' output (slug, prefix URL and root URL per line)."""
    hosts = set()
    for line in urls_file.read_text().splitlines():
        _slug, *urls = line.split("\t")
        for url in urls:
            without_scheme = url.split("://", 1)[-1]
            host, _, _ = without_scheme.partition("/")
            hosts.add(host)
    return sorted(hosts)


def _select_product_env(env: dict[str, str]) -> dict[str, str]:
    """Return the environment variables worth saving: the portal's own settings, and any that the launcher has set."""
    selected = {}
    for name, value in env.items():
        is_set_by_launcher = os.environ.get(name) != value
        is_read_by_product = name in PRODUCT_VARIABLES or name.startswith(PRODUCT_VARIABLE_PREFIXES)
        if is_set_by_launcher or is_read_by_product:
            selected[name] = value
    return selected
