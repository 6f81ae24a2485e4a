"""Measured outages on the public status page, their review, and the uptime that follows from them."""

from datetime import datetime, time, timedelta

import pytest
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import get_organisation_time_zone
from apps.accounts.permission_codes import DECLARE, SEE, SEE_INTERNAL
from apps.approvals.models import Rule
from apps.deployments.models import Environment
from apps.detection.alarms.verdicts import set_verdict
from apps.detection.models import IncidentDetection
from apps.incidents import lifecycle
from apps.incidents.impact import ImpactChange, set_impacts
from apps.incidents.lifecycle import corrections, merging
from apps.incidents.models import Incident
from apps.people.roles.changes import create_role
from apps.status_pages import events
from apps.status_pages.models import (
    Component,
    DailyCheckSummary,
    Maintenance,
    MaintenanceComponent,
    Outage,
    OutageDecision,
    PublicUpdateWaiver,
    StatusPage,
)
from apps.status_pages.status_page import outage_recording, public_page
from apps.status_pages.status_page.check_summaries import summarise_checks
from apps.status_pages.status_page.outages import review_outage
from apps.status_pages.status_page.uptime import list_histories
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.unannounced_incidents import mark_not_public
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.accounts.support.scoped_permissions import grant
from tests.communications.support.public import PAGE, amy, open_status_page
from tests.db_triggers import triggers_disabled
from tests.health.support.rounds import save_round
from tests.incidents.factories import IncidentFactory

__all__ = ["amy", "open_status_page"]
pytestmark = pytest.mark.usefixtures("open_status_page")
SHOWN_PROMPT, REVIEW_PROMPT = "The status page shows an outage", "Uptime is hidden until failed checks are reviewed"


class Site:
    """Stores a round of checks every 20 seconds, and runs the recorder after each. Time starts 10 minutes ago."""

    def __init__(self, environment, monkeypatch):
        self.environment = environment
        self.now = timezone.now() - timedelta(minutes=10)
        monkeypatch.setattr(outage_recording, "database_now", lambda: self.now)
        monkeypatch.setattr(outage_recording, "Now", lambda: self.now)

    def monitor(self, **settings):
        Environment.objects.filter(pk=self.environment.pk).update(
            public_url="https://shop.example", probe_settings=settings
        )

    def check(self, statuses, seconds=100, edge_failure=""):
        """`statuses` is the home page's status, or a status by path. None is a request that did not count."""
        statuses = statuses if isinstance(statuses, dict) else {"/": statuses}
        paths = {
            path: {"requests": 4, "failures": 4 * (status >= 400), "latency_ms": 5, "page": ""}
            for path, status in statuses.items()
            if status
        }
        for _ in range(seconds // 20):
            self.now += timedelta(seconds=20)
            save_round(
                self.environment,
                at=self.now,
                requests=sum(result["requests"] for result in paths.values()),
                failures=sum(result["failures"] for result in paths.values()),
                paths=paths,
                responses={path: {"status": status, "fingerprint": None} for path, status in statuses.items()},
                edge_failure=edge_failure,
            )
            outage_recording.record_outages()

    def fail_until_now(self, status=500):
        self.now = timezone.now() - timedelta(seconds=100)
        self.check(status)

    def declare(self, **fields):
        incident = IncidentFactory(environment=self.environment, **fields)
        Incident.objects.filter(pk=incident.pk).update(started_at=self.now)
        return Incident.objects.get(pk=incident.pk)

    @property
    def history(self):
        (history,) = list_histories(public_page.build_page(StatusPage.objects.get(), self.now))
        return history

    @property
    def state(self):
        return self.history.component.state

    @property
    def has_downtime(self):
        return self.history.uptime_percent < 100


@pytest.fixture
def site(environment, monkeypatch):
    site = Site(environment, monkeypatch)
    for age in (1, 2):
        summarise_day(environment, age)
    return site


def summarise_day(environment, age, failures=0):
    day = (timezone.now() - timedelta(days=age + 1)).date()
    DailyCheckSummary.objects.create(
        organisation=environment.organisation, environment=environment, date=day, requests=100, failures=failures
    )


def require_approval(environment, **conditions):
    Rule.objects.create(
        organisation=environment.organisation,
        name="Customer messages",
        kinds=["message.external"],
        required_approvers={"all_of": ["founder"]},
        due_minutes=5,
        **conditions,
    )


def test_unchanged_outage_is_extended_with_few_queries(site, django_assert_max_num_queries):
    site.check(500)
    with django_assert_max_num_queries(15):
        outage_recording.record_outages()
    assert site.state == "major_outage"


def test_sustained_outage_is_shown_until_the_checks_recover(site):
    site.check(500, seconds=40)
    assert site.state == "unknown"
    site.check(500, seconds=60)
    assert (site.state, site.has_downtime) == ("major_outage", True)
    last_failure = site.now

    site.check(200)

    outage = Outage.objects.get()
    assert (site.state, site.has_downtime, outage.is_ongoing) == ("working", True, False)
    assert (outage.since, outage.until) == (last_failure - timedelta(seconds=80), last_failure + timedelta(seconds=20))
    assert site.history.day_counts["major_outage"]
    assert not outage_recording.get_failing_conditions().exists()
    assert not outage_recording.get_ongoing_outages().exists()


@pytest.mark.parametrize("may_review", [True, False])
def test_responder_who_may_not_post_updates_has_a_link_to_an_ended_outage(site, browser_for, environment, may_review):
    site.fail_until_now()
    site.check(200)
    link = f'href="{reverse("status_pages:outages")}"'
    role = create_role(environment.organisation, by=SYSTEM, name="Contractor", duties="", permission_codes=[])
    person = PersonFactory(organisation=environment.organisation, roles=[role.slug])
    grant(role, SEE, SEE_INTERNAL, *([DECLARE] if may_review else []), service=environment.service)
    browser = browser_for(person)
    assert (link in browser.get("/").text) == may_review
    review_url = reverse("status_pages:review_outage", args=[Outage.objects.get().pk])
    assert (review_url in browser.get(reverse("status_pages:outages")).text) == may_review


def test_page_banner_and_responder_see_the_same_outage(site, client, browser_for, ian):
    incident = site.declare(severity="P1")  # not visible to customers, which is only the form's default
    site.fail_until_now()

    html, banner = client.get(PAGE).text, client.get(f"{PAGE}banner.json").json()
    assert "Major outage: The portal" in html
    assert incident.title not in html
    assert (banner["state"], banner["incidents"]) == ("failing", [])
    assert [(row["component"], row["impact"]) for row in banner["outages"]] == [("The portal", "major_outage")]
    assert "data-public-outage" in render_to_string("status_pages/_incident_updates.html", {"incident": incident})
    browser = browser_for(ian)
    assert SHOWN_PROMPT in browser.get("/").text
    url = reverse("status_pages:review_outage", args=[Outage.objects.get().pk])
    assert url in browser.get(reverse("status_pages:outages")).text

    assert browser.post(url, {"decision": "other"}).status_code == 422
    assert browser.post(url, {"decision": "false_positive"}).status_code == 302

    assert "Status unknown: The portal" in client.get(PAGE).text
    assert Event.objects.get(kind=events.OUTAGE_REVIEWED.name).actor == ian


@pytest.mark.parametrize(
    ("statuses", "headers", "edge_failure", "expected"),
    [
        ({"/": 200, "/cart": 500}, [], "", "partial_outage"),
        ({"/": 500, "/cart": 500}, ["X-Bypass"], "", "major_outage"),
        ({"/": 500, "/cart": 200}, ["/cart Authorization"], "", "major_outage"),
        ({"/": None}, [], "certificate_expired", "major_outage"),
        ({"/": 200, "/cart": 500}, ["/cart Authorization"], "", "unknown"),
        ({"/": 500}, ["Cookie"], "", "unknown"),
        ({"/": 200, "/cart": 401}, [], "", "unknown"),
        *(({"/": None}, [], cause, "unknown") for cause in ("dns", "network", "policy", "certificate_untrusted")),
    ],
)
def test_only_what_visitors_get_is_an_outage(site, statuses, headers, edge_failure, expected):
    site.monitor(paths=list(statuses), header_names=headers)
    site.check(statuses, edge_failure=edge_failure)
    assert (site.state, Outage.objects.exists()) == (expected, expected != "unknown")


def test_gap_in_the_checks_is_no_outage_and_keeps_the_decision(site, ian):
    site.check(500)
    site.now += timedelta(minutes=4)
    assert site.state == "unknown"
    review_outage(Outage.objects.get(), by=ian, decision=OutageDecision.NOT_PUBLIC)

    site.check(500)

    first, second = Outage.objects.order_by("since")
    assert second.since - first.until > timedelta(minutes=4)
    assert (site.state, second.decision) == ("unknown", "not_public")


def test_maintenance_is_no_outage_until_it_overruns(site, environment):
    organisation, ends_at = environment.organisation, site.now + timedelta(seconds=110)
    maintenance = Maintenance.objects.create(organisation=organisation, starts_at=site.now, ends_at=ends_at)
    MaintenanceComponent.objects.create(
        organisation=organisation, maintenance=maintenance, component=Component.objects.get()
    )
    site.check(503)
    assert (site.state, Outage.objects.exists()) == ("maintenance", False)
    site.check(503)
    assert site.state == "major_outage"
    assert Outage.objects.get().since > ends_at


@pytest.mark.parametrize("reason", ["undecided", "off", "approval"])
def test_hidden_outage_withholds_the_uptime_until_it_is_published(site, environment, ian, reason):
    if reason == "approval":
        require_approval(environment, severities=["P2"])
    else:
        StatusPage.objects.update(shows_outages=None if reason == "undecided" else False)
    incident = site.declare(severity="P1")
    site.check(500)
    assert (site.state, site.history.uptime_percent) == ("unknown", None)

    post_update(incident, by=ian, audience="public", text="Links fail.")

    assert site.has_downtime


def test_outage_cannot_be_published_without_a_required_approval(site, environment, api_client_for, ian):
    require_approval(environment)
    site.fail_until_now()
    api = api_client_for(ian)
    (outage,) = api.get("/status-page/outages").json()["items"]
    assert (outage["published"], outage["needs_review"], outage["until"]) == (False, True, None)
    path = f"/status-page/outages/{outage['id']}/review"

    assert api.put(path, {"decision": "confirmed"}).json()["code"] == "approval_required"
    assert api.put(path, {"decision": "not_public"}).status_code == 204

    (outage,) = api.get("/status-page/outages").json()["items"]
    assert (outage["decision"], outage["needs_review"]) == ("not_public", False)


@pytest.mark.parametrize("decision", ["false_positive", "not_public"])
def test_decision_lasts_until_the_checks_recover(site, ian, decision):
    site.check(500)
    review_outage(Outage.objects.get(), by=ian, decision=OutageDecision(decision))
    site.check(500, seconds=20)
    assert (site.state, site.has_downtime) == ("unknown", False)
    site.check(200)
    site.check(500)
    assert site.state == "major_outage"


def test_false_positive_does_not_cover_a_worse_failure(site, ian):
    site.monitor(paths=["/", "/old"])
    site.now -= timedelta(minutes=5)
    site.check({"/": 200, "/old": 404})
    review_outage(Outage.objects.get(), by=ian, decision=OutageDecision.FALSE_POSITIVE)
    site.check({"/": 500, "/old": 500}, seconds=320)
    assert site.state == "major_outage"


def test_false_positive_does_not_cover_a_worse_failure_after_a_gap(site, ian):
    site.monitor(paths=["/", "/old"])
    site.now -= timedelta(minutes=5)
    site.check(dict.fromkeys(["/", "/old"], 500))
    Outage.objects.update(worst_impact="partial_outage")  # as if both paths had failed only at times
    review_outage(Outage.objects.get(), by=ian, decision=OutageDecision.FALSE_POSITIVE)
    site.now += timedelta(minutes=4)
    site.check(dict.fromkeys(["/", "/old"], 500))
    assert site.state == "major_outage"


def test_resolving_an_incident_that_is_not_public_does_not_disclose_its_outage(site, ian):
    site.now -= timedelta(minutes=5)
    incident = site.declare(severity="P1")
    site.check(500)
    mark_not_public(incident, by=ian, reason="Only staff use it")
    with triggers_disabled(PublicUpdateWaiver._meta.db_table):
        PublicUpdateWaiver.objects.update(created_at=site.now)
    site.check(500, seconds=340)

    lifecycle.resolve(incident, by=ian, anyway=True)
    site.check(500, seconds=40)

    assert (site.state, site.has_downtime) == ("unknown", False)
    site.check(200)
    site.check(500)
    assert site.state == "major_outage"


@pytest.mark.parametrize("decision", ["false_positive", "not_public"])
def test_outage_follows_the_decision_about_its_incident(site, ian, decision):
    incident = site.declare(severity="P1")
    site.check(500)
    if decision == "false_positive":
        Incident.objects.update(detected=True)
        IncidentDetection.objects.create(organisation=incident.organisation, incident=incident, severity="P1")
        set_verdict(incident, by=ian, is_real=False)
    else:
        mark_not_public(incident, by=ian, reason="Only staff use it")
    assert (site.state, site.has_downtime) == ("unknown", False)
    site.check(500, seconds=20)
    assert (site.state, site.has_downtime) == ("unknown", False)


@pytest.mark.parametrize("shows_outages", [True, None])
@pytest.mark.parametrize("change", ["resolve", "merge", "later start"])
def test_history_keeps_the_outage_that_an_incident_showed(site, environment, ian, shows_outages, change):
    StatusPage.objects.update(shows_outages=shows_outages)
    incident = site.declare(severity="P2", externally_visible=True)
    site.check(500)
    assert site.state == "major_outage"
    site.check(200)
    before = site.history

    if change == "resolve":
        lifecycle.resolve(incident, by=ian, anyway=True)
    elif change == "merge":
        merging.merge(incident, IncidentFactory(environment=environment, severity="P3"), by=ian)
    else:
        corrections.correct(incident, by=ian, started_at=site.now)

    assert site.history.uptime_percent == before.uptime_percent < 100
    assert site.history.day_counts["major_outage"] == before.day_counts["major_outage"] > 0


def test_stated_impact_overrides_a_measured_outage(site, environment, ian):
    incident = site.declare(severity="P2", externally_visible=True)
    set_impacts(incident, [ImpactChange(environment, impact="degraded")], by=ian)
    site.check(500)
    assert (site.state, site.has_downtime) == ("degraded", False)


def test_archiving_ends_the_outage(site):
    site.check(500)
    Environment.objects.update(archived_at=timezone.now())
    outage_recording.record_outages()
    assert not Outage.objects.get().is_ongoing


@pytest.mark.parametrize(
    ("decision", "uptime", "state"),
    [("confirmed", 70, "partial_outage"), ("false_positive", 100, "working"), ("not_public", 100, "no_data")],
)
def test_failing_days_withhold_the_uptime_until_they_are_reviewed(
    site, environment, browser_for, ian, decision, uptime, state
):
    for age in (3, 4, 5):
        summarise_day(environment, age, failures=50)
    assert site.history.uptime_percent is None
    summarise_checks()
    summarise_checks()
    browser = browser_for(ian)
    assert REVIEW_PROMPT in browser.get("/").text
    assert "50% of checks failed" in browser.get(reverse("status_pages:outages")).text

    review_outage(Outage.objects.get(), by=ian, decision=OutageDecision(decision))

    history = site.history
    assert history.uptime_percent == pytest.approx(uptime, abs=0.3)  # a day can have 23 or 25 hours
    assert history.day_counts[state] >= 3
    assert history.monitored_days == (2 if decision == "not_public" else 5)
    assert REVIEW_PROMPT not in browser.get("/").text


@pytest.mark.parametrize(
    ("minutes", "is_continuous", "has_uptime"), [(10, True, False), (600, True, True), (10, False, True)]
)
def test_maintenance_explains_only_the_failures_that_fit_in_it(site, environment, minutes, is_continuous, has_uptime):
    site.monitor(continuous=is_continuous)
    summarise_day(environment, 3, failures=50)
    organisation, day = environment.organisation, DailyCheckSummary.objects.get(failures=50).date
    starts_at = datetime.combine(day, time(1), get_organisation_time_zone(organisation))
    maintenance = Maintenance.objects.create(
        organisation=organisation, starts_at=starts_at, ends_at=starts_at + timedelta(minutes=minutes)
    )
    MaintenanceComponent.objects.create(
        organisation=organisation, maintenance=maintenance, component=Component.objects.get()
    )
    assert (site.history.uptime_percent is not None) is has_uptime


def test_hours_before_the_environment_was_added_are_not_uptime(site, environment):
    zone = get_organisation_time_zone(environment.organisation)
    site.now = site.now.astimezone(zone).replace(hour=12) - timedelta(days=1)
    Environment.objects.update(created_at=site.now)
    site.check(500, seconds=200)
    site.check(200, seconds=200)
    DailyCheckSummary.objects.all().delete()
    DailyCheckSummary.objects.create(
        organisation=environment.organisation, environment=environment, date=site.now.date(), requests=80, failures=40
    )
    assert site.history.uptime_percent == 50


def test_existing_public_page_is_asked_and_saving_the_form_decides_nothing(environment, browser_for, amy, ian):
    StatusPage.objects.update(shows_outages=None)
    prompt, url = "Choose whether the status page shows", reverse("status_pages:edit_status_page")
    assert prompt not in browser_for(ian).get("/").text
    browser, fields = browser_for(amy), {"open": "on", f"name_{environment.pk}": "The portal"}
    assert prompt in browser.get("/").text
    assert browser.get(url).context["form"]["shows_outages"].value() is None

    browser.post(url, fields)
    assert StatusPage.objects.get().shows_outages is None
    browser.post(url, {**fields, "shows_outages": "False"})

    assert StatusPage.objects.get().shows_outages is False
    assert prompt not in browser.get("/").text
    assert Event.objects.filter(kind=events.OUTAGE_SETTING_CHANGED.name).count() == 1
