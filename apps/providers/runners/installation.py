"""The commands that install a runner as a systemd service. docs/how-to/runners.md explains them."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from urllib.parse import urlsplit

from django.conf import settings
from django.urls import reverse

from apps.core.base_path import with_base_path
from rollback_portal.sdk.runners import JobKind

USER = "rollback-runner"
EXECUTABLE = "/usr/local/bin/runner.pyz"
CONFIG_PATH = "/etc/rollback-portal/runner.toml"
STATE_DIRECTORY = "/var/lib/rollback-portal-runner"
SERVICE = "rollback-portal-runner"
EXAMPLE_TABLES: dict[str, str] = {
    JobKind.COMPOSE: '[compose.shop]\ndirectory = "/srv/shop"',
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


@dataclass(frozen=True)
class InstallStep:
    """Shell commands that are copied together."""

    title: str
    commands: str
    note: str = ""


def is_portal_url_accepted() -> bool:
    """Return whether a runner would agree to connect to BASE_URL."""
    url = urlsplit(settings.BASE_URL)
    return url.scheme == "https" or url.hostname in ("localhost", "127.0.0.1", "::1")


def list_steps(token: str, kind: JobKind | None, *, is_reinstall: bool) -> list[InstallStep]:
    """Return the installation steps, with an example target of this kind. They never overwrite configuration files."""
    kind = kind or JobKind.COMPOSE
    example_config = EXAMPLE_TABLES.get(kind, EXAMPLE_TABLES[JobKind.COMPOSE])
    unit = (settings.BASE_DIR / "pipelines" / "runner" / f"{SERVICE}.service").read_text().strip()
    # Enable the unit's example setting. Its "-" prefix tells systemd that the directory need not exist.
    unit = unit.replace("#ReadWritePaths=", "ReadWritePaths=-")
    create_unit_command = _format_file_creation(f"/etc/systemd/system/{SERVICE}.service", unit)
    return [
        _build_enrolment_step(token, needs_docker=kind == JobKind.COMPOSE, is_reinstall=is_reinstall),
        InstallStep(
            "Declare what the runner may do",
            f"sudo install -d /etc/rollback-portal\n{_format_file_creation(CONFIG_PATH, example_config)}",
            "Adapt this example first. The runner does only what this file allows, and the portal cannot change it.",
        ),
        InstallStep(
            "Test the runner's access",
            f"sudo -u {USER} python3 {EXECUTABLE} check",
            "It changes nothing, and names any file or directory that a rollback could not use.",
        ),
        InstallStep(
            "Start the service",
            f"{create_unit_command}\nsudo systemctl enable --now {SERVICE}",
            "Set ReadWritePaths to the directories that jobs change. If a job uses sudo, follow the unit's comment.",
        ),
    ]


def _build_enrolment_step(token: str, *, needs_docker: bool, is_reinstall: bool) -> InstallStep:
    portal_url = (settings.BASE_URL + with_base_path("/")).rstrip("/")
    download_url = settings.BASE_URL + reverse("runner_zipapp")
    commands = []
    if is_reinstall:
        commands.append(f"sudo systemctl stop {SERVICE}")
    commands.append(f"sudo curl -fsS -o {EXECUTABLE} {shlex.quote(download_url)}")
    commands.append(f"sudo useradd --system --create-home --home-dir {STATE_DIRECTORY} {USER}")
    if needs_docker:
        commands.append(f"sudo usermod --append --groups docker {USER}")
    commands.append(f"echo {token} | sudo -u {USER} python3 {EXECUTABLE} enrol --url {shlex.quote(portal_url)}")
    note = "Only Compose projects need the docker group, which is equivalent to root." if needs_docker else ""
    return InstallStep("Download and enrol", "\n".join(commands), note)


def _format_file_creation(path: str, content: str) -> str:
    return f"[ -e {path} ] || sudo install -m 644 /dev/stdin {path} <<'EOF'\n{content}\nEOF"
