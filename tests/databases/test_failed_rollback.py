"""A rollback whose target Alembic refuses to start: the diagnosis, the repair and the next deployment."""

from datetime import timedelta

import pytest
from alembic.util import CommandError
from django.db import transaction
from django.utils import timezone

from apps.databases import reading
from apps.databases.models import SchemaBaseline
from apps.deployments.events import VERIFIED
from apps.health.conditions import Sighting, record_conditions
from apps.incidents.lifecycle import declare
from apps.incidents.lifecycle.merging import merge
from apps.incidents.models import Incident
from apps.readiness.checks import schema
from apps.readiness.context import CheckContext
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.tracking.host_polling import poll_host_now
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.data_loss import list_planned_risks
from apps.rollbacks.planning import assess_live_release, assess_target, load_plan
from apps.rollbacks.planning.cautions import Concern
from apps.rollbacks.planning.schema_obstacles import find_schema_obstacle
from apps.rollbacks.planning.undo import drop_own_schema_changes
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM, record_event
from tests.databases.conftest import ADD_COUPON, DROP_NOTE, REQUIRE_CURRENCY
from tests.deployments.factories import DeploymentFactory
from tests.incidents.support.suspects import get_concern, get_recent_changes
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.sdk.catalogue.alembic_project import AlembicProject
from tests.support.clients import make_api_client, sign_in
from tests.support.targets import may_be_default

pytestmark = pytest.mark.core

__all__ = ["scenario"]

OLD = {"a1": None}
NEW = OLD | {"b2": "a1"}
FAILING_PLAYBOOK = ONLY_HOSTING + "  - {name: It starts, check: {path: /api/health, status: 204, within_seconds: 5}}"
VERIFIED_DETAILS = {
    "version": "v2.31.0",
    "service": "portal",
    "environment": "production",
    "reason": "Its checks passed.",
}
SCHEMA_PAGE = "/services/portal/production/schema/"
SCHEMA_API = "/api/v1/services/portal/environments/production/schema"


@pytest.fixture
def project(scenario, postgres, tmp_path):
    """v2.31.0 has the revision a1, and its live successor has added b2."""
    scenario.bad.deployed_at -= timedelta(hours=1)  # the simulator backdates its deployments
    scenario.bad.save(update_fields=["deployed_at"])
    project = AlembicProject(postgres.connection, tmp_path)
    project.start(OLD)
    postgres.connect(scenario.environment)
    reading.read_due()
    project.start(NEW)
    scenario.outside.run_action("vercel", "push", project="prj_portal", version="v2.32.0")
    scenario.outside.advance(300)
    refresh(scenario)
    return project


def refresh(scenario):
    poll_host_now(scenario.environment)
    reading.read_now(scenario.environment)
    scenario.incident = Incident.objects.get(pk=scenario.incident.pk)
    scenario.environment = scenario.incident.environment


def roll_back(scenario, playbook):
    run = scenario.run(scenario.approve(scenario.propose(playbook, target=scenario.bad)))
    refresh(scenario)
    assert scenario.environment.live == scenario.bad
    return run


def count_pages_with(scenario, run, marker):
    browser = sign_in(scenario.rae)
    return sum(marker in browser.get(url).content.decode() for url in (SCHEMA_PAGE, run.get_absolute_url()))


def get_reset_warnings(environment):
    """Return whether the gate and readiness each warn of a reset history."""
    warnings = evaluate_gate(environment.service, environment, "v9").warnings
    results = schema.run(CheckContext(environment, None, None, timezone.now()))
    return any(SCHEMA_PAGE in text for text in warnings), "history_reset" in [result.code for result in results]


def test_history_is_blamed_repaired_and_restored(scenario, postgres, project):
    run = roll_back(scenario, FAILING_PLAYBOOK)
    with pytest.raises(CommandError):
        project.start(OLD)
    [risk] = list_planned_risks(load_plan(run))
    assert "alembic_version" in risk
    assert get_concern(get_recent_changes(scenario.incident)) == Concern.SCHEMA
    assert count_pages_with(scenario, run, "data-history-repair") == 2
    api = make_api_client(scenario.rae)
    repair = api.get(SCHEMA_API).json()["schema"]["history_repair"]
    assert repair == load_plan(run)["schema"]["history_repair"]

    postgres.migrate(repair["sql"])
    project.start(OLD)
    refresh(scenario)
    assert get_concern(get_recent_changes(scenario.incident)) == Concern.EARLIER_REMEDY
    assert count_pages_with(scenario, run, "data-history-repair") == 0
    assert count_pages_with(scenario, run, "data-pending-undo") == 2
    assert get_reset_warnings(scenario.environment) == (True, True)
    assert [row.change.code for row in assess_target(run.previous, run.target).changes] == ["migration_history_reset"]

    postgres.migrate(api.get(SCHEMA_API).json()["pending_undos"][0]["history_sql"])
    refresh(scenario)
    assert count_pages_with(scenario, run, "data-pending-undo") == 0
    assert get_reset_warnings(scenario.environment) == (False, False)
    project.start(NEW | {"c3": "b2"})


def test_older_target_is_no_default_but_can_be_selected(scenario, project):
    assert may_be_default(scenario.incident, scenario.good)
    run = roll_back(scenario, FAILING_PLAYBOOK)
    assert not may_be_default(scenario.incident, scenario.good)
    assert may_be_default(scenario.incident, run.previous)
    browser = sign_in(scenario.rae)
    for url in (f"/rollbacks/new/?incident={scenario.incident.pk}", "/services/portal/"):
        assert "v2.30.4 is older, and is not known to be compatible." in browser.get(url).content.decode()

    api = make_api_client(scenario.rae)
    checks = api.post("/api/v1/services/portal/environments/production/readiness").json()["checks"]
    refusal = next(check for check in checks if check["name"] == "target")
    assert refusal["message"].startswith("No target is suggested. ")
    assert refusal["fix"]["instruction"].endswith("select a target explicitly.")
    assert "To v2.30.4" not in browser.get("/").content.decode()
    url = f"/api/v1/incidents/{scenario.incident.pk}/rollbacks"
    body = {"playbook": "only-hosting"}
    assert api.post(url, body, content_type="application/json").json()["code"] == "no_known_good_target"
    assert api.post(url, body | {"target": "v2.30.4"}, content_type="application/json").status_code == 201


def test_accepted_risk_is_blamed_only_once_the_target_has_failed(scenario, project):
    run = roll_back(scenario, ONLY_HOSTING)
    assert get_concern(get_recent_changes(scenario.incident)) != Concern.SCHEMA
    assert may_be_default(scenario.incident, scenario.good)
    with transaction.atomic():
        record_run_event(events.MADE_WORSE, run, by=SYSTEM, reference=run.reference, reason="Every path fails.")
    assert not may_be_default(scenario.incident, scenario.good)
    survivor = declare(
        run.organisation, by=scenario.rae, title="Down", severity="P1", service=run.service, environment=run.environment
    )
    merge(run.incident, survivor, by=scenario.rae)
    assert not may_be_default(Incident.objects.get(pk=survivor.pk), scenario.good)


def test_failed_rollback_is_not_explained_by_a_later_migration(scenario, postgres, project):
    roll_back(scenario, FAILING_PLAYBOOK)
    postgres.migrate(DROP_NOTE)
    refresh(scenario)
    obstacle = find_schema_obstacle(scenario.environment)
    assert "orders.note" in assess_target(scenario.bad, obstacle.run.previous).incompatible_names
    assert obstacle.verdict.incompatible_names == ["alembic_version"]

    postgres.migrate(load_plan(obstacle.run)["schema"]["history_repair"]["sql"])
    refresh(scenario)
    assert find_schema_obstacle(scenario.environment).verdict.is_satisfied


def test_dropped_column_is_not_blamed_for_a_failed_rollback(scenario, release_with):
    release_with(DROP_NOTE)
    roll_back(scenario, FAILING_PLAYBOOK)
    assert get_concern(get_recent_changes(scenario.incident)) == Concern.UNEXPLAINED


def test_migration_is_not_blamed_for_a_failure_from_before_the_rollback_across_it(scenario, release_with):
    scenario.bad.verification_state = "verified"
    scenario.bad.save(update_fields=["verification_state"])
    release_with(DROP_NOTE)
    Incident.objects.filter(pk=scenario.incident.pk).update(started_at=timezone.now())
    roll_back(scenario, ONLY_HOSTING)
    changes = get_recent_changes(scenario.incident)
    assert "schema" in [change.kind for change in changes.changes]
    assert get_concern(changes) != Concern.SCHEMA


def test_failed_rollback_whose_plan_had_no_schema_risk_is_no_obstacle(scenario, postgres, release_with):
    release_with(ADD_COUPON)
    assert "schema" in load_plan(roll_back(scenario, FAILING_PLAYBOOK))
    postgres.migrate(DROP_NOTE)
    refresh(scenario)
    assert find_schema_obstacle(scenario.environment) is None


def test_obstacle_ends_when_its_target_has_recovered_or_is_verified_again(scenario, project):
    with transaction.atomic():
        record_event(
            VERIFIED, scenario.bad, VERIFIED_DETAILS, by=SYSTEM, occurred_at=timezone.now() - timedelta(hours=1)
        )
    run = roll_back(scenario, FAILING_PLAYBOOK)
    stored = Rollback.objects.filter(pk=run.pk)
    worse = {"verdict": "worse", "reason": "", "paths": [], "has_ended": True, "is_repaired": False}
    stored.update(stored_outcome=worse | {"is_repaired": True, "has_target_recovered": True})
    assert find_schema_obstacle(scenario.environment) is None

    stored.update(stored_outcome=worse)
    assert find_schema_obstacle(scenario.environment).run == run
    with transaction.atomic():
        record_event(VERIFIED, scenario.bad, VERIFIED_DETAILS, by=SYSTEM)
    assert find_schema_obstacle(scenario.environment) is None


def test_run_shows_the_undo_of_a_repair_that_preceded_its_plan(scenario, postgres, release_with):
    release_with(REQUIRE_CURRENCY)
    postgres.migrate("ALTER TABLE orders ALTER currency DROP NOT NULL")
    refresh(scenario)
    run = roll_back(scenario, ONLY_HOSTING)
    assert list_planned_risks(load_plan(run)) == []
    assert count_pages_with(scenario, run, "data-pending-undo") == 2
    postgres.migrate("ALTER TABLE orders ALTER currency SET NOT NULL")
    refresh(scenario)
    assert count_pages_with(scenario, run, "data-pending-undo") == 0


def test_undo_does_not_warn_of_the_start_up_migration_of_its_own_target(scenario, project):
    earlier, later = SchemaBaseline.objects.order_by("taken_at")
    SchemaBaseline.objects.filter(pk=later.pk).update(snapshot=earlier.snapshot, status="conclusive")
    run = roll_back(scenario, ONLY_HOSTING)
    verdict = assess_target(run.previous, run.target)
    assert not verdict.is_satisfied
    assert drop_own_schema_changes(verdict, run).is_satisfied

    DeploymentFactory(environment=scenario.environment, version="v3", hours_ago=0)
    assert not drop_own_schema_changes(verdict, run).is_satisfied


def test_undo_knows_the_schema_that_its_failing_target_ran_on(scenario, project):
    SchemaBaseline.objects.filter(live_period__ended_at=None).update(status="unhealthy")
    run = roll_back(scenario, ONLY_HOSTING)
    verdict = assess_target(run.previous, run.target)
    assert verdict.unknown_reason
    assert not drop_own_schema_changes(verdict, run).unknown_reason


def test_migration_history_stays_a_risk_while_the_live_release_crashes(scenario, project):
    live = roll_back(scenario, ONLY_HOSTING).target
    assert not assess_live_release(live).breaking_changes

    crash = Sighting("web-1", timezone.now(), {"restarts": 3, "is_crashing": True})
    record_conditions(scenario.environment, "process", [crash], timezone.now())
    assert [row.is_about_history for row in assess_live_release(live).breaking_changes] == [True]
