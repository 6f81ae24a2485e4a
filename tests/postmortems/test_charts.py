"""A post-mortem's charts outlive the samples, and its figures describe one incident."""

from datetime import timedelta

import pytest

from apps.accounts.permissions import Visibility
from apps.health.models import ProbeRound
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import copy_for_viewer
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.metrics.definitions import METRICS, SUCCESS_RATE
from apps.postmortems import charts, lifecycle
from apps.postmortems.document import render_metrics_table
from apps.postmortems.draft import ADVERSE_OUTCOMES
from apps.timeline.consumers import consume_events
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.postmortems.support.samples import add_samples

pytestmark = [pytest.mark.core, pytest.mark.django_db(transaction=True)]


def test_chart_is_published_internally_after_the_samples_are_deleted(incident, environment, ian, tom, browser_for):
    add_samples(environment, incident.started_at)
    consume_events()
    ProbeRound.objects.all().delete()
    postmortem = lifecycle.start(incident, by=ian)
    lifecycle.publish(lifecycle.review(postmortem, by=tom, number=1), by=tom, number=1)
    browser = browser_for(ian)
    response = browser.get(postmortem.get_absolute_url())
    assert [max(rate or 0 for _, rate in chart.points) for chart in response.context["charts"]] == [40]
    assert "data-error-chart" in response.text
    assert "data-error-chart" not in browser.get(f"{postmortem.get_absolute_url()}public/").text


def test_merged_environment_has_a_chart_for_viewers_with_access(incident, environment, ian, tom):
    other = EnvironmentFactory(service=environment.service, name="europe")
    add_samples(other, incident.started_at)
    duplicate = incidents.resolve(IncidentFactory(environment=other, by=ian), by=ian, anyway=True)
    consume_events()
    ProbeRound.objects.all().delete()
    merging.merge(duplicate, incident, by=ian)
    survivor = Incident.objects.get(pk=incident.pk)
    revision = lifecycle.review(lifecycle.start(survivor, by=ian), by=tom, number=1).latest_revision
    assert [chart.environment_id for chart in charts.get_charts(survivor, revision)] == [other.pk]
    restricted = copy_for_viewer(survivor, Visibility(environments=frozenset({environment.pk})))
    assert charts.get_charts(restricted, revision) == []


def test_rates_and_missing_values_are_left_out(incident):
    rows = render_metrics_table(incident).splitlines()[2:]
    assert [row.split("|")[1].strip() for row in rows] == ["Time to declare", "Time to close", "Affected users"]
    assert {*ADVERSE_OUTCOMES, SUCCESS_RATE.name} == {metric.name for metric in METRICS if metric.is_ratio}


def test_time_to_close_agrees_with_the_summary(incident, ian):
    Incident.objects.update(started_at=incident.resolved_at - timedelta(seconds=189.4))
    incident.refresh_from_db()
    assert "after 3m 9s" in lifecycle.start(incident, by=ian).latest_revision.summary
    assert "| Time to close | 3m 9s |" in render_metrics_table(incident)
