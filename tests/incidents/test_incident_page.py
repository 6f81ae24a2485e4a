"""The incident page's composer, and the agreement of the numbers and times on the page."""

from __future__ import annotations

import re
from datetime import timedelta

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.urls import reverse
from django.utils import timezone

from apps.dashboard.situation import Situation
from apps.health.models import ProbeRound
from apps.incidents.models import Attachment, Incident, Note
from apps.releases.tracking.discovery import get_or_create_release
from apps.releases.tracking.live_sync import apply_url_report
from apps.status_pages.updates import message_templates
from apps.status_pages.updates.message_templates import MessageTemplate
from tests.incidents.factories import IncidentFactory, create_live_deployment

HTMX_HEADERS = {"HX-Request": "true"}


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment, started_at=timezone.now() - timedelta(minutes=3))


@pytest.fixture
def compose(browser_for, ian, incident):
    browser = browser_for(ian)
    url = reverse("status_pages:compose", args=[incident.pk])
    return lambda headers=None, **fields: browser.post(url, fields, headers=headers)


def observe_version(environment, version, observed_at):
    """Report the version from the public URL twice, which makes it the live release."""
    for report_at in (observed_at - timedelta(minutes=1), observed_at):
        apply_url_report(environment, version, report_at)
        environment.refresh_from_db()


def test_audience_selects_between_note_and_update(compose, incident):
    log_file = SimpleUploadedFile("app.log", b"500")
    assert compose(text="Suspect the cache", files=log_file).url == incident.get_absolute_url()
    response = compose(HTMX_HEADERS, audience="stakeholder", text="Links are failing.", next_update_minutes="15")
    assert response.headers["HX-Redirect"] == incident.get_absolute_url()
    assert [attachment.note.text for attachment in Attachment.objects.all()] == ["Suspect the cache"]
    assert list(incident.updates.values_list("audience", "text")) == [("stakeholder", "Links are failing.")]


@pytest.mark.parametrize("headers", [None, HTMX_HEADERS])
def test_rejected_input_is_redisplayed(compose, incident, headers):
    for fields in (
        {"occurred_at": "yesterday"},
        {"audience": "everyone"},
        {"audience": "public", "files": SimpleUploadedFile("app.log", b"500")},
        {"audience": "public", "text": "Errors are at [[now.error_rate]]"},
    ):
        fields = {"text": "Typed at 3 a.m.", **fields}
        response = compose(headers, **fields)
        assert response.status_code == 422, fields
        assert f"{fields['text']}</textarea>" in response.content.decode()
    assert not Note.objects.exists()
    assert not incident.updates.exists()


@pytest.mark.parametrize(
    ("typed_text", "audience", "text"),
    [("", "public", "We are on it."), ("Cache is down.", "internal", "Cache is down.\n\nWe are on it.")],
)
def test_template_keeps_typed_text_and_never_widens_its_audience(
    compose, incident, monkeypatch, typed_text, audience, text
):
    template = MessageTemplate("First update", "public", "We are on it.", 30)
    monkeypatch.setattr(message_templates, "list_templates", lambda incident, **options: [template])
    form = compose(audience="internal", text=typed_text, template="First update").context["form"]
    assert (form["audience"].value(), form["text"].value()) == ([audience], text)
    assert not incident.updates.exists()


def test_stakeholder_cannot_use_composer(browser_for, stella, incident):
    url = reverse("status_pages:compose", args=[incident.pk])
    assert browser_for(stella).post(url, {"text": "Hello"}).status_code == 403


def test_pages_show_one_error_rate_with_its_sample(browser_for, ian, environment, incident):
    create_live_deployment(environment, "v1", 600, good=True)
    create_live_deployment(environment, "v2", 14)
    now = timezone.now()
    ProbeRound.objects.bulk_create(
        ProbeRound(
            organisation_id=environment.organisation_id,
            environment=environment,
            at=now - timedelta(seconds=10 * age),
            requests=12,
            failures=failures,
        )
        for age, failures in enumerate([3, 6, 2, 5, 4, 5, 12])
    )
    browser = browser_for(ian)
    for path in ("/", incident.get_absolute_url()):
        html = re.sub(r"<desc.*?</desc>", "", browser.get(path).content.decode(), flags=re.DOTALL)
        assert set(re.findall(r"\d+\.\d+%", re.sub(r"<[^>]*>", " ", html))) == {"34.7%"}
    assert "25 of 72 requests in 1 min" in html


def test_first_observed_release_is_dated_by_its_deployment(environment, incident):
    deployed_at = incident.started_at - timedelta(minutes=23)
    get_or_create_release(environment, "v2", None, deployed_at)
    observe_version(environment, "v2", incident.started_at - timedelta(minutes=3))
    situation = Situation(Incident.objects.with_related().get(pk=incident.pk))
    assert (situation.suspect.go_live.at, situation.suspect.go_live.label) == (deployed_at, "deployed")
    assert situation.chart.marks[0]["at"] == deployed_at


@pytest.mark.parametrize("minutes_after_start", [-3, 2, 60])
def test_release_with_unknown_go_live_time_is_not_blamed_by_timing(environment, incident, minutes_after_start):
    observe_version(environment, "v2", incident.started_at + timedelta(minutes=minutes_after_start))
    situation = Situation(Incident.objects.with_related().get(pk=incident.pk))
    assert not situation.suspect.go_live.is_known
    assert "deployed" not in [mark["kind"] for mark in situation.chart.marks]


def test_page_states_no_delay_between_the_release_and_the_incident(browser_for, ian, environment, incident):
    create_live_deployment(environment, "v2", 8.5)
    assert "after v2 went live" not in browser_for(ian).get(incident.get_absolute_url()).text
