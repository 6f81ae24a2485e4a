"""The restore point scenario, with the runner's simulated project answering in this process."""

from types import SimpleNamespace

import pytest

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.demo import compose_project, scenarios
from apps.demo.runner import COMPOSE_TARGET
from apps.providers.models import Runner
from apps.providers.runners.channel import DatabaseChannel
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.engine import loop
from apps.rollbacks.models import Rollback
from rollback_portal.runner.system.state import create_target_directory
from rollback_portal.simulators.compose_runner import SimulatedTarget, edit_project
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.runners.records import create_enrolled_runner, set_last_seen
from tests.support.clients import make_api_client


def approve(run: Rollback, person: Person) -> None:
    request = run.approval_request
    ballot = {"plan_hash": run.plan_hash, "accepts": [*request.losses, *request.risks], "confirm": COMPOSE_TARGET}
    url = f"/api/v1/rollbacks/{run.pk}/approvals"
    response = make_api_client(person).post(url, {"decision": "approve", **ballot}, content_type="application/json")
    assert response.status_code < 300, response.text


def test_scenario_restores_the_point_and_can_be_repeated(
    transactional_db, fast_engine, settings, tmp_path, monkeypatch
):
    settings.DATA_DIR = tmp_path
    organisation = OrganisationFactory()
    roles = ("on-call-engineer", "incident-commander", "cto")
    engineer, commander, cto = (PersonFactory(organisation=organisation, roles=[role]) for role in roles)
    runner = create_enrolled_runner(organisation)
    with pytest.raises(ApplicationError, match="--fresh"):
        compose_project.get_or_create_environment(engineer)

    target = SimulatedTarget(COMPOSE_TARGET, {})
    Runner.objects.update(inventory={"compose": {COMPOSE_TARGET: target.describe()}})
    context = SimpleNamespace(state_directory=create_target_directory(tmp_path / "runner", "compose", COMPOSE_TARGET))

    def run_job(channel, job, attempt=None):
        assert job.read_only or attempt.permit()
        return target.prepare(job).execute(context)

    monkeypatch.setattr(DatabaseChannel, "run", run_job)
    for good_version in ("v2.0.0", "v2.2.0"):
        set_last_seen(runner, seconds_ago=0)
        run = scenarios.start_restore(engineer, commander)
        assert run.title.startswith(f"Return Crew directory production to {good_version} and its database to ")
        assert diagnose(run.environment, run.incident).choice.recommended is None
        approve(run, commander)
        approve(run, cto)
        loop.advance(run.pk)
        assert Rollback.objects.get(pk=run.pk).state == "succeeded"
        with edit_project(context.state_directory) as project:
            assert (project.current, project.tables) == (good_version, compose_project.TABLES)
