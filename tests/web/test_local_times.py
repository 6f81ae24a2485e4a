"""The times in the portal's own sentences are in the page's time zone. Users' text stays as typed."""

import random
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from django.urls import reverse
from django.utils import timezone
from django.utils.html import strip_tags

from apps.accounts.models import Organisation
from apps.checklists.models import Item
from apps.core.dated_times import DatedTime, convert_utc_times, split_times, use_organisation_zone
from apps.incidents import lifecycle as incidents
from apps.incidents.lifecycle import corrections
from apps.incidents.timeline.streams import INTERNAL
from apps.portal.templatetags.times import local_times
from apps.postmortems import lifecycle as postmortems
from apps.timeline.consumers import consume_events
from apps.timeline.live.topics import Topic, render_fragment
from apps.web.request_zone import COOKIE_NAME
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.support.clients import sign_in
from tests.support.page_zones import list_zones

__all__ = ["scenario"]

MELBOURNE, TOKYO = ZoneInfo("Australia/Melbourne"), ZoneInfo("Asia/Tokyo")
LOSS = "losses: ['Orders since 6 Jan 2027, 00:17 AEDT are lost.', 'Carts since 2027-01-05 13:17:00 UTC are lost.']"


def render_in_tokyo(sentence, mode=""):
    with timezone.override(TOKYO), use_organisation_zone(lambda: MELBOURNE.key):
        return local_times(sentence, mode)


@pytest.mark.parametrize(
    ("sentence", "expected"),
    [
        ("“db”: 6 Jan 2027, 00:17 AEDT.", "“db”: 5 Jan 2027, 22:17 JST."),
        ("since 2027-01-05 23:17:09 UTC, in", "since 6 Jan 2027, 08:17:09 JST, in"),
        ("on 31 December 2026 at 23:00 UTC: down", "on 1 Jan 2027, 08:00 JST: down"),
        ("5 Apr 2026, 02:30 AEDT or 5 Apr 2026, 02:30 AEST", "5 Apr 2026, 00:30 JST or 5 Apr 2026, 01:30 JST"),
    ],
)
def test_dated_time_is_converted(sentence, expected):
    assert strip_tags(render_in_tokyo(sentence)) == expected


@pytest.mark.parametrize(
    "sentence",
    [
        "daily at 02:00 UTC, or on 6 Jan, 14:00 UTC",
        "from Fri 2027-01-08 10:00 until Fri 2027-01-08 17:00 UTC",
        "2027-01-05 13:17 CET, 2027-01-05 13:17 UTC+2, 2027-01-05 13:17 AEST",
        "2027-02-31 13:17 UTC, 2027-01-05 25:17 UTC, 9999-12-31 23:59 UTC",
        "to “a “nested” 2027-01-05 13:17 UTC” and “truncated 2027-01-05 13:17 UTC",
    ],
)
def test_other_text_is_kept(sentence):
    assert render_in_tokyo(sentence) == sentence


def test_sentence_is_escaped_and_code_is_kept():
    assert render_in_tokyo("<b>\u202e 2027-01-05 13:17 UTC `<i> 2027-01-05 13:17 UTC`", "code") == (
        '<span>&lt;b&gt;␣U+202E <relative-time datetime="2027-01-05T13:17:00Z" data-style="dated">'
        "5 Jan 2027, 22:17 JST</relative-time> <code>&lt;i&gt; 2027-01-05 13:17 UTC</code></span>"
    )


def test_utc_times_are_converted_for_a_document():
    sentence = "Since 2027-01-05 13:17:09 UTC in “2027-01-05 13:17 UTC”"
    assert convert_utc_times(sentence, MELBOURNE) == "Since 6 Jan 2027, 00:17:09 AEDT in “2027-01-05 13:17 UTC”"


def test_parsing_keeps_the_instant():
    generator = random.Random(8)
    zones = [MELBOURNE, *map(ZoneInfo, ("UTC", "Asia/Dubai", "Asia/Kathmandu", "America/St_Johns", "Pacific/Guam"))]
    for _ in range(300):
        zone = generator.choice(zones)
        moment = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(minutes=generator.randrange(10**6))
        pattern = generator.choice(["%Y-%m-%d %H:%M %Z", "%d %B %Y at %H:%M %Z", "%-d %b %Y, %H:%M %Z"])
        with use_organisation_zone(zone.__str__):
            parts = split_times(f"at {moment.astimezone(zone):{pattern}}.")
            assert [part.at.astimezone(UTC) for part in parts if isinstance(part, DatedTime)] == [moment]


def test_shared_fragment_has_timestamps_for_the_browser_to_convert(scenario):
    Organisation.objects.update(time_zone=MELBOURNE.key)
    run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING + LOSS)))
    html = render_fragment(Topic(run.organisation_id, "rollback", str(run.pk), INTERNAL)).diff(known_digests={})
    assert 'Orders since <relative-time datetime="2027-01-05T13:17:00Z" data-style="dated">' in html


def test_checklist_item_uses_the_zone_of_the_page(scenario):
    Organisation.objects.update(time_zone=MELBOURNE.key)
    browser = sign_in(scenario.ava)
    browser.cookies[COOKIE_NAME] = TOKYO.key
    run = scenario.propose(ONLY_HOSTING + 'checklists: [{title: Prepare, when: before, items: ["Sent {time.now}"]}]\n')
    consume_events()
    item = Item.objects.get(checklist__rollback_id=run.pk)
    for url in (run.get_absolute_url(), reverse("checklists:item", args=[item.pk])):
        assert "Sent <relative-time" in browser.get(url).text, url


def test_typed_time_is_shown_as_typed(scenario):
    Organisation.objects.update(time_zone=MELBOURNE.key)
    incident, browser = scenario.incident, sign_in(scenario.ava)
    browser.cookies[COOKIE_NAME] = TOKYO.key
    title = "Down since 2027-01-08 10:00 UTC"
    corrections.correct(incident, by=scenario.rae, title=title, summary=title)
    scenario.propose()
    incidents.change_severity(incident, by=scenario.rae, severity="P0", reason=title)
    incident_url = incident.get_absolute_url()
    for url in ("/", incident_url, f"{incident_url}timeline/"):
        html = browser.get(url).text
        assert title in html, url
        assert "Down since <relative-time" not in html, url


@pytest.mark.parametrize(("browser_zone", "name"), [("", "AEDT"), (TOKYO.key, "JST")])
def test_main_pages_use_one_zone_far_from_utc(scenario, browser_zone, name):
    Organisation.objects.update(time_zone=MELBOURNE.key)
    incident, browser = scenario.incident, sign_in(scenario.ava)
    browser.cookies[COOKIE_NAME] = browser_zone
    corrections.correct(incident, by=scenario.rae, started_at=incident.started_at - timedelta(minutes=5))
    run = scenario.propose(ONLY_HOSTING + LOSS)
    incident_url = incident.get_absolute_url()
    assert f":17:00 {name} are lost" in strip_tags(browser.get(run.get_absolute_url()).text)
    urls = ["/", "/rollbacks/", run.get_absolute_url(), incident_url, f"{incident_url}timeline/"]
    assert {url: list_zones(browser, url) for url in urls} == {url: {name} for url in urls}

    scenario.run(scenario.approve(run))
    incidents.resolve(incident, by=scenario.rae, anyway=True)
    url = postmortems.start(incident, by=scenario.rae).get_absolute_url()
    browser = sign_in(scenario.rae)
    browser.cookies[COOKIE_NAME] = browser_zone
    assert list_zones(browser, run.get_absolute_url()) == {name}
    assert list_zones(browser, url) == list_zones(browser, f"{url}edit/") == {"AEDT"}  # its text is shared
