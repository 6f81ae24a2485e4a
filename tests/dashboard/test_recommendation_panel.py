"""The recommendation shows what is stored, and claims nothing that only a plan can show."""

import pytest
from django.urls import reverse

from apps.deployments.models import Deployment
from apps.incidents import lifecycle
from apps.playbooks.definition import Symptom
from apps.playbooks.matrix import Symptoms
from apps.rollbacks.advice.advisor import assess_incident
from apps.web.decision_panel import NO_CHANGE, UNKNOWN, Facet, Signal
from tests.detection.conftest import calm_scenario
from tests.detection.support.failed_verification import add_person
from tests.health.support.evidence import deploy, record_rounds
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.rollbacks.support.schema_conflicts import migrate_with_live_release, publish_restore_playbook
from tests.support.clients import sign_in

__all__ = ["calm_scenario"]


def get_panel(person, incident):
    return sign_in(person).get(incident.get_absolute_url()).context["situation"].next.panel


def test_signals_compare_each_failing_path_with_the_previous_release_and_stay_current(db):
    environment = create_production_environment()
    deploy(environment, "v1", ago=7200)
    record_rounds(environment, "....", ago=700, other_paths=1)
    deploy(environment, "v2", ago=600)
    record_rounds(environment, "x" * 20, other_paths=1)
    incident, person = IncidentFactory(environment=environment), add_person(environment)

    why = get_panel(person, incident).why
    update = sign_in(person).get(reverse("incidents:chart", args=[incident.pk])).text

    assert why.signals == (Signal("Error rate", "0%", "50%"), Signal("Errors on /login", "0%", "100%"))
    assert "Errors on /login" in update.split(f"data-signals-of='{why.signals_key}'")[1]


def test_rollback_states_stored_losses_and_leaves_the_rest_unknown(calm_scenario):
    Deployment.objects.filter(pk=calm_scenario.bad.pk).update(flags=[], losses=["New carts are lost."])

    panel = get_panel(calm_scenario.rae, IncidentFactory(environment=calm_scenario.environment))

    (transition,) = panel.changes.transitions
    assert (transition.source, transition.target, panel.primary.label) == ("v2.31.0", "v2.30.4", "Roll back")
    assert [risk.headline for risk in panel.risks.severe] == ["New carts are lost."]
    assert panel.changes.facets.variables == panel.changes.facets.flags == UNKNOWN
    assert NO_CHANGE not in [facet for *_, facet in panel.changes.facets.rows]


def test_schema_conflict_is_a_risk_of_the_playbook_that_changes_the_database(calm_scenario):
    migrate_with_live_release(calm_scenario)
    publish_restore_playbook(calm_scenario)

    panel = get_panel(calm_scenario.rae, IncidentFactory(environment=calm_scenario.environment))

    assert panel.changes.facets.database == Facet("Changed by the playbook", "warning")
    assert panel.risks.ranked[0].code == "schema_incompatible"


@pytest.mark.parametrize(
    ("live_hours", "fields", "pattern", "is_rollback"),
    [
        pytest.param(72, {}, "....", False, id="established"),
        pytest.param(2, {}, "....", True, id="recent"),
        pytest.param(72, {}, "x" * 20, True, id="failing"),
        pytest.param(72, {}, "", True, id="unmeasured"),
        pytest.param(72, {"verification_state": "pending"}, "....", True, id="unverified"),
    ],
)
def test_report_about_an_established_release_does_not_lead_with_a_rollback(
    db, live_hours, fields, pattern, is_rollback
):
    environment = create_production_environment()
    earlier, live = deploy(environment, "v1", ago=96 * 3600), deploy(environment, "v2", ago=live_hours * 3600)
    Deployment.objects.filter(pk=earlier.pk).update(verification_state="verified")
    Deployment.objects.filter(pk=live.pk).update(**{"verification_state": "verified"} | fields)
    record_rounds(environment, pattern)
    incident = IncidentFactory(environment=environment)

    panel = get_panel(add_person(environment), incident)

    assert assess_incident(incident, Symptoms()).recommends_option is is_rollback
    assert assess_incident(incident, Symptoms(wrong=Symptom.ERRORS)).recommends_option
    assert panel.header.title == (f"Roll back {environment} to v1" if is_rollback else "Find the cause")
    assert ("Roll back" in [action.label for action in panel.secondary]) is not is_rollback


def test_resolution_is_not_captioned_as_a_recommendation(db):
    environment = create_production_environment()
    person = add_person(environment, "incident-commander")
    incident = lifecycle.resolve(IncidentFactory(environment=environment), by=person)

    header = get_panel(person, incident).header

    assert (header.title, header.caption, header.at) == ("Resolved", "The incident ended", incident.resolved_at)
