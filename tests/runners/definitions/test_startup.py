"""Hooks, stopped services and profiles. The real Compose reads the files, and the Engine is a fake."""

from __future__ import annotations

import json
import os

import pytest
from django.urls import reverse

from apps.deployments.models import Deployment
from apps.providers.runners.channel import DatabaseChannel
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.runner.targets.job_context import RunningJob
from tests.accounts.factories import PersonFactory
from tests.runners.docker.portal_team import poll
from tests.runners.in_process import InProcessRunner
from tests.runners.support.fake_engine import find_compose
from tests.runners.support.shop import Shop
from tests.runners.team import RunnerTeam
from tests.support.clients import sign_in

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed."),
]
MIGRATES = {"pre_start": [{"command": ["migrate"]}]}


@pytest.fixture
def shop(tmp_path):
    return Shop(tmp_path)


def deploy_both(shop, web, **files):
    for version in ("1.0", "2.0"):
        shop.deploy(version, web, **files)


def test_older_images_hooks_are_a_risk_that_must_be_reviewed(shop):
    deploy_both(shop, MIGRATES)
    with pytest.raises(JobRejectedError):
        shop.run_job("rollback", release="1.0")

    plan = shop.roll_back()

    assert len(plan["mismatches"]) == 1
    assert "pre_start" not in plan["text"], "the image that Compose fills in is no difference"
    assert (shop.web["version"], shop.engine.hook_runs[-1]) == ("1.0", ("web", "1.0"))
    forward = shop.plan("2.0")
    assert (forward["mismatches"], forward["definition_changes"]) == ([], plan["definition_changes"])


def test_hook_with_an_unrelated_image_is_no_risk(shop):
    deploy_both(shop, {"pre_start": [{"image": "proxy:1", "command": ["chown"]}]})

    assert shop.roll_back()["mismatches"] == []


def test_skipped_hooks_are_no_risk_and_do_not_run(shop):
    deploy_both(shop, MIGRATES)
    shop.engine.hook_runs.clear()

    plan = shop.roll_back(skip_hooks=True)

    assert (plan["mismatches"], shop.engine.hook_runs, shop.web["version"]) == ([], [], "1.0")


def test_proposal_form_and_api_offer_to_skip_hooks(shop, transactional_db, monkeypatch):
    runner = InProcessRunner(shop.engine.state_directory)
    path = shop.target.settings.variables["PATH"]
    runner.configure(f'[compose.shop]\ndirectory = "{shop.directory}"\nset = {{PATH = "{path}"}}\nservices = ["web"]\n')
    monkeypatch.setattr(RunningJob, "run", lambda job, *arguments, **options: shop.engine.run(*arguments, **options))
    monkeypatch.setattr(DatabaseChannel, "run", lambda channel, job, attempt=None: runner.run(job, attempt))
    monkeypatch.setattr(DatabaseChannel, "get_status", lambda channel: runner.get_status())
    team = RunnerTeam.create("", "shop")
    team.connect("compose")
    for version in ("1.0", "2.0"):
        shop.write(version, MIGRATES)
        shop.engine.compose(["up"], {"PATH": os.environ["PATH"]})
        environment = poll()
    client = sign_in(PersonFactory(organisation=team.organisation, roles=["incident-commander"]), force=True)
    target = Deployment.objects.get(version="1.0")
    form = {"environment": environment.pk, "playbook": "only-hosting", "target": target.pk}

    page = client.get(reverse("rollbacks:new"), form)
    assert ('name="skip_hooks"' in page.text, len(page.context["review"].risks)) == (True, 1)
    page = client.post(reverse("rollbacks:new"), {**form, "skip_hooks": "on", "refresh": "on"})
    assert ('name="skip_hooks" checked' in page.text, page.context["review"].risks) == (True, [])
    client.post(reverse("rollbacks:new"), {**form, "skip_hooks": "on"})

    [step] = [step for step in load_plan(Rollback.objects.get())["steps"] if step.get("serves_traffic")]
    assert (step["parameters"]["skip_hooks"], step.get("risks")) == (True, None)

    for skips_hooks, risk_count in ((False, 1), (True, 0)):
        team.post(f"/rollbacks/{Rollback.objects.latest('number').pk}/cancellation", {"reason": "Again"}, team.approver)
        response = team.propose(target="1.0", reason="It served well", skip_hooks=skips_hooks)
        assert len(response.json()["risks"]) == risk_count, response.text


@pytest.mark.parametrize(("status", "is_announced"), [("exited", True), ("paused", True), ("restarting", False)])
def test_plan_says_that_a_stopped_service_is_started(shop, status, is_announced):
    table = {"directory": str(shop.directory), "set": dict(shop.target.settings.variables)}
    shop.target = parse_target("shop", table | {"services": ["web", "mailer"]})
    deploy_both(shop, {"ports": ["8080:80"]}, mailer={"image": "acme/shop:${TAG}"})
    shop.engine.containers["mailer"]["State"] |= {"Status": status, "FinishedAt": shop.engine.clock.isoformat()}

    assert ("docker compose rm --stop mailer" in shop.plan()["text"]) == is_announced

    if is_announced:
        del shop.engine.containers["mailer"]
    shop.roll_back()
    assert ("mailer" in shop.engine.containers) != is_announced
    shop.up()
    assert shop.engine.get_version("mailer") == "1.0"


@pytest.mark.parametrize(
    ("web", "others"),
    [
        ({"profiles": ["app"]}, {}),
        ({}, {}),
        ({"profiles": ["app"]}, {"debug": {"image": "proxy:1", "profiles": ["debug"], "env_file": "missing.env"}}),
    ],
    ids=["both in profiles", "only the dependency", "an unused profile is invalid"],
)
def test_dependency_in_another_profile(shop, web, others):
    for version in ("1.0", "2.0"):
        shop.write(version, {"depends_on": ["db"], **web}, db={"image": "proxy:1", "profiles": ["data"]}, **others)
        shop.engine.compose(["--profile=app", "--profile=data", "up"], {"PATH": os.environ["PATH"]})
        shop.run_job("status")
    database = json.dumps(shop.engine.containers["db"])

    shop.roll_back()

    assert (shop.web["version"], json.dumps(shop.engine.containers["db"])) == ("1.0", database)
