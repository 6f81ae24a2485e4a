"""A data loss or a breaking migration that is reported after planning keeps the plan from starting."""

import pytest

from apps.approvals.requests.votes import StaleRequestError
from apps.databases.exemptions import revoke_exemption
from apps.databases.migration_exemptions import fetch_last_report_time
from apps.databases.models import ExemptionKind, SchemaExemption
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks.engine import loop
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.flags import FLAGS_ONLY
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

LOSS = "Orders in the new format can no longer be read"
MIGRATION = {"id": "0042_drop_sessions", "kind": "destructive", "reversible": False}
REPORTS = [({"losses": [LOSS]}, LOSS), ({"migrations": [MIGRATION]}, MIGRATION["id"])]


def report(scenario, release=None, **fields):
    release = release or scenario.bad
    register_deployment(scenario.environment, by=SYSTEM, version=release.version, reference=release.reference, **fields)


@pytest.mark.parametrize(("fields", "statement"), REPORTS)
def test_plan_is_outdated_and_its_update_shows_the_risk(scenario, fields, statement):
    run = scenario.propose(ONLY_HOSTING)
    report(scenario, **fields)
    consume_events()

    client = make_api_client(scenario.rae)
    assert client.get(f"/api/v1/rollbacks/{run.pk}").json()["outdated"]
    page = sign_in(scenario.ava).get(run.get_absolute_url())
    assert "after planning." in page.text
    (loss,) = client.post(f"/api/v1/rollbacks/{run.pk}/plans").json()["losses"]
    assert statement in loss

    report(scenario, scenario.good, losses=["Lost only by going back beyond the target"], may_go_live=False)
    consume_events()
    assert scenario.run(scenario.approve(run)).state == "succeeded"


@pytest.mark.parametrize("fields", [fields for fields, _ in REPORTS])
def test_last_vote_is_refused_before_a_worker_withdraws_the_request(scenario, fields):
    run = scenario.propose(ONLY_HOSTING)
    report(scenario, **fields)
    page = sign_in(scenario.ava).get(run.get_absolute_url())
    assert "after planning." in page.text
    with pytest.raises(StaleRequestError):
        scenario.approve(run)
    run.refresh_from_db()
    assert run.state == "awaiting_approval"


def test_revoking_an_exemption_outdates_a_plan_that_relied_on_it(scenario):
    report(scenario, migrations=[MIGRATION])
    exemption = SchemaExemption(
        organisation=scenario.organisation,
        environment=scenario.environment,
        kind=ExemptionKind.MIGRATION_MISREPORTED,
        migration=MIGRATION["id"],
        reason="It only adds a table",
        created_by=scenario.rae,
    )
    exemption.last_reported_at = fetch_last_report_time(exemption)
    exemption.save()
    url = f"/api/v1/rollbacks/{scenario.propose(ONLY_HOSTING).pk}"
    client = make_api_client(scenario.rae)
    consume_events()
    assert not client.get(url).json()["outdated"]

    revoke_exemption(exemption, by=scenario.rae)
    consume_events()

    assert client.get(url).json()["outdated"]


def test_queued_run_is_cancelled(scenario):
    started, queued = scenario.propose(FLAGS_ONLY), scenario.propose(ONLY_HOSTING)
    scenario.approve(started)
    loop.advance(scenario.approve(queued).pk)
    report(scenario, losses=[LOSS])
    consume_events()

    assert [scenario.run(run).state for run in (started, queued)] == ["succeeded", "cancelled"]
    assert not scenario.outside.effects("vercel")


def test_loss_does_not_outdate_a_plan_that_keeps_the_code(scenario):
    flag_change = scenario.propose(FLAGS_ONLY)
    report(scenario, losses=[LOSS])
    consume_events()
    assert scenario.run(scenario.approve(flag_change)).state == "succeeded"
