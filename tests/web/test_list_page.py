"""Search, pagination and count labels of list pages."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from django.template.loader import render_to_string
from django.test import RequestFactory
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from apps.accounts.models import Person
from apps.core.list_pages import ListPage, search_list, search_queryset
from tests.accounts.factories import OrganisationFactory, PersonFactory

ROWS = [f"Service {number:02} {kind}" for number in range(30) for kind in ("production", "staging")]


def get_page(query: str = "", rows: list[str] = ROWS, **kwargs: Any) -> ListPage:
    return search_list(
        RequestFactory().get(f"/services/{query}"), rows, singular="service", plural="services", **kwargs
    )


def test_short_list_has_no_pagination_or_search() -> None:
    short = get_page(rows=ROWS[:20])
    assert (len(short), short.is_long, short.previous_url, short.next_url) == (20, False, "", "")
    assert short.count_label == "20 services"
    assert get_page(rows=ROWS[:1]).count_label == "1 service"


def test_long_list_has_row_range_and_pagination_links() -> None:
    middle = get_page("?page=2&by=name")
    assert list(middle) == ROWS[20:40]
    assert middle.is_long
    assert (middle.count_label, middle.range_label) == ("60 services", "21–40 of 60")
    assert (middle.previous_url, middle.next_url) == ("?by=name", "?by=name&page=3")
    assert middle.preserved_params == [("by", "name")]  # a new search starts on the first page


@pytest.mark.parametrize("query", ["07 staging", "service 07 / STAGING", "  staging,07 ", "“Service 07 staging”"])
def test_search_ignores_word_order_case_and_punctuation(query: str) -> None:
    page = search_list(RequestFactory().get("/", {"find": query}), ROWS, singular="service", plural="services")
    assert list(page) == ["Service 07 staging"]
    assert page.count_label == "1 of 60 services"


@pytest.mark.parametrize("page", ["0", "-1", "99999999999999999999", "x", "", "2.5", "٣"])
def test_invalid_page_number_falls_back_to_nearest_page(page: str) -> None:
    assert len(get_page(f"?page={page}")) == 20


def test_empty_result_shows_escaped_query_and_total() -> None:
    page = get_page("?find=<b>zebra</b>")
    html = render_to_string("parts/_no_matches.html", {"page": page, "searched_fields": "name"})
    assert not page
    assert "No service matches “&lt;b&gt;zebra&lt;/b&gt;”" in html
    assert "60 services by name" in html


def test_at_parameter_opens_page_containing_row() -> None:
    page = get_page("?at=Service 29 staging", key=str)
    assert "Service 29 staging" in list(page)
    assert page.previous_url == "?page=2"  # page links drop `at`


@seed(20261224)
@settings(max_examples=60, deadline=None)
@given(rows=st.lists(st.text("ab /0", max_size=6), max_size=90), find=st.text("ab /0\x00", max_size=6))
def test_pagination_returns_each_match_once(rows: list[str], find: str) -> None:
    url, collected_rows = "/", []
    while url:
        page = search_list(RequestFactory().get(url, {"find": find} if url == "/" else {}), rows)
        collected_rows += list(page)
        url = f"/{page.next_url}" if page.next_url else ""
    assert collected_rows == [
        row for row in rows if all(word in row for word in find.replace("\x00", " ").replace("/", " ").split())
    ]


def test_queryset_search_matches_all_words(db: None) -> None:
    team = OrganisationFactory()
    for number in range(3):
        PersonFactory(
            organisation=team, name=f"Rae {number}", email=f"rae{number}@example.com", roles=["admin", "founder"]
        )
    rows = Person.objects.filter(organisation=team).order_by("name", "pk")
    request: Any = RequestFactory().get("/", {"find": "1, RAE"})
    page = search_queryset(request, rows, search_fields=("name", "email"), singular="person", plural="people")
    assert [person.name for person in page] == ["Rae 1"]
    assert page.count_label == "1 of 3 people"


def test_cursor_paginated_list_has_no_total() -> None:
    page = ListPage(["a"], next_url="?after=x")
    assert page.range_label == "1 shown"
    assert "Show older" in render_to_string("parts/_pagination.html", {"page": page})
    assert render_to_string("parts/_pagination.html", {"page": SimpleNamespace()}).strip() == ""
