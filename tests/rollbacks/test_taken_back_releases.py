"""A release that a rollback has taken back is no default target, however good it was called before."""

from __future__ import annotations

import re
from typing import Any

import pytest

from apps.deployments import lifecycle
from apps.deployments.models import Deployment
from apps.deployments.overview import in_production, production_of
from apps.deployments.releases.gate import gate
from apps.incidents import lifecycle as incidents
from apps.incidents.page.situation import way_back
from apps.timeline.audit_log import SYSTEM
from tests.accounts.conftest import program, sign_in
from tests.deployments.factories import DeploymentFactory
from tests.html import html_of
from tests.rollbacks.conftest import ONLY_HOSTING, Stage, reference_of

FORWARD = """
version: 1
slug: forward-again
name: Forward again
kind: forward
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Promote the fixed release, use: hosting.promote, with: {deployment: "{target.reference}"}}
"""
WHY = "v2.31.0 was rolled back by RB-1 because of INC-1 on "


@pytest.fixture
def after(stage: Stage) -> Stage:
    """The bad release was called good by its pipeline; it was taken back, and now something else is wrong."""
    Deployment.objects.filter(pk=stage.bad.pk).update(good=True)
    assert stage.run(stage.approve(stage.propose(ONLY_HOSTING))).state == "succeeded"
    incidents.resolve(stage.incident, by=stage.rae)
    stage.environment.refresh_from_db()
    stage.incident = incidents.declare(
        stage.organisation, by=stage.rae, title="Search is slow", severity="P1",
        service=stage.environment.service, environment=stage.environment,
    )  # fmt: skip
    return stage


@pytest.fixture
def older(stage: Stage) -> Deployment:
    """A good release from before both."""
    return DeploymentFactory(
        environment=stage.environment, reference=reference_of(stage, "v2.30.3"), version="v2.30.3", hours_ago=200,
        good=True,
    )  # fmt: skip


@pytest.fixture
def between(stage: Stage) -> Deployment:
    """A good release from between the target and the bad one."""
    return DeploymentFactory(
        environment=stage.environment, reference=reference_of(stage, "v2.30.5"), version="v2.30.5", hours_ago=50,
        good=True,
    )  # fmt: skip


def ask(stage: Stage, **body: str) -> Any:
    address = f"/api/v1/incidents/{stage.incident.pk}/rollbacks"
    given = {"playbook": "only-hosting", **body}
    return program(stage.rae).post(address, given, content_type="application/json")


def form(stage: Stage, kind: str = "rollback") -> str:
    return html_of(sign_in(stage.rae).get(f"/rollbacks/new/?incident={stage.incident.pk}&kind={kind}"))


def preset(stage: Stage, kind: str = "rollback") -> list[str]:
    """Return the targets that the form has chosen when it opens."""
    return re.findall(r'name="target"\s+value="([^"]+)"\s+required\s+checked', form(stage, kind))


def test_form_api_and_pages_pass_over_what_was_taken_back(older: Deployment, after: Stage) -> None:
    assert preset(after) == [str(older.pk)]
    assert ask(after).json()["target"]["version"] == "v2.30.3"
    back = way_back(after.incident)
    assert back is not None
    assert back.deployment == older
    assert [line.way_back for line in in_production(production_of(after.organisation))] == [older]


def test_where_nothing_else_is_left_the_refusal_and_the_incident_name_the_cause(after: Stage) -> None:
    refused = ask(after)
    assert refused.status_code == 422
    assert WHY in refused.json()["detail"]
    assert preset(after) == []
    assert WHY in sign_in(after.rae).get(after.incident.get_absolute_url()).content.decode()


def test_whoever_chooses_it_says_why_and_those_who_approve_read_both(after: Stage) -> None:
    refused = ask(after, target="v2.31.0")
    assert (refused.status_code, refused.json()["field"]) == (422, "reason")
    assert 'name="reason"' in form(after)

    answer = ask(after, target="v2.31.0", reason="Only v2.30.4 has the new\nlogin")
    assert answer.status_code == 201
    page = sign_in(after.ava).get(f"/rollbacks/{answer.json()['id']}/").content.decode()
    assert WHY in page
    assert "It is chosen all the same: Only v2.30.4 has the new login" in page


def test_it_is_a_target_again_once_somebody_calls_it_good(older: Deployment, after: Stage) -> None:
    lifecycle.mark_good(after.bad, by=after.rae, reason="It was the cache")
    assert preset(after) == [str(after.bad.pk)]


def test_it_is_a_target_again_once_it_went_live_on_purpose(older: Deployment, after: Stage) -> None:
    lifecycle.went_live(after.environment, after.bad, by=SYSTEM, pinned=False)
    DeploymentFactory(environment=after.environment, version="v2.32.0")
    after.incident.environment.refresh_from_db()
    back = way_back(after.incident)
    assert back is not None
    assert back.deployment == after.bad


def test_a_release_that_production_went_back_past_was_taken_back_too(
    older: Deployment, between: Deployment, after: Stage
) -> None:
    assert preset(after) == [str(older.pk)]


def test_going_forward_presets_nothing_that_was_taken_back(after: Stage) -> None:
    after.publish(FORWARD)
    assert preset(after, "forward") == []
    assert "It was rolled back by RB-1 because of INC-1 on" in form(after, "forward")
    refused = ask(after, playbook="forward-again")
    assert (refused.status_code, refused.json()["field"]) == (422, "target")


def test_while_a_fix_goes_forward_the_gate_lets_no_other_release_out(after: Stage) -> None:
    run = after.propose(FORWARD, after.bad)
    service = after.environment.service

    def held(version: str) -> str:
        return " ".join(gate(service, after.environment, version).reasons)

    assert "brings a fix" not in held("v2.32.0")
    run = after.approve(run)
    assert f"{run.reference} brings a fix into portal production since " in held("v2.32.0")
    assert "brings a fix" not in held(after.bad.version)
    assert "brings a fix" not in held(after.bad.version.removeprefix("v"))
    assert after.run(run).state == "succeeded"
    assert "brings a fix" not in held("v2.32.0")
