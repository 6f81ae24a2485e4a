"""An incident's start is a measured one or a person's. Otherwise only its declaration is dated."""

import pytest
from django.db import transaction

from apps.health.conditions import Sighting, record_conditions
from apps.health.models import ConditionKind
from apps.incidents import lifecycle
from apps.incidents.lifecycle.merging import merge
from apps.incidents.models import Incident, StartSource
from apps.postmortems.draft import build_initial_content
from apps.postmortems.facts import load_facts
from tests.health.support.evidence import deploy, seconds_ago
from tests.incidents.factories import IncidentFactory
from tests.incidents.support.recoveries import FIGURES


@transaction.atomic
def open_condition(environment, since, *, kind=ConditionKind.CHECKS, seen_ago=0):
    record_conditions(environment, kind, [Sighting("/", since, FIGURES)], seconds_ago(seen_ago))


@pytest.mark.parametrize("failed_ago", [300, 610])
def test_start_is_that_of_the_open_breach_but_not_before_the_release(environment, failed_ago):
    deploy(environment, "v2", ago=600)
    since = seconds_ago(failed_ago)
    open_condition(environment, since)
    incident = IncidentFactory(environment=environment)
    assert (incident.started_at, incident.start_source) == (max(since, environment.live_since), StartSource.MEASURED)


@pytest.mark.parametrize(
    ("failed_ago", "seen_ago", "kind"),
    [(9000, 0, ConditionKind.CHECKS), (3000, 2000, ConditionKind.CHECKS), (300, 0, ConditionKind.USER_REPORT)],
    ids=["earlier release", "not seen lately", "not measured"],
)
def test_other_conditions_give_no_start(environment, failed_ago, seen_ago, kind):
    deploy(environment, "v2", ago=3600)
    open_condition(environment, seconds_ago(failed_ago), kind=kind, seen_ago=seen_ago)
    assert IncidentFactory(environment=environment).start_source == StartSource.DECLARED


def test_stated_start_overrules_the_measured_one(environment):
    open_condition(environment, seconds_ago(300))
    stated = seconds_ago(100)
    incident = IncidentFactory(environment=environment, started_at=stated)
    assert (incident.started_at, incident.start_source) == (stated, StartSource.STATED)


def test_declaration_is_not_called_a_start_until_a_user_states_one(environment, ian, browser_for, api_client_for):
    incident = lifecycle.resolve(IncidentFactory(environment=environment), by=ian)
    html = browser_for(ian).get(incident.get_absolute_url()).text
    assert "<dt>Declared</dt>" in html
    assert "since it was declared" in html
    assert api_client_for(ian).get(f"/incidents/{incident.pk}").json()["start_source"] == "declared"
    summary = build_initial_content(incident)["summary"]
    assert ". Declared " in summary
    assert "from the declaration" in summary
    assert not getattr(load_facts(incident).time_to_detect, "value_label", "")

    lifecycle.correct(incident, by=ian, started_at=seconds_ago(60))
    assert "<dt>Started</dt>" in browser_for(ian).get(incident.get_absolute_url()).text


def test_merge_takes_the_source_with_the_start(environment, ian):
    duplicate, survivor = IncidentFactory(environment=environment), IncidentFactory(environment=environment)
    merge(duplicate, survivor, by=ian)
    survivor = Incident.objects.get(pk=survivor.pk)
    assert (survivor.started_at, survivor.start_source) == (duplicate.started_at, StartSource.DECLARED)
