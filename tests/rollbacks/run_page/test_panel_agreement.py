"""The recommendation, the proposal form and the approval say the same about the variables and the database."""

import pytest

from apps.deployments.models import Deployment
from apps.rollbacks.advice import proposal_preview
from apps.rollbacks.engine import worker
from apps.web.decision_panel import UNKNOWN, Facet
from tests.detection.conftest import calm_scenario
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.schema_conflicts import migrate_with_live_release
from tests.support.clients import sign_in

__all__ = ["calm_scenario"]

MANUAL_STEP = "  - {name: Fix the server, manual: Fix it.}\n"


@pytest.fixture
def outage(calm_scenario):
    """The scenario with an incident that has just been declared."""
    calm_scenario.incident = IncidentFactory(environment=calm_scenario.environment)
    return calm_scenario


def get_form_facets(scenario):
    query = {"incident": scenario.incident.pk, "playbook": "only-hosting", "target": scenario.good.pk}
    return sign_in(scenario.rae).get("/rollbacks/new/", query).context["panel"].changes.facets


def get_unplanned_form_facets(scenario, monkeypatch):
    def time_out(*args, **kwargs):
        raise TimeoutError

    with monkeypatch.context() as patch:
        patch.setattr(proposal_preview, "build_plan", time_out)
        return get_form_facets(scenario)


def get_approval_facets(scenario, playbook=ONLY_HOSTING):
    url = scenario.propose(playbook).get_absolute_url()
    worker.write_heartbeat()
    return sign_in(scenario.ava).get(url).context["decision"].changes.facets


def list_facets(scenario, monkeypatch):
    """Return those of the recommendation, of the form with and without a plan, and of the approval."""
    scenario.publish(ONLY_HOSTING)
    page = sign_in(scenario.rae).get(scenario.incident.get_absolute_url())
    recommended = page.context["situation"].panel.decision.changes.facets
    forms = get_form_facets(scenario), get_unplanned_form_facets(scenario, monkeypatch)
    return [recommended, *forms, get_approval_facets(scenario)]


def store_configurations(scenario, good, bad):
    Deployment.objects.filter(pk=scenario.good.pk).update(configuration=good)
    Deployment.objects.filter(pk=scenario.bad.pk).update(configuration=bad)


@pytest.mark.parametrize(
    ("good", "bad", "expected"),
    [("a", "a", Facet("Same in both", "muted")), ("a", "b", Facet("Some differ")), ("", "", None)],
)
def test_variables_are_the_same_on_every_screen(outage, monkeypatch, good, bad, expected):
    store_configurations(outage, good, bad)

    assert [facets.variables for facets in list_facets(outage, monkeypatch)] == [expected] * 4


def test_equal_variables_do_not_hide_a_step_that_may_change_them(outage):
    store_configurations(outage, "a", "a")

    facets = get_approval_facets(outage, ONLY_HOSTING + MANUAL_STEP)

    assert facets.variables == Facet("Same in both, but a step may change them")


@pytest.mark.parametrize("migrations", [[], [{"id": "0042_add_note", "kind": "additive", "reversible": True}]])
def test_compatible_target_is_compatible_with_and_without_a_plan(outage, monkeypatch, migrations):
    Deployment.objects.filter(pk=outage.bad.pk).update(migrations=migrations, migrations_reported=True)

    recommended, *others = list_facets(outage, monkeypatch)

    assert [facets.database for facets in others] == [Facet("Compatible")] * 3
    # To save queries, a recommendation does not assess a target that has no sign of a database.
    assert recommended.database == (Facet("Compatible") if migrations else UNKNOWN)


def test_incompatible_target_is_at_risk_with_and_without_a_plan(outage, monkeypatch):
    migrate_with_live_release(outage)
    outage.publish(ONLY_HOSTING)

    screens = (
        get_form_facets(outage),
        get_unplanned_form_facets(outage, monkeypatch),
        get_approval_facets(outage),
    )

    assert {facets.database for facets in screens} == {Facet("May be incompatible with the target", "warning")}


def test_unreported_migrations_are_not_called_compatible(outage, monkeypatch):
    Deployment.objects.filter(pk=outage.bad.pk).update(migrations=[], migrations_reported=False)

    texts = [facets.database.text for facets in list_facets(outage, monkeypatch)]

    assert texts == ["Unknown", "Migrations unknown", "Unknown", "Migrations unknown"]
