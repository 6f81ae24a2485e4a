"""What readers need to do, and the update that is written while resolving."""

import pytest
from django.urls import reverse

from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.communications.incidents.routes import build_route_message
from apps.incidents import lifecycle
from apps.incidents.lifecycle import merging
from apps.rollbacks.proposals.withdrawal import expire_abandoned_proposals
from apps.status_pages.events import INSTRUCTIONS_WITHDRAWN
from apps.status_pages.models import Update
from apps.status_pages.permissions import may_post_update
from apps.status_pages.status_page import shared_links
from apps.status_pages.status_page.stakeholder_home import build_home
from apps.status_pages.subscribers.email_texts import build_update_email
from apps.status_pages.updates import format_message_text, post_update
from apps.status_pages.updates.incident_status import build_status
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.communications.support.public import PAGE, amy, open_status_page
from tests.editor_pages import read_post_forms
from tests.incidents.factories import IncidentFactory, create_production_environment, record_probe_round
from tests.rollbacks.conftest import scenario
from tests.story_model.markup import parse_html
from tests.support.clients import make_api_client, sign_in

__all__ = ["amy", "open_status_page", "scenario"]
pytestmark = pytest.mark.core

RESEND = "Resend your links."
WAIT = "Send no new links."
PLAYBOOK = """
version: 1
slug: links
name: Links
approvals: {all_of: [founder, client-success-lead]}
steps:
  - name: Roll back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
"""
DATA_LOSS = "    data_loss: [{name: links, text: Share links must be resent.}]"


def resolve(browser, incident, **edits):
    url = reverse("incidents:resolve", args=[incident.pk])
    form = browser.get(url).context["form"]
    response = browser.post(url, {field.name: field.value() for field in form if field.value()} | edits)
    consume_events()
    incident.refresh_from_db()
    return response


def test_kept_instructions_outlast_the_resolution_until_withdrawn(incident, ian, stella):
    update = post_update(incident, by=ian, audience="stakeholder", text="Links fail.", instructions=RESEND)
    responder, reader = sign_in(ian), sign_in(stella)
    resolve(responder, incident, withdrawn=[])
    resolution = incident.updates.get(phase="resolved", is_automatic=True)
    assert build_status(incident).latest_update == update

    def read_everything():
        emails = [build_update_email(resolution, "").body, build_route_message(resolution, "stakeholder").body]
        return [reader.get("/").text, reader.get(incident.status_url).text, *emails]

    assert all(RESEND in text for text in read_everything())
    responder.post(reverse("status_pages:withdraw_instructions", args=[incident.pk, update.pk]))
    assert not any(RESEND in text for text in read_everything())


@pytest.mark.parametrize("is_failing", [False, True])
def test_resolve_form_withdraws_instructions_by_default(incident, ian, stella, is_failing):
    post_update(incident, by=ian, audience="stakeholder", text="Links fail.", instructions=RESEND)
    record_probe_round(incident.environment, 20 if is_failing else 0)
    browser = sign_in(ian)
    response = resolve(browser, incident)
    if is_failing:
        [confirmation] = [form.data for form in read_post_forms(response.text) if "withdrawn" in form.data]
        browser.post(reverse("incidents:resolve", args=[incident.pk]), {**confirmation, "anyway": "yes"})
        consume_events()
    assert RESEND not in sign_in(stella).get("/").text
    assert RESEND not in format_message_text(incident.updates.get(phase="resolved"))


def test_instruction_posted_while_the_form_was_open_is_withdrawn(incident, ian):
    first, second = (
        post_update(incident, by=ian, audience="stakeholder", text="Down.", instructions=text) for text in (RESEND, "x")
    )
    browser = sign_in(ian)
    url = reverse("incidents:resolve", args=[incident.pk])
    [form] = [form.data for form in read_post_forms(browser.get(url).text) if "offered" in form.data]
    browser.post(reverse("status_pages:withdraw_instructions", args=[incident.pk, second.pk]))
    post_update(incident, by=ian, audience="stakeholder", text="Worse.", instructions=WAIT)
    browser.post(url, {**form, "offered": [first.pk, second.pk], "withdrawn": [second.pk]})
    consume_events()
    assert build_status(incident).notices.instructions == [RESEND]
    assert WAIT not in format_message_text(incident.updates.get(phase="resolved"))


@pytest.mark.parametrize("keeps", [False, True])
def test_responder_who_cannot_send_updates_has_the_same_choice(incident, ian, keeps):
    post_update(incident, by=ian, audience="stakeholder", text="Down.", instructions=WAIT)
    responder = PersonFactory(organisation=incident.organisation, roles=["on-call-engineer"])
    assert not may_post_update(responder, incident)
    resolve(sign_in(responder), incident, **({"withdrawn": []} if keeps else {}))
    assert incident.resolved_at
    assert build_status(incident).notices.instructions == ([WAIT] if keeps else [])


def test_any_resolution_withdraws_instructions_and_reopening_restores_none(incident, ian):
    duplicate = IncidentFactory(environment=create_production_environment(incident.organisation, slug="api"))
    post_update(duplicate, by=ian, audience="stakeholder", text="Down.", instructions=WAIT, data_loss_notice=RESEND)
    incident = merging.merge(duplicate, incident, by=ian)
    lifecycle.resolve(incident, by=ian, keep_instructions=True)
    lifecycle.reopen(incident, by=ian, reason="It fails again.")
    assert build_status(incident).notices == ([WAIT], [RESEND])
    lifecycle.resolve(incident, by=SYSTEM)
    lifecycle.reopen(incident, by=ian, reason="And again.")
    assert build_status(incident).notices == ([], [RESEND])


def test_resolve_form_names_the_rollback_that_it_cancels(scenario):
    browser = sign_in(scenario.rae)
    url = reverse("incidents:resolve", args=[scenario.incident.pk])
    assert "data-cancelled-runs" not in browser.get(url).text
    run = scenario.propose(PLAYBOOK)
    assert f"Resolving cancels {run.reference}, which has not started." in browser.get(url).text
    resolve(browser, scenario.incident, anyway="yes")
    expire_abandoned_proposals()
    run.refresh_from_db()
    assert run.state == "cancelled"


@pytest.mark.parametrize(("loss", "is_merged"), [("", False), (DATA_LOSS, False), (DATA_LOSS, True)])
def test_resolving_keeps_an_older_update_s_instructions_after_accepted_data_loss(scenario, loss, is_merged):
    incident = scenario.incident
    older = post_update(incident, by=scenario.rae, audience="stakeholder", text="Links fail.", instructions=RESEND)
    Update.objects.update(data_loss_notice=None)  # as version 0.10.0 stores it
    newer = post_update(incident, by=scenario.rae, audience="stakeholder", text="Still failing.", instructions=WAIT)
    browser = sign_in(scenario.rae)

    run = scenario.propose(PLAYBOOK + loss)
    form = browser.get(reverse("incidents:resolve", args=[incident.pk])).context["form"]
    assert form["withdrawn"].value() == [older.pk, newer.pk]
    assert scenario.run(scenario.approve(run)).state == "succeeded"
    if is_merged:
        incident = merging.merge(incident, IncidentFactory(environment=incident.environment), by=scenario.rae)
    stored = Update.objects.filter(pk=older.pk).values("text", "instructions", "data_loss_notice")
    before = stored.get()
    resolve(browser, incident, anyway="yes")
    html = browser.get(incident.status_url).text
    assert (RESEND in html, WAIT in html) == (bool(loss), False)
    assert stored.get() == before


def test_resolving_withdraws_the_instructions_and_keeps_the_notice(open_status_page, incident, ian, stella, client):
    texts = {"text": "Links fail.", "instructions": WAIT, "data_loss_notice": RESEND}
    responder = sign_in(ian)
    responder.post(reverse("status_pages:compose", args=[incident.pk]), {"audience": "public", **texts})
    update = incident.updates.get()
    link = shared_links.create_link(incident, by=ian, audience="public", expires_at=None)
    resolve(responder, incident)
    resolution = incident.updates.get(phase="resolved")

    def read_everything():
        pages = [sign_in(stella).get(url).text for url in ("/", incident.status_url)]
        pages += [client.get(url).text for url in (PAGE, f"{PAGE}feed.atom", shared_links.get_url(link))]
        return [*pages, build_update_email(resolution, "").body, build_route_message(resolution, "public").body]

    for text in read_everything():
        assert (RESEND in text, WAIT in text) == (True, False)
    newest_feed_entry = client.get(f"{PAGE}feed.atom").text.split("<entry>")[1]
    assert ("<title>Resolved: " in newest_feed_entry, newest_feed_entry.count(RESEND)) == (True, 1)
    responder.post(reverse("status_pages:withdraw_data_loss_notice", args=[incident.pk, update.pk]))
    assert not any(RESEND in text for text in read_everything())


def test_notices_appear_only_under_their_own_incident(open_status_page, incident, ian, stella, client):
    post_update(incident, by=ian, audience="public", text="Links fail.", instructions=WAIT, data_loss_notice=RESEND)
    other = IncidentFactory(environment=incident.environment, severity="P0")
    update = post_update(other, by=ian, audience="public", text="Uploads fail.")
    reader = sign_in(stella)

    def assert_absent_from_other_incident():
        urls = ("/", other.status_url, reverse("status_pages:status_poll", args=[other.pk]))
        for text in (*(reader.get(url).text for url in urls), format_message_text(update)):
            assert not any(notice in text for notice in (WAIT, RESEND))
        page = parse_html(client.get(PAGE).text)
        for notice in (WAIT, RESEND):
            assert page.text.count(notice) == page.find(id=f"incident-{incident.pk}").text.count(notice) == 1

    assert_absent_from_other_incident()
    resolve(sign_in(ian), incident, withdrawn=[], anyway="yes")
    assert_absent_from_other_incident()
    assert "Data loss notice" in parse_html(reader.get("/").text).find(id="past-incidents").text


def test_api_client_that_reads_only_instructions_sees_the_notice(incident, ian):
    client = make_api_client(ian)
    body = {"audience": "stakeholder", "text": "Links fail.", "instructions": WAIT, "data_loss_notice": RESEND}
    update = client.post(f"/api/v1/incidents/{incident.pk}/updates", body, "application/json").json()
    for fields in (update, Event.objects.get(kind="update.posted").details):
        assert (fields["instructions"], fields["data_loss_notice"]) == (f"{WAIT}\n\n{RESEND}", RESEND)
    for part, expected in (("instructions", RESEND), ("data-loss-notice", None)):
        url = f"/api/v1/updates/{update['id']}/{part}/withdrawal"
        response = client.post(url, content_type="application/json").json()
        assert (response["instructions"], response["data_loss_notice"]) == (expected, expected)


@pytest.mark.parametrize(("body", "expected"), [({}, []), ({"keep_instructions": True}, [WAIT])])
def test_api_withdraws_instructions_unless_asked_to_keep_them(incident, ian, body, expected):
    post_update(incident, by=ian, audience="stakeholder", text="Down.", instructions=WAIT, data_loss_notice=RESEND)
    response = make_api_client(ian).post(f"/api/v1/incidents/{incident.pk}/resolution", body, "application/json")
    assert response.json()["state"] == "resolved"
    assert build_status(incident).notices == (expected, [RESEND])


@pytest.mark.parametrize("audience", ["internal", "public"])
def test_api_withdraws_instructions_once(incident, ian, stella, audience):
    update = post_update(incident, by=ian, audience=audience, text="Links fail.", instructions=RESEND)
    url = f"/api/v1/updates/{update.pk}/instructions/withdrawal"
    assert make_api_client(stella).post(url, content_type="application/json").status_code == 403
    client = make_api_client(ian)
    for _ in range(2):
        assert client.post(url, content_type="application/json").json()["instructions"] is None
    assert Event.objects.filter(kind=INSTRUCTIONS_WITHDRAWN.name).count() == 1


def test_instructions_reach_only_their_audience(open_status_page, incident, ian, client):
    for audience in ("internal", "stakeholder", "public"):
        update = post_update(incident, by=ian, audience=audience, text="Links fail.", instructions=f"do-{audience}")
    assert build_status(incident).notices.instructions == ["do-stakeholder", "do-public"]
    link = shared_links.create_link(incident, by=ian, audience="public", expires_at=None)
    other = IncidentFactory(environment=incident.environment, title="A private incident")
    pages = [client.get(url).text for url in (PAGE, f"{PAGE}feed.atom", shared_links.get_url(link))]
    for text in (*pages, format_message_text(update)):
        assert "do-public" in text
        assert not any(secret in text for secret in ("do-internal", "do-stakeholder", other.title))


def test_merge_keeps_instructions_without_widening_their_audience(incident, ian):
    same = IncidentFactory(environment=incident.environment)
    foreign = IncidentFactory(environment=create_production_environment(incident.organisation, slug="api"))
    for name, source in {"own": incident, "same": same, "foreign": foreign}.items():
        post_update(source, by=ian, audience="stakeholder", text="Down.", instructions=name)
    for duplicate in (same, foreign):
        incident = merging.merge(duplicate, incident, by=ian)
    foreign.refresh_from_db()
    assert build_status(incident).notices.instructions == ["own", "same", "foreign"]
    assert build_status(incident, anonymous=True).notices.instructions == ["own"]
    assert build_status(foreign, anonymous=True).notices.instructions == ["foreign"]
    assert format_message_text(post_update(incident, by=ian, audience="stakeholder", text="Later.")) == "Later."


def test_past_incident_lists_a_duplicate_s_notice_only_for_its_readers(incident, ian):
    foreign = IncidentFactory(environment=create_production_environment(incident.organisation, slug="api"))
    for audience in ("stakeholder", "public"):
        post_update(foreign, by=ian, audience=audience, text="Down.", data_loss_notice=audience)
    lifecycle.resolve(merging.merge(foreign, incident, by=ian), by=ian)
    one_service = Visibility(services=frozenset({incident.service_id}))
    for visibility, expected in ((FULL_VISIBILITY, ["stakeholder", "public"]), (one_service, ["public"])):
        [past] = build_home(incident.organisation, visibility).past_incidents
        assert past.notices.data_loss == build_status(past.incident).notices.data_loss == expected


def test_written_resolution_replaces_the_standard_one(incident, ian, browser_for):
    workaround = post_update(incident, by=ian, audience="stakeholder", text="Down.", instructions="Use email.")
    browser = browser_for(ian)
    assert resolve(browser, incident, data_loss_notice="Ask [[someone]].").status_code == 422
    assert incident.resolved_at is None

    resolve(browser, incident, text="Links open.", data_loss_notice=RESEND, withdrawn=workaround.pk)
    assert incident.updates.get(phase="resolved").author == ian
    assert build_status(incident).notices == ([], [RESEND])
    assert incident.checklists.exists()


def test_resolution_keeps_the_audience_that_its_author_saw(incident, ian, browser_for):
    post_update(incident, by=ian, audience="public", text="Posted while the dialog was open.")
    resolve(browser_for(ian), incident, text="For staff.", audience="stakeholder")
    resolutions = incident.updates.filter(phase="resolved")
    assert dict(resolutions.values_list("audience", "is_automatic")) == {"stakeholder": False, "public": True}


def test_resolving_an_unannounced_incident_tells_no_one(incident, ian, browser_for):
    resolve(browser_for(ian), incident)
    assert incident.resolved_at
    assert not incident.updates.exists()
