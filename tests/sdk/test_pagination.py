"""The SDK's pagination helper follows cursors lazily and stops at the page limit."""

import pytest

from rollback_portal.sdk import ProviderError
from rollback_portal.sdk.pagination import Page, iter_items

PAGES = {"": Page([1, 2], "second"), "second": Page([], "third"), "third": Page([3], None)}


def test_list_that_ends_at_the_limit_is_complete():
    assert list(iter_items(PAGES.__getitem__, start="", max_pages=3, limit_error="Too long.")) == [1, 2, 3]


def test_longer_list_is_truncated_or_raises():
    assert list(iter_items(PAGES.__getitem__, start="", max_pages=2)) == [1, 2]
    with pytest.raises(ProviderError):
        list(iter_items(PAGES.__getitem__, start="", max_pages=2, limit_error="Too long."))


def test_later_pages_are_not_fetched_early():
    unread_pages = dict(PAGES)
    assert 2 in iter_items(unread_pages.pop, start="", max_pages=3)
    assert list(unread_pages) == ["second", "third"]
