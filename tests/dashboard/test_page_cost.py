"""The shortcuts that keep pages fast do not change what they show."""

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.defaults import list_unstaffed_rules
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.dashboard.overview import Overview
from apps.deployments.models import Environment
from apps.health.models import ProbeRound
from apps.health.samples.readings import get_current_errors
from apps.health.status import get_health
from apps.health.warning_kinds import WarningKind
from apps.incidents.events import NOTE_ADDED
from apps.releases.targets import get_eligibility
from apps.rollbacks.engine import worker
from apps.timeline.audit_log import SYSTEM, record_event
from tests.accounts.factories import PersonFactory
from tests.db_scans import DEPLOYMENTS, EVENTS, PROBE_ROUNDS, count_scanned_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.detection.support.failed_verification import fail
from tests.health.states import get_health_state
from tests.incidents.factories import IncidentFactory, record_probe_round
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.support.clients import sign_in

MAX_APPROVAL_PAGE_QUERIES = 62
OK, FAILED, UNMEASURED = (1, 0), (1, 1), (0, 0)  # the requests and failures of a round


def create_probed_environment(rounds, **fields):
    """Create an environment with probe rounds ten seconds apart, newest first."""
    environment = EnvironmentFactory(**fields)
    now = timezone.now()
    ProbeRound.objects.bulk_create(
        ProbeRound(
            organisation_id=environment.organisation_id,
            environment=environment,
            at=now - timedelta(seconds=10 * index),
            requests=requests,
            failures=failures,
        )
        for index, (requests, failures) in enumerate(rounds)
    )
    return environment


@pytest.mark.parametrize(
    ("rounds", "state"),
    [
        pytest.param([OK] * 40, "in_order", id="healthy"),
        pytest.param([FAILED] + [OK] * 40, "broken", id="latest round failed"),
        pytest.param(([OK] * 9 + [FAILED]) * 3, "broken", id="intermittent"),
        pytest.param([OK] * 30 + [FAILED], "in_order", id="failure before the window"),
        pytest.param([OK] * 10 + [FAILED] * 10, "in_order", id="recovered"),
        pytest.param([UNMEASURED] + [OK] * 10, "unmeasured", id="latest round measured nothing"),
    ],
)
def test_paginated_overview_agrees_with_the_environments_own_health(db, monkeypatch, rounds, state):
    monkeypatch.setattr("apps.dashboard.overview.MAX_LISTED_ENVIRONMENTS", 1)
    environment = create_probed_environment(rounds)
    EnvironmentFactory(service=environment.service, name="staging", kind="staging")
    expected = get_health(environment)

    overview = Overview(environment.organisation_id, FULL_VISIBILITY)

    assert get_health_state(overview.health[environment.pk]) == get_health_state(expected) == state
    assert overview.health[environment.pk].synthetic_error_percent == expected.synthetic_error_percent
    assert [row.health for row in overview.environment_rows] == [expected]


def test_paginated_overview_reads_host_reports_once(regions, monkeypatch):
    def count_queries(reporting):
        report = {"at": timezone.now().isoformat(), "live_problem": "Service web is unhealthy."}
        Environment.objects.filter(pk__in=[row.pk for row in reporting]).update(host_report=report)
        overview = Overview(regions[0].organisation_id, FULL_VISIBILITY)
        with CaptureQueriesContext(connection) as queries:
            assert overview.environment_rows[0].health.has_warning(WarningKind.UNSTABLE)
        assert sum(health.has_warning(WarningKind.UNSTABLE) for health in overview.health.values()) == len(reporting)
        assert sum("restarted_at" in query["sql"] for query in queries) == 1
        return len(queries)

    monkeypatch.setattr("apps.dashboard.overview.MAX_LISTED_ENVIRONMENTS", 1)

    assert count_queries(regions[:1]) == count_queries(regions)


def test_long_list_has_the_same_targets_and_statuses(scenario, monkeypatch):
    def describe_rows():
        rows = Overview(scenario.incident.organisation_id, FULL_VISIBILITY).environment_rows
        deployments = [deployment for row in rows for deployment in (row.summary.live, row.summary.rollback_target)]
        return [(deployment, get_eligibility(deployment)) for deployment in deployments if deployment]

    expected = describe_rows()
    monkeypatch.setattr("apps.core.database_functions.MIN_INLINED_ROWS", 1)

    assert len(expected) == 2
    assert describe_rows() == expected


def test_ranking_loads_one_round_of_a_healthy_environment(db):
    environment = create_probed_environment([OK] * 40)

    assert get_current_errors([environment], count_requests=False)[environment.pk].total.request_count == 1
    assert get_current_errors([environment], count_requests=True)[environment.pk].total.request_count == 30


@pytest.mark.parametrize("enable_seqscan", ["on", "off"])
def test_scans_of_a_table_and_of_an_index_are_both_counted(db, enable_seqscan):
    create_probed_environment([OK] * 40)
    with connection.cursor() as cursor:
        cursor.execute("SELECT set_config('enable_seqscan', %s, true)", [enable_seqscan])
        with count_scanned_rows() as scanned_rows:
            cursor.execute(f"SELECT requests AS seqscan_{enable_seqscan} FROM checks_proberound ORDER BY id")

    assert scanned_rows[PROBE_ROUNDS] >= 40
    assert scanned_rows[EVENTS] == scanned_rows[DEPLOYMENTS] == 0


def test_finding_default_rules_skips_unrelated_events(db):
    incident, note_count = IncidentFactory(), 200
    create_missing_rules(incident.organisation)
    for _ in range(note_count):
        record_event(NOTE_ADDED, incident, by=SYSTEM, incident=incident, note="Restarted the workers.")
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL enable_seqscan = off")  # Postgres prefers one for a table as small as this

    with count_scanned_rows() as scanned_rows:
        assert list_unstaffed_rules(incident.organisation)

    assert scanned_rows[EVENTS] < note_count


def test_incident_page_with_a_pending_approval_has_bounded_queries(scenario, django_assert_max_num_queries):
    scenario.propose(ONLY_HOSTING)
    worker.write_heartbeat()
    browser = sign_in(scenario.ava)
    url = scenario.incident.get_absolute_url()
    browser.get(url)

    with django_assert_max_num_queries(MAX_APPROVAL_PAGE_QUERIES):
        assert "data-approve>" in browser.get(url).text


def test_failure_costs_the_same_queries_in_ten_environments_as_in_one(add_regions):
    def count_queries(part):
        counts = []
        for service in (small, large):
            url = f"/services/{service.slug}/{part}"
            assert browser.get(url).status_code == 200  # fills the caches
            with CaptureQueriesContext(connection) as queries:
                browser.get(url)
            counts.append(len(queries))
        return counts

    small = ServiceFactory(slug="one")
    large = ServiceFactory(slug="ten", organisation=small.organisation)
    environments = add_regions(small, ["eu"]) + add_regions(large, [f"eu-{number}" for number in range(10)])
    browser = sign_in(PersonFactory(organisation=small.organisation, roles=["incident-commander"]))
    for environment in environments:
        record_probe_round(environment, failures=10)
        fail(environment.live)

    assert browser.get("/services/ten/matrix/").text.count('data-next-step="faulty_release"') == 10
    for part in ("", "matrix/", "state/"):
        with_one, with_ten = count_queries(part)
        assert with_ten == with_one, part


def test_histories_that_load_together_keep_their_own_rows_and_risks(regions, commander):
    migrated, migration = regions[1], {"id": "0042_drop_note", "kind": "breaking", "reversible": False}
    migrated.deployments.filter(pk=migrated.live_id).update(migrations=[migration])

    response = sign_in(commander).get("/services/uploads/")

    for history, environment in zip(response.context["histories"], regions, strict=True):
        assert [row.target.deployment for row in history.rows] == list(environment.deployments.order_by("-deployed_at"))
    sections = response.text.split('id="history-')[1:]
    assert ["Schema risk" in section for section in sections] == [False, True, False]
