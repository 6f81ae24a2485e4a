"""Scheduled deployment freezes at the gate, in the API, on pages, on the command line and in the calendar feed."""

from datetime import UTC, datetime, timedelta
from io import StringIO

import icalendar
import pytest
from django.core.management import CommandError, call_command
from django.db import IntegrityError, transaction
from django.test import Client

from apps.accounts.grants import create_group
from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.core.clock import database_now, frozen_at
from apps.core.exceptions import ForbiddenError
from apps.deployments.freezes import lifting
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Freeze, ScheduleInput
from apps.deployments.services import archiving
from apps.drills import calendar_feed
from apps.readiness.deploy_gate import check_no_freeze
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

TICK = timedelta(microseconds=1)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
WEEK = timedelta(weeks=1)
WEEKEND = {
    "stops": "deployments",
    "scope": "organisation",
    "reason": "Quiet period",
    "starts_at": "2090-01-06T18:00:00+01:00",
    "ends_at": "2090-01-09T08:00:00+01:00",
    "time_zone": "Europe/Berlin",
    "repeat": "weekly",
}
WEEKEND_START = datetime(2090, 1, 6, 17, tzinfo=UTC)
WEEKEND_END = datetime(2090, 1, 9, 7, tzinfo=UTC)


def schedule_freeze(person, starts_in=-HOUR, repeat="weekly", scope="organisation", **target):
    """Schedule a three-hour freeze, which by default is in effect."""
    start = database_now() + starts_in
    schedule = ScheduleInput(start, start + 3 * HOUR, "UTC", repeat)
    return start_freeze(
        person.organisation,
        by=person,
        stops="deployments",
        scope=scope,
        reason="Quiet period",
        schedule=schedule,
        **target,
    )


def list_gate_reasons(environment, at=None):
    with frozen_at(at or database_now()):
        return [reason.text for reason in check_no_freeze(environment.service, environment, "v1", "")]


def post(person, path, **body):
    return make_api_client(person).post(f"/api/v1/freezes{path}", body, content_type="application/json")


def approve_lift(freeze, person):
    freeze.refresh_from_db()
    cast_vote(freeze.approval_request, Ballot("approve", freeze.approval_request.content_hash), by=person)


def run_command(command, person, *arguments):
    output = StringIO()
    call_command(command, "--user", person.email, "--stops=deployments", "--reason=Hotfix", *arguments, stdout=output)
    return output.getvalue()


def fetch_feed_events(person):
    response = Client().get(calendar_feed.build_url(calendar_feed.create(by=person, name="Phone")))
    return icalendar.Calendar.from_ical(response.content).walk("VEVENT")


@pytest.mark.parametrize("repeat", [None, "weekly"])
def test_gate_is_exact_at_the_boundaries_without_a_worker(production, ivo, repeat):
    response = post(ivo, "", **{**WEEKEND, "repeat": repeat})
    assert response.json()["state"] == "scheduled"
    added_later = EnvironmentFactory(service=production.service, name="eu")
    for environment in (production, added_later):
        assert not list_gate_reasons(environment, WEEKEND_START - TICK)
        assert "ends Mon 2090-01-09 08:00 Europe/Berlin" in list_gate_reasons(environment, WEEKEND_START)[0]
        assert list_gate_reasons(environment, WEEKEND_END - TICK)
        assert not list_gate_reasons(environment, WEEKEND_END)
        assert bool(list_gate_reasons(environment, WEEKEND_START + WEEK)) == bool(repeat)


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"stops": "rollbacks"}, "stops"),
        ({"ends_at": WEEKEND["starts_at"]}, "ends_at"),
        ({"ends_at": None}, "ends_at"),
        ({"ends_at": "2090-01-13T18:00:00+01:00"}, "ends_at"),
        ({"starts_at": None}, "starts_at"),
        ({"starts_at": "2090-01-06T18:00"}, "starts_at"),
        ({"starts_at": None, "repeat": None, "ends_at": "2020-01-01T00:00Z"}, "ends_at"),
        ({"time_zone": "Europe"}, "time_zone"),
        ({"repeat": "hourly"}, "repeat"),
        ({"repeat": None, "repeat_until": "2091-01-01"}, "repeat"),
        ({"repeat_until": "2090-01-05"}, "repeat_until"),
    ],
)
def test_invalid_schedule_names_the_field(ivo, changes, field):
    response = post(ivo, "", **{**WEEKEND, **changes})
    assert response.status_code == 422
    assert response.json()["field"] == field
    assert not Freeze.objects.exists()


@pytest.mark.parametrize("changes", [{"stops": "rollbacks"}, {"ends_at": None}, {"starts_at": WEEKEND_START}])
def test_database_rejects_invalid_schedule(ivo, changes):
    schedule_freeze(ivo)
    with pytest.raises(IntegrityError), transaction.atomic():
        Freeze.objects.update(**changes)


@pytest.mark.parametrize("series", [False, True])
def test_second_person_lifts_an_occurrence_or_the_series(production, ivo, ada, series):
    freeze = schedule_freeze(ivo)
    assert post(ivo, f"/{freeze.pk}/lifting", reason="Hotfix", series=series).status_code == 202
    with pytest.raises(ForbiddenError):
        approve_lift(freeze, ivo)
    assert list_gate_reasons(production)
    approve_lift(freeze, ada)
    assert not list_gate_reasons(production)
    assert bool(list_gate_reasons(production, freeze.starts_at + WEEK)) != series


def test_skipping_a_later_occurrence_keeps_the_others(production, ivo, ada):
    freeze = schedule_freeze(ivo)
    path = f"/{freeze.pk}/lifting"
    start = freeze.starts_at + WEEK
    assert post(ivo, path, reason="Launch", occurrence=start + HOUR).status_code == 422
    assert post(ivo, path, reason="Launch", occurrence=start, series=True).status_code == 422
    post(ivo, path, reason="Launch", occurrence=start)
    approve_lift(freeze, ada)
    assert [len(list_gate_reasons(production, at)) for at in (start - WEEK, start, start + WEEK)] == [1, 0, 1]


def test_overlapping_freeze_outlasts_a_lift(production, ivo, ada):
    freeze = schedule_freeze(ivo, repeat="")
    schedule_freeze(ivo)
    assert len(list_gate_reasons(production)) == 2
    lifting.request_lift(freeze, by=ivo, reason="Hotfix")
    approve_lift(freeze, ada)
    assert len(list_gate_reasons(production)) == 1


def test_stale_request_cannot_lift_what_a_newer_one_names(production, ivo, ada):
    freeze = schedule_freeze(ivo)
    stale_request = lifting.request_lift(freeze, by=ivo, reason="Hotfix")
    with frozen_at(freeze.ends_at + HOUR):
        lifting.request_lift(freeze, by=ivo, reason="No longer needed", series=True)
    with raises_code("request_replaced"):
        cast_vote(stale_request, Ballot("approve", stale_request.content_hash), by=ada)
    assert list_gate_reasons(production)


def test_only_the_author_cancels_before_the_start(production, ivo, ada, sam, mallory):
    freeze = schedule_freeze(ivo, starts_in=DAY)
    lift_request = lifting.request_lift(freeze, by=ada, reason="Launch")
    responses = [post(person, f"/{freeze.pk}/cancellation", reason="Typo") for person in (mallory, sam, ada, ivo, ivo)]
    assert [response.status_code for response in responses] == [404, 403, 403, 200, 409]
    assert not list_gate_reasons(production, freeze.starts_at)
    lift_request.refresh_from_db()
    assert lift_request.state == "void"


@pytest.mark.parametrize("since_start", [timedelta(0), DAY])
def test_started_series_cannot_be_cancelled_even_between_occurrences(ivo, since_start):
    freeze = schedule_freeze(ivo, starts_in=DAY)
    with frozen_at(freeze.starts_at + since_start), pytest.raises(ForbiddenError):
        lifting.cancel_own_freeze(freeze, by=ivo, reason="Hotfix")


@pytest.mark.parametrize(("offset", "state"), [(-HOUR, "scheduled"), (HOUR, "active"), (DAY, "ended")])
def test_pages_and_api_agree_with_the_gate(production, ada, offset, state):
    freeze = schedule_freeze(ada, starts_in=DAY, repeat="")
    browser = sign_in(ada)
    api = make_api_client(ada)
    is_active = state == "active"
    with frozen_at(freeze.starts_at + offset):
        assert (freeze.reason in browser.get("/services/portal/").text) == is_active
        assert api.get("/api/v1/freezes", {"active": is_active}).json()["items"][0]["state"] == state
        page = browser.get("/freezes/")
    assert bool(page.context["freeze_rows"]) == is_active
    assert bool(page.context["past_freezes"]) == (state == "ended")


def test_ended_freeze_cannot_be_lifted(ivo, ada):
    freeze = schedule_freeze(ivo, repeat="")
    with frozen_at(freeze.ends_at), raises_code("already_ended"):
        lifting.request_lift(freeze, by=ivo, reason="Hotfix")


def test_commands_schedule_in_the_given_zone_and_cancel(ivo):
    times = ["--starts-at=2090-01-06T18:00", "--ends-at=2090-01-09T08:00", "--time-zone=Europe/Berlin"]
    for invalid_option in ("--all", "--ends-at=soon", "--time-zone=Mars"):
        with pytest.raises(CommandError):
            run_command("freeze", ivo, *times, invalid_option)
    run_command("freeze", ivo, *times, "--repeat=weekly")
    freeze = Freeze.objects.get(starts_at=WEEKEND_START, ends_at=WEEKEND_END)
    with pytest.raises(CommandError, match=str(freeze.pk)):
        run_command("unfreeze", ivo)
    run_command("unfreeze", ivo, f"--id={freeze.pk}", "--cancel")
    assert Freeze.objects.get().is_cancelled


def test_unfreeze_reuses_only_a_request_of_the_same_extent(production, ivo, ada):
    freeze = schedule_freeze(ivo)
    run_command("unfreeze", ivo)
    with pytest.raises(CommandError, match="already awaiting"):
        run_command("unfreeze", ivo, "--series", "--approver", ada.email)
    assert "only the occurrence" in run_command("unfreeze", ivo, "--approver", ada.email)
    assert not list_gate_reasons(production)
    assert list_gate_reasons(production, freeze.starts_at + WEEK)


def test_expired_lift_request_is_neither_offered_nor_reused(production, ivo, ada):
    run_command("freeze", ivo)
    with frozen_at(database_now() - 2 * DAY):
        run_command("unfreeze", ivo)
    assert sign_in(ada).get("/freezes/").context["freeze_rows"][0].approval_request is None
    assert make_api_client(ada).get("/api/v1/freezes").json()["items"][0]["approval"] is None
    run_command("unfreeze", ivo, "--approver", ada.email)
    assert not list_gate_reasons(production)


def test_feed_lists_remaining_occurrences_without_reasons(production, ivo, ada, sam, mallory):
    freeze = schedule_freeze(ivo, scope="environment", environment=production)
    events = fetch_feed_events(ivo)
    assert events[1].start == freeze.starts_at + WEEK
    assert events[1]["SUMMARY"] == "Deployment freeze: portal production"
    assert len({event["UID"] for event in events}) == len(events) > 52
    assert freeze.reason not in str(events)
    assert fetch_feed_events(mallory) == []
    assert list(calendar_feed.iter_freeze_events(sam, database_now())) == []

    lifting.request_lift(freeze, by=ivo, reason="Hotfix")
    approve_lift(freeze, ada)
    assert fetch_feed_events(ivo)[0]["UID"] == events[1]["UID"]


def test_archiving_and_restoring_does_not_remove_a_freeze(production, ada):
    schedule_freeze(ada, scope="environment", environment=production)
    archiving.archive_environment(production, by=ada)
    assert fetch_feed_events(ada) == []
    archiving.restore_environment(production, by=ada)
    assert list_gate_reasons(production)


def test_service_grant_shows_only_the_freezes_of_its_environments(mavericks, production, ivo):
    hidden_environment = EnvironmentFactory(service=ServiceFactory(organisation=mavericks, slug="billing"))
    for environment in (production, hidden_environment):
        schedule_freeze(ivo, repeat="", scope="environment", environment=environment)
    role = RoleFactory(organisation=mavericks)
    role.group = create_group(role)
    role.save()
    grant(role, SEE, SEE_INTERNAL, service=production.service)
    member = PersonFactory(organisation=mavericks, roles=[role.slug])
    events = calendar_feed.iter_freeze_events(member, database_now())
    assert [event.summary for event in events] == ["Deployment freeze: portal production"]


def test_internal_access_to_one_service_does_not_reveal_the_freezes_of_another(mavericks, production, ivo):
    schedule_freeze(ivo, scope="environment", environment=production)
    schedule_freeze(ivo, scope="service", service=production.service)
    role = RoleFactory(organisation=mavericks)
    role.group = create_group(role)
    role.save()
    grant(role, SEE, service=production.service)
    grant(role, SEE, SEE_INTERNAL, service=ServiceFactory(organisation=mavericks))
    member = PersonFactory(organisation=mavericks, roles=[role.slug])
    assert make_api_client(member).get("/api/v1/freezes").json()["items"] == []
    assert sign_in(member).get("/freezes/").context["freeze_rows"] == []
    assert list(calendar_feed.iter_freeze_events(member, database_now())) == []


def test_page_offers_cancellation_during_a_vote(ivo, ada):
    freeze = schedule_freeze(ivo, starts_in=DAY)
    lifting.request_lift(freeze, by=ivo, reason="Launch")
    url = f"/freezes/{freeze.pk}/cancellation/"
    assert url in sign_in(ivo).get("/freezes/").text
    assert url not in sign_in(ada).get("/freezes/").text


def test_cancellation_voids_a_request_opened_while_it_waited_for_the_lock(ivo, ada, monkeypatch):
    freeze = schedule_freeze(ivo, starts_in=DAY)
    lock_freeze = lifting._lock_freeze

    def request_lift_then_lock(freeze):
        monkeypatch.setattr(lifting, "_lock_freeze", lock_freeze)  # the request takes the same lock
        lifting.request_lift(freeze, by=ada, reason="Launch")
        return lock_freeze(freeze)

    monkeypatch.setattr(lifting, "_lock_freeze", request_lift_then_lock)
    lifting.cancel_own_freeze(freeze, by=ivo, reason="Typo")
    assert Freeze.objects.get().approval_request.state == "void"
