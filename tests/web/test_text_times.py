"""The times in a page's sentences are in the page's time zone, wherever they were written."""

import random
import re
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
import time_machine
from asgiref.sync import async_to_sync
from django.http import StreamingHttpResponse
from django.utils import timezone
from django.utils.html import strip_tags

from apps.accounts.models import Organisation
from apps.core.time_zones import format_zone_name
from apps.incidents import lifecycle as incidents
from apps.incidents.lifecycle import corrections
from apps.postmortems import lifecycle as postmortems
from apps.web.request_zone import COOKIE_NAME
from apps.web.text_times import TextTimesMiddleware, convert_html
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.support.clients import sign_in

__all__ = ["scenario"]

MELBOURNE, TOKYO = ZoneInfo("Australia/Melbourne"), ZoneInfo("Asia/Tokyo")
LOSS = "losses: ['Orders since 6 Jan 2027, 00:17 AEDT are lost.', 'Carts since 2027-01-05 13:17:00 UTC are lost.']"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Restore point: 6 Jan 2027, 00:17 AEDT.", "Restore point: 5 Jan 2027, 22:17 JST."),
        ("since 2027-01-05 23:17:09 UTC, in", "since 6 Jan 2027, 08:17:09 JST, in"),
        ("on 31 December at 23:00 UTC: down", "on 1 Jan, 08:00 JST: down"),
        ("until Fri 2027-01-08 17:00 UTC", "until Sat 9 Jan 2027, 02:00 JST"),
        ("5 Apr 2026, 02:30 AEDT or 5 Apr 2026, 02:30 AEST", "5 Apr 2026, 00:30 JST or 5 Apr 2026, 01:30 JST"),
    ],
)
@time_machine.travel(datetime(2027, 1, 8, tzinfo=UTC))
def test_dated_time_is_converted(text, expected):
    assert convert_html(f"<p><code>x</code>{text}</p>", TOKYO, MELBOURNE) == f"<p><code>x</code>{expected}</p>"


@pytest.mark.parametrize(
    "html",
    [
        "<p>Backups run daily at 02:00 UTC</p>",
        "<p>from 6 Jan, 14:00 to 7 Jan, 15:00 UTC</p>",
        "<p>2027-01-05 13:17 CET, 2027-01-05 13:17 UTC+2, 06 January 2027, 13:17 JST</p>",
        "<p>2027-02-31 13:17 UTC, 9999-12-31 23:59 UTC</p>",
        '<input value="2027-01-05 13:17 UTC">',
        '<li><span class="log-text"><span>→</span> 2027-01-05 13:17 UTC</span></li>',
        *(f"<{tag}><b>2027-01-05 13:17 UTC</b></{tag}>" for tag in ("pre", "code", "textarea")),
        "<blockquote data-verbatim>2027-01-05 13:17 UTC</blockquote>",
    ],
)
def test_other_text_is_kept(html):
    assert convert_html(html, TOKYO, MELBOURNE) == html


def test_conversion_keeps_the_instant():
    generator = random.Random(8)
    zones = [MELBOURNE, *map(ZoneInfo, ("UTC", "Asia/Dubai", "Asia/Kathmandu", "America/St_Johns", "Pacific/Guam"))]
    for _ in range(300):
        source, zone = generator.sample(zones, 2)
        moment = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(minutes=generator.randrange(10**6))
        written, converted = moment.astimezone(source), moment.astimezone(zone)
        pattern = generator.choice(["%Y-%m-%d %H:%M %Z", "%d %B %Y at %H:%M %Z", "%-d %b %Y, %H:%M %Z"])
        expected = f"<p>{converted:%-d %b %Y, %H:%M} {format_zone_name(converted)}</p>"
        assert convert_html(f"<p>{written:{pattern}}</p>", zone, source) == expected


def test_shared_fragment_is_converted_for_each_viewer(rf):
    async def send_frames():
        yield "id: 1\ndata: <p>2027-01-05 13:17 UTC</p>\n\n"

    async def read(response):
        return [frame async for frame in response]

    request = rf.get("/stream/")
    request.organisation = Organisation(time_zone=MELBOURNE.key)
    stream = StreamingHttpResponse(send_frames(), content_type="text/event-stream; charset=utf-8")
    with timezone.override(TOKYO):
        response = TextTimesMiddleware(lambda request: stream)(request)
    assert async_to_sync(read)(response) == [b"id: 1\ndata: <p>5 Jan 2027, 22:17 JST</p>\n\n"]


def list_zones(browser, url):
    """Return the zones that the page's times name, and the one of its label."""
    response = browser.get(url)
    assert response.status_code == 200, url
    text = strip_tags(response.text)
    zones = re.findall(r"\d:\d\d ([A-Z]{3,4})\b", text)
    return {zone.replace("AEST", "AEDT") for zone in (*zones, re.search(r"Times are in (\w+)", text)[1])}


@pytest.mark.parametrize(("browser_zone", "name"), [("", "AEDT"), (TOKYO.key, "JST")])
def test_main_pages_use_one_zone_far_from_utc(scenario, browser_zone, name):
    Organisation.objects.update(time_zone=MELBOURNE.key)
    incident, browser = scenario.incident, sign_in(scenario.ava)
    browser.cookies[COOKIE_NAME] = browser_zone
    corrections.correct(incident, by=scenario.rae, started_at=incident.started_at - timedelta(minutes=5))
    run = scenario.propose(ONLY_HOSTING + LOSS)
    incident_url = incident.get_absolute_url()
    assert browser.get(run.get_absolute_url()).text.count(f":17:00 {name} are lost") > 0
    urls = ["/", "/rollbacks/", run.get_absolute_url(), incident_url, f"{incident_url}timeline/"]
    assert {url: list_zones(browser, url) for url in urls} == {url: {name} for url in urls}

    scenario.run(scenario.approve(run))
    incidents.resolve(incident, by=scenario.rae, anyway=True)
    url = postmortems.start(incident, by=scenario.rae).get_absolute_url()
    browser = sign_in(scenario.rae)
    browser.cookies[COOKIE_NAME] = browser_zone
    assert list_zones(browser, run.get_absolute_url()) == {name}
    assert list_zones(browser, url) == list_zones(browser, f"{url}edit/") == {"AEDT"}  # its text is shared
