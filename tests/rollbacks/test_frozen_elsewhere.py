"""A freeze holds what it is about: another environment, service or connection that acts on the same changes nothing."""

from __future__ import annotations

import pytest

from apps.deployments import lifecycle as services
from apps.deployments.freezes import lifting
from apps.deployments.freezes.held_runs import consequences
from apps.deployments.models import Freeze, FreezeSwitch
from apps.deployments.releases.gate import gate
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.conftest import sign_in
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Stage
from tests.rollbacks.test_second_person import elsewhere, propose_in

WHY = "acts on what portal production uses, and portal production is frozen."


def freeze(stage: Stage, stops: str = "rollbacks") -> Freeze:
    """Stop production, as rae."""
    return services.freeze(
        stage.organisation, by=stage.rae, stops=stops, scope="environment", environment=stage.environment,
        reason="Data is being moved",
    )  # fmt: skip


def waits(run: Rollback) -> bool:
    """Say whether the run has told that it is held."""
    return Event.objects.filter(subject_id=str(run.pk), kind="rollback.held_by_reach").exists()


@pytest.mark.parametrize("made", ["before the freeze", "after it", "connected after it"])
def test_production_that_is_frozen_is_not_changed_under_another_name(stage: Stage, made: str) -> None:
    second = ConnectionFactory(organisation=stage.organisation, simulators=stage.outside)
    frozen = freeze(stage) if made == "after it" else None
    place = elsewhere(stage, second)
    if made == "connected after it":
        services.change_environment(place, by=SYSTEM, connections={"hosting": None})
    frozen = frozen or freeze(stage)
    services.change_environment(place, by=SYSTEM, connections={"hosting": second})
    rollback = stage.run(stage.approve(propose_in(stage, place, ONLY_HOSTING)), until=waits)
    assert (rollback.state, rollback.attempts.count()) == ("running", 0)
    page = sign_in(stage.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert f"Step 1 waits: “{second.name}” {WHY}" in page
    assert WHY in sign_in(stage.ava).get("/services/portal/").content.decode()
    assert f"Continues at once: {rollback.reference}" in consequences(frozen)
    lifting.lift(frozen, by=SYSTEM)
    assert stage.run(rollback, until=lambda run: run.attempts.exists()).attempts.get().kind == "apply"


def test_a_staging_that_is_frozen_holds_production_only_where_both_act_on_one_thing(stage: Stage) -> None:
    shared = stage.environment.connections.get(role="cache").connection
    place = elsewhere(stage, ConnectionFactory(organisation=stage.organisation, settings={"project_id": "prj_own"}))
    services.change_environment(place, by=SYSTEM, connections={"cache": shared})
    services.freeze(
        stage.organisation,
        by=stage.rae,
        stops="rollbacks",
        scope="environment",
        environment=place,
        reason="A client looks",
    )
    switch = FreezeSwitch.objects.get(environment=stage.environment)
    assert not switch.frozen
    assert str(shared.pk) in switch.held
    assert stage.run(stage.approve(stage.propose(ONLY_HOSTING))).state == "succeeded"


def test_no_release_goes_out_there_under_another_name(stage: Stage) -> None:
    place = elsewhere(stage, ConnectionFactory(organisation=stage.organisation, simulators=stage.outside))
    freeze(stage, stops="deployments")
    reasons = gate(place.service, place, "v3").reasons
    assert any(WHY in reason for reason in reasons)
