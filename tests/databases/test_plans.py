"""Plans and their pages name the changes in the catalogue, from stored results alone."""

from django.utils import timezone

from apps.databases import exemptions, reading
from apps.databases.models import ExemptionKind, SchemaBaseline
from apps.deployments.models import Deployment, Environment
from apps.rollbacks import proposals
from apps.rollbacks.planning import choose_target, schema_compatibility
from apps.rollbacks.planning.plan_types import load_plan
from tests.accounts.factories import PersonFactory
from tests.databases.conftest import ADD_COUPON, DROP_NOTE, REQUIRE_CURRENCY, approve_pending_change
from tests.readiness.breakages import ROLLBACK_STEP, add_connection
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

LOSS = "v2.31.0 may fail against the current database, which has changes to orders.currency"


def propose(scenario):
    return scenario.propose(ONLY_HOSTING, target=scenario.bad)


def plan_again(scenario, rollback):
    _, draft = proposals.prepare_replan(rollback, by=scenario.rae)
    return draft


def test_breaking_change_is_named_and_must_be_accepted(scenario, release_with):
    release_with(REQUIRE_CURRENCY)
    rollback = propose(scenario)
    response = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()
    assert response["losses"] == [LOSS]
    assert response["schema"]["fit"] == "needs_database_step"
    assert response["schema"]["met"] is False
    assert [change["object"] for change in response["schema"]["changes"]] == ["column:public.orders.currency"]
    assert response["schema_read_at"]

    browser = sign_in(scenario.rae)
    form_url = f"/rollbacks/new/?incident={scenario.incident.pk}&target={scenario.bad.pk}"
    for url in (f"/rollbacks/{rollback.pk}/", form_url):
        assert "data-schema-change" in browser.get(url).content.decode()
    assert "May be incompatible with the target" in browser.get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert LOSS in browser.get("/services/portal/").content.decode()


def test_summary_leads_with_dropped_tables_and_groups_columns(scenario, postgres, release_with):
    postgres.migrate("CREATE TABLE accounts (a int, b int, c int, d int); CREATE TABLE sessions (id int)")
    release_with(f"ALTER TABLE accounts DROP a, DROP b, DROP c; DROP TABLE sessions; {DROP_NOTE}")
    (loss,) = load_plan(propose(scenario))["losses"]
    assert loss.endswith("has changes to sessions, 3 columns of accounts and orders.note")


def test_database_step_does_not_remove_the_risk_of_a_catalogue_change(scenario, release_with):
    release_with(REQUIRE_CURRENCY)
    add_connection(scenario, "database", "neon")
    steps = ["{name: Restore, use: database.restore, with: {lsn: 2/F49F000}}", ROLLBACK_STEP]
    header = "version: 1\nslug: restore\nname: Restore\napprovals: {any_of: [founder]}"
    PersonFactory(organisation=scenario.organisation, roles=["cto"])
    plan = load_plan(scenario.propose(f"{header}\nsteps: [{', '.join(steps)}]", target=scenario.bad))
    assert (plan["schema"]["steps"], plan["schema"]["met"]) == ([1], False)
    assert LOSS in plan["losses"]


def test_planning_does_not_connect_and_its_hash_ignores_the_time(scenario, release_with, postgres, advance):
    release_with(REQUIRE_CURRENCY)
    first = propose(scenario)
    advance(1)
    reading.read_now(scenario.environment)
    connection_count = postgres.relay.connections
    second = plan_again(scenario, first)
    assert postgres.relay.connections == connection_count
    assert second.canonical == bytes(first.plan.canonical)


def test_failed_read_makes_the_plan_unknown(scenario, release_with, postgres):
    release_with(ADD_COUPON)
    postgres.disconnect()
    reading.read_now(scenario.environment)
    rollback = propose(scenario)
    assert load_plan(rollback)["schema"]["fit"] == "unknown"
    (finding,) = [finding for finding in rollback.plan.findings if finding.get("code") == "schema_read"]
    assert finding["level"] == "warning"


def test_stored_plan_keeps_its_loss_after_an_exemption(scenario, release_with):
    release_with(DROP_NOTE)
    earlier = propose(scenario)
    request = exemptions.ExemptionRequest(ExemptionKind.UNUSED_OBJECT, "Unused", "column:public.orders.note")
    exemptions.record_exemption(scenario.environment, request, by=scenario.rae)
    assert plan_again(scenario, earlier).losses
    approve_pending_change(scenario.ava)
    assert not plan_again(scenario, earlier).losses
    earlier.refresh_from_db()
    assert earlier.approval_request.losses
    assert schema_compatibility.get_plan_verdict(load_plan(earlier))["met"] is False


def test_plan_lists_a_bounded_number_of_changes(scenario, release_with, postgres):
    columns = [f"c{number}" for number in range(schema_compatibility.MAX_PLANNED_CHANGES + 1)]
    postgres.migrate(f"CREATE TABLE wide ({', '.join(f'{column} int' for column in columns)})")
    release_with(f"ALTER TABLE wide {', '.join(f'DROP {column}' for column in columns)}; {ADD_COUPON}")
    verdict = load_plan(propose(scenario))["schema"]
    assert len(verdict["changes"]) == schema_compatibility.MAX_PLANNED_CHANGES
    assert verdict["change_count"] == len(columns)
    path = "/api/v1/services/portal/environments/production/schema?target=v2.31.0"
    assert len(make_api_client(scenario.rae).get(path).json()["schema"]["changes"]) == len(columns)


def test_release_in_between_is_offered_only_if_its_snapshot_shows_that_it_fits(shop, postgres):
    shop.release("v1", good=True)
    postgres.migrate(DROP_NOTE)
    between = shop.release("v2")
    shop.release("v3")
    Deployment.objects.filter(pk=between.pk).update(adverse_evidence_at=timezone.now())

    def choose():
        return choose_target(Environment.objects.get(pk=shop.environment.pk))

    choice = choose()
    assert (choice.deployment.version, choice.recommended.target.deployment) == ("v1", between)
    SchemaBaseline.objects.filter(live_period__deployment=between).delete()
    assert choose().recommended is None
