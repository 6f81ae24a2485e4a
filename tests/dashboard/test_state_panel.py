"""The state panel shows the report, and claims nothing that only a plan can show."""

import pytest

from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.deployments.models import Deployment, Environment
from apps.health.models import Condition, ConditionEnding, ConditionKind
from apps.incidents import lifecycle
from apps.web.decision_panel import NO_CHANGE, Facet
from tests.db_triggers import triggers_disabled
from tests.detection.conftest import calm_scenario
from tests.detection.support.failed_verification import add_person, add_scoped_person
from tests.health.support.evidence import deploy, record_rounds
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.schema_conflicts import migrate_with_live_release, publish_restore_playbook
from tests.story_model.markup import parse_html
from tests.support.clients import sign_in

__all__ = ["calm_scenario"]


def get_panel(person, incident):
    return sign_in(person).get(incident.get_absolute_url()).context["situation"].panel.decision


def test_rollback_states_stored_losses_and_leaves_the_rest_unknown(calm_scenario):
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(flags=[], losses=["New carts are lost."])

    panel = get_panel(calm_scenario.rae, IncidentFactory(environment=calm_scenario.environment))

    (transition,) = panel.changes.transitions
    assert (transition.source, transition.target, panel.primary.label) == ("v2.31.0", "v2.30.4", "Roll back")
    assert [risk.headline for risk in panel.risks.severe] == ["New carts are lost."]
    assert (panel.changes.facets.variables, panel.changes.facets.flags) == (None, None)
    assert NO_CHANGE not in [facet for *_, facet in panel.changes.facets.rows]


def test_schema_conflict_is_a_risk_of_the_playbook_that_changes_the_database(calm_scenario):
    migrate_with_live_release(calm_scenario)
    publish_restore_playbook(calm_scenario)

    panel = get_panel(calm_scenario.rae, IncidentFactory(environment=calm_scenario.environment))

    assert panel.changes.facets.database == Facet("Changed by the playbook", "warning")
    assert panel.risks.ranked[0].code == "schema_incompatible"


@pytest.fixture
def outage(db):
    """An incident about a verified release that has begun to fail days later."""
    environment = create_production_environment()
    deploy(environment, "v1", ago=96 * 3600)
    deploy(environment, "v2", ago=72 * 3600)
    Deployment.objects.update(verification_state="verified")
    record_rounds(environment, "x" * 20)
    return IncidentFactory(environment=environment, severity="P2")


def read_page(person, incident):
    return parse_html(sign_in(person).get(incident.get_absolute_url()).text)


def test_without_evidence_the_panel_is_neutral_and_keeps_its_remedies(outage):
    page = read_page(add_person(outage.environment), outage)

    panel = page.find(id="state-panel")
    assert panel.attributes["data-state-panel"] == "failing"
    assert [part.attributes["data-part"] for part in panel.find_all(having="data-part")] == ["observed", "changed"]
    assert panel.find(having="data-condition").text.startswith("Since ")
    buttons = [(link.text, link.attributes["class"]) for link in panel.find("footer").find_all("a")]
    assert buttons == [("Roll back", "button")]
    assert "Compare options" in panel.find("header").text
    assert page.find(id="cause").text == "Identify cause"


def test_named_cause_is_shown_and_is_the_evidence_for_a_rollback(outage):
    person = add_person(outage.environment)
    lifecycle.identify(outage, by=person, suspect=Deployment.objects.get(version="v2"))

    page = read_page(person, outage)

    assert page.find(id="state-heading").text == "Roll back to v1"
    assert "v2 was identified as the cause." in page.find(having="data-evidence").text
    assert page.find(id="cause").text == "v2 Change cause"


def test_viewer_who_may_not_propose_gets_the_step_without_its_buttons(outage):
    lifecycle.identify(outage, by=add_person(outage.environment), suspect=Deployment.objects.get(version="v2"))

    panel = get_panel(add_scoped_person(outage.environment, [SEE, SEE_INTERNAL]), outage)

    assert (panel.header.title, panel.primary, panel.secondary) == ("Roll back to v1", None, ())


def test_resolution_is_not_captioned_as_a_recommendation(db):
    environment = create_production_environment()
    person = add_person(environment, "incident-commander")
    incident = lifecycle.resolve(IncidentFactory(environment=environment), by=person)

    header = get_panel(person, incident).header

    assert (header.title, header.caption, header.at) == ("Resolved", "The incident ended", incident.resolved_at)


@pytest.mark.parametrize("has_recovered", [True, False])
def test_resolving_is_offered_beside_a_successful_run_and_leads_only_after_a_recovery(scenario, has_recovered):
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    if has_recovered:
        Condition.objects.create(
            organisation=scenario.organisation,
            environment=scenario.environment,
            kind=ConditionKind.CHECKS,
            since=run.proposed_at,
            last_seen_at=run.approved_at,
            until=run.finished_at,
            figures={"ending": ConditionEnding.RECOVERED},
        )

    page = read_page(scenario.rae, scenario.incident)

    (link,) = [link for link in page.find(id="state-panel").find_all("a") if link.text == "Resolve incident"]
    assert page.find(id="decision").find(having="data-result")
    assert ("button-primary" in link.attributes["class"]) is has_recovered


@pytest.mark.parametrize("is_replaced", [True, False])
def test_outdated_proposal_leads_the_incident_only_while_its_release_is_live(scenario, is_replaced):
    run = scenario.propose(ONLY_HOSTING)
    if is_replaced:
        Environment.objects.filter(pk=scenario.environment.pk).update(live=scenario.good)
    else:
        with triggers_disabled("approvals_question"):
            ApprovalRequest.objects.filter(pk=run.approval_request_id).update(state=ApprovalState.VOID)

    situation = sign_in(scenario.rae).get(scenario.incident.get_absolute_url()).context["situation"]

    assert (situation.current_run, situation.other_runs) == ((None, [run]) if is_replaced else (run, []))
