"""How the supervisor asks the web process whether the product is ready."""

import os
import subprocess

import pytest

from rollback_portal.instance import children, environment, readiness
from rollback_portal.instance.data_dir import ROOT, Places
from rollback_portal.instance.environment import Door
from rollback_portal.instance.keys import MAKERS
from tests.free_ports import a_free_port
from tests.instance.watching import eventually


def test_whatever_the_portal_is_called_outside_the_supervisor_hears_how_it_is(
    places: Places, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ALLOWED_HOSTS", "portal.example")
    monkeypatch.setenv("BASE_URL", "https://portal.example")
    door = Door("127.0.0.1", a_free_port(), "up")
    secrets = {name: make() for name, make in MAKERS.items()}
    web = children.web(door, {**os.environ, **environment.surroundings(places, door, secrets)})
    with subprocess.Popen(web.command, env=web.env, cwd=ROOT) as process:
        try:
            eventually(lambda: "database: up" in readiness.told(door), what="its answer")
        finally:
            process.terminate()
