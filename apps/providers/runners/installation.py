"""The commands that install or start a runner. docs/configure/runners.md explains them."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from urllib.parse import urlsplit

from django.conf import settings
from django.urls import reverse

from apps.core.base_path import with_base_path
from apps.providers.models import Runner
from rollback_portal.runner.protocol import INSTALL_COMMAND, STANDARD_INSTALLATION
from rollback_portal.sdk.runners import JobKind

EXAMPLE_TABLES: dict[str, str] = {
    JobKind.SCRIPT: """[script.shop]
# Prints one release per line, newest first.
list = ["/srv/shop/bin/list-releases"]
# Prints the release that is running.
current = ["/srv/shop/bin/current-release"]
# Switches to the release, and exits with 0 once it is healthy.
rollback = ["/srv/shop/bin/activate", "{release}"]
# The URL to monitor, which can be private:
# url = "http://127.0.0.1:8080"
""",
    JobKind.HTTP: '[http.cluster]\nhosts = ["kubernetes.internal:6443"]',
    JobKind.POSTGRES: """[postgres.shop]
database = "shop"
set = { PGHOST = "db.internal", PGUSER = "rollback_portal" }
# secret_files = { PGPASSWORD = "/etc/rollback-portal/shop-password" }""",
}


def is_portal_url_accepted() -> bool:
    """Return whether a runner would agree to connect to BASE_URL."""
    return urlsplit(settings.BASE_URL).scheme == "https" or is_portal_url_local()


def is_portal_url_local() -> bool:
    """Return whether BASE_URL works only on the portal's own machine."""
    return urlsplit(settings.BASE_URL).hostname in ("localhost", "127.0.0.1", "::1")


def build_command(token: str, kind: JobKind, *, is_reinstall: bool) -> str:
    """Return one shell line. `echo` is a shell builtin, so the token is in no process's arguments."""
    if is_reinstall:
        options = "--re-enrol"
    elif kind == JobKind.COMPOSE:
        options = "--compose ."
    else:
        options = "--config runner.toml"
    install = f"sudo python3 ~/runner.pyz install --url {shlex.quote(_get_portal_url())} {options}"
    return f"{_build_download_command()} && echo {shlex.quote(token)} | {install}"


def build_foreground_command(token: str) -> str:
    """Return one shell line that enrols a runner and runs it as the current user, without systemd."""
    options = "--config runner.toml --state-dir ~/.rollback-portal-runner"
    run = f"python3 ~/runner.pyz run --url {shlex.quote(_get_portal_url())} {options}"
    return f"{_build_download_command()} && RUNNER_ENROLMENT_TOKEN={shlex.quote(token)} {run}"


def build_upgrade_command() -> str:
    """Return one shell line that upgrades a runner, or "" if root would run code downloaded over plain HTTP."""
    return f"{_build_download_command()} && sudo python3 ~/runner.pyz install" if is_portal_url_accepted() else ""


def is_manual_installation(target: Mapping[str, object]) -> bool:
    """Return whether the target's runner reports that it runs from another file than the installer's."""
    return target.get("program", STANDARD_INSTALLATION.program) != STANDARD_INSTALLATION.program


def build_consent_command(option: str, runner: Runner, target: Mapping[str, object]) -> str:
    """Return one shell line that applies an installer option, such as `--read-schema`, to a runner's Compose target."""
    command = f"{INSTALL_COMMAND} {option}"
    has_other_projects = len(runner.inventory[JobKind.COMPOSE]) > 1
    directory = str(target.get("directory", "")) if has_other_projects else ""
    # The runner reported the directory, and quoting does not neutralise control characters in a terminal.
    return f"{command} --compose {shlex.quote(directory)}" if directory and directory.isprintable() else command


def _get_portal_url() -> str:
    return f"{settings.BASE_URL}{with_base_path('/')}".rstrip("/")


def _build_download_command() -> str:
    download_url = settings.BASE_URL + reverse("runner_zipapp")
    # The project's directory may be a Git checkout, or not writable by this user.
    return f"curl -fsS -o ~/runner.pyz {shlex.quote(download_url)}"
