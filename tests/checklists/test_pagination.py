"""Long lists of follow-ups have pages of bounded size, on which every item appears once."""

import re
from datetime import timedelta
from html import unescape
from urllib.parse import urljoin
from uuid import uuid4

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.checklists import lifecycle
from apps.checklists.models import Item
from apps.incidents.follow_ups import list_follow_ups
from apps.status_pages.updates import post_update
from apps.timeline.audit_log import SYSTEM

pytestmark = pytest.mark.core

PAGE_ROWS = 8


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    for module in ("checklists.pagination", "dashboard.open_follow_ups"):
        monkeypatch.setattr(f"apps.{module}.MAX_PAGE_ROWS", PAGE_ROWS)


@pytest.fixture
def long_checklist(incident, ian):
    """One of 20 items, of which the first is closed. The incident also has six short ones and two promised updates."""
    checklist = lifecycle.create_checklist(incident, uuid4(), "Long", [{"text": "Check"}] * 20, by=SYSTEM)
    lifecycle.close_automatically(checklist.items.filter(position=1), reason="Verified.", occurred_at=timezone.now())
    for number in range(6):
        items = [{"text": f"Call {number}", "due_at": timezone.now() - timedelta(hours=number)}]
        lifecycle.create_checklist(incident, uuid4(), f"Short {number}", items, by=SYSTEM)
    for text in ("Links fail.", "No change."):
        post_update(incident, by=ian, audience="stakeholder", text=text, next_update_minutes=15)
    return checklist


def list_row_ids(html):
    return re.findall(r'<li id="item-([\w-]+)"', html)


def read_pages(browser, url):
    pages = [browser.get(url).text]
    while link := re.search(r'href="([^"]*)" rel="next"', pages[-1]):
        pages.append(browser.get(urljoin(url, unescape(link[1]))).text)
    return pages


@pytest.mark.parametrize("path", ["{}?tab=follow-ups", "{}follow-ups/", "/incidents/follow-ups/"])
def test_every_follow_up_is_on_exactly_one_bounded_page(browser_for, ian, incident, long_checklist, path):
    pages = [list_row_ids(html) for html in read_pages(browser_for(ian), path.format(incident.get_absolute_url()))]
    follow_ups = [row for row in list_follow_ups(incident) if "{}" in path or not row.completed_at]
    assert sorted(pk for page in pages for pk in page) == sorted(str(row.pk) for row in follow_ups)
    assert max(map(len, pages)) == PAGE_ROWS


def test_counts_cover_all_pages_and_overdue_items_come_first(browser_for, ian, incident, long_checklist):
    pages = read_pages(browser_for(ian), reverse("incidents:follow_ups", args=[incident.pk]))
    assert all("26 follow-ups are still open" in html and "Long · 1 of 20 complete" in html for html in pages)
    assert [html.count("Overdue by") for html in pages] == [6, 0, 0, 0]
    assert "25–28 of 28" in pages[-1]
    assert str(long_checklist.items.first().pk) in list_row_ids(pages[-1])


def test_links_open_the_page_of_their_item(browser_for, api_client_for, ian, incident, long_checklist):
    browser = browser_for(ian)
    for item in Item.objects.filter(checklist=long_checklist, position__in=[1, 2, 3, 10, 11]):  # around page breaks
        assert str(item.pk) in list_row_ids(browser.get(item.get_absolute_url()).text)
    url = api_client_for(ian).get(f"/incidents/{incident.pk}/checklists").json()["items"][0]["html_url"]
    assert f'id="checklist-{long_checklist.pk}"' in browser.get(url).text
    for params in ({"at": "x"}, {"at": uuid4()}, {"item_page": "x"}):
        assert "1–8 of 28" in browser.get(incident.get_absolute_url(), {"tab": "follow-ups", **params}).text


def test_checking_off_and_live_updates_keep_the_page(browser_for, ian, incident, long_checklist):
    browser, item = browser_for(ian), long_checklist.items.get(position=12)
    row_ids = list_row_ids(browser.get(item.get_absolute_url()).text)
    html = browser.post(reverse("checklists:complete_item"), {"completion": f"{item.pk}:done"}, follow=True).text
    refresh_url = unescape(re.search(r'hx-get="([^"]*\?tab=follow-ups[^"]*)"', html)[1])
    assert list_row_ids(html) == list_row_ids(browser.get(refresh_url).text) == row_ids


def test_api_pages_follow_ups_in_order(api_client_for, ian, incident, long_checklist):
    api, path = api_client_for(ian), f"/incidents/{incident.pk}/follow-ups"
    first = api.get(path, limit=20).json()
    second = api.get(path, limit=20, after=first["next"]).json()
    assert (len(first["items"]), second["next"]) == (20, None)
    listed = [(row["title"], row["completed_at"] is None) for row in first["items"] + second["items"]]
    assert listed == [(row.title, row.completed_at is None) for row in list_follow_ups(incident)]
