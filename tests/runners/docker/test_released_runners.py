"""The latest released runner rolls a Compose project back, and the current one continues from its history."""

from __future__ import annotations

import sys

import pytest
from django.urls import reverse

from apps.rollbacks.engine import loop
from apps.rollbacks.models import Rollback
from tests.accounts.factories import PersonFactory
from tests.compose.engine_specs import SYSTEM_DOCKER
from tests.released.conftest import latest_release
from tests.runners.docker.host import build_service
from tests.runners.docker.portal_team import poll
from tests.runners.processes import MODULE_COMMAND, RunnerProcess
from tests.runners.team import RunnerTeam
from tests.support.clients import sign_in
from tests.support.waiting import wait_until

__all__ = ["latest_release"]

pytestmark = pytest.mark.engines(SYSTEM_DOCKER)


def test_released_runner_and_its_history_still_roll_back(latest_release, project, portal_url, fast_engine, tmp_path):
    project.write_services(web=build_service("shop:${TAG}"))
    team = RunnerTeam.create(portal_url, "shop")
    config = f"[compose.shop]\n{project.format_settings()}"
    runner = RunnerProcess(
        tmp_path, config, team.variables, (sys.executable, "-I", str(latest_release.path("runner.pyz")))
    )

    def deploy(version):
        project.import_image(f"shop:{version}", version)
        (project.directory / ".env").write_text(f"TAG={version}\n")
        project.up()
        poll()

    def roll_back(version):
        response = team.propose(target=version, reason="It served well")
        assert response.status_code == 201, response.text
        run = response.json()
        vote = {"decision": "approve", "plan_hash": run["plan_hash"], "confirm": "shop"}
        assert team.post(f"/rollbacks/{run['id']}/approvals", vote, team.approver).status_code < 300

        def has_succeeded():
            loop.advance(run["id"])
            return Rollback.objects.get(pk=run["id"]).state == "succeeded"

        wait_until(has_succeeded, timeout=60)
        assert (project.get_version(), run["risks"]) == (version, [])

    try:
        runner.start()
        team.connect("compose")
        for version in ("1.0", "2.0", "3.0"):
            deploy(version)
        roll_back("2.0")
        commander = PersonFactory(organisation=team.organisation, roles=["incident-commander"])
        response = sign_in(commander, force=True).get(reverse("rollbacks:container_logs", args=[poll().pk]))
        assert response.context["refusal"].code == "no_consent"

        runner.program = MODULE_COMMAND
        runner.restart()
        roll_back("1.0")
    finally:
        runner.kill()
