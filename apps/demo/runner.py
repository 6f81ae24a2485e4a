"""Enrols the demo's runner. It is a real runner, which `bin/demo` starts beside the portal."""

from __future__ import annotations

import socket
from urllib.parse import urlsplit

from django.conf import settings

from apps.accounts.models import Person
from apps.providers.runners import lifecycle
from rollback_portal.runner.system.state import Identity, save_identity

RUNNER_NAME = "private-network"
COMPOSE_TARGET = "crew"  # simulated; see `compose_project`


def enrol_runner(administrator: Person, metrics_url: str) -> None:
    """Enrol a runner that may reach only the simulated metrics server and Compose project."""
    organisation = administrator.organisation
    pending = lifecycle.create_runner(organisation, by=administrator, name=RUNNER_NAME, environments=["portal/staging"])
    enrolment = lifecycle.enrol(pending.token, hostname=socket.gethostname(), version="")  # its first poll sets this
    directory = settings.DATA_DIR / "runner"
    directory.mkdir(mode=0o700, exist_ok=True)
    configuration_path = directory / "runner.toml"
    configuration_path.touch(mode=0o600)
    configuration_path.write_text(
        f'[http.metrics]\nhosts = ["{urlsplit(metrics_url).netloc}"]\n[compose.{COMPOSE_TARGET}]\n'
    )
    identity = Identity(
        url=settings.BASE_URL,
        ca_file="",
        id=str(enrolment.runner.pk),
        name=RUNNER_NAME,
        token=enrolment.token,
        signing_key=enrolment.signing_key.hex(),
    )
    save_identity(directory, identity)
