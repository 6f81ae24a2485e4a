"""The command that installs a runner as a systemd service. docs/configure/runners.md explains it."""

from __future__ import annotations

import shlex
from urllib.parse import urlsplit

from django.conf import settings
from django.urls import reverse

from apps.core.base_path import with_base_path
from rollback_portal.sdk.runners import JobKind

EXAMPLE_TABLES: dict[str, str] = {
    JobKind.SCRIPT: """[script.shop]
list = ["/srv/shop/bin/list-releases"]
current = ["/srv/shop/bin/current-release"]
rollback = ["/srv/shop/bin/activate", "{release}"]""",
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
    portal_url = (settings.BASE_URL + with_base_path("/")).rstrip("/")
    download_url = settings.BASE_URL + reverse("runner_zipapp")
    if is_reinstall:
        options = "--re-enrol"
    elif kind == JobKind.COMPOSE:
        options = "--compose ."
    else:
        options = "--config runner.toml"
    # The project's directory may be a Git checkout, or not writable by this user.
    download = f"curl -fsS -o ~/runner.pyz {shlex.quote(download_url)}"
    install = f"sudo python3 ~/runner.pyz install --url {shlex.quote(portal_url)} {options}"
    return f"{download} && echo {shlex.quote(token)} | {install}"
