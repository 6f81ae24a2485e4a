"""Every page that links lead to: accessible, within the policy, and no wider than a phone."""

from __future__ import annotations

import re
from collections.abc import Iterator

from playwright.sync_api import Page

from tests.stories.acts import propose_from
from tests.stories.cast import PHONE, SHAPE, Cast, barriers, bring_axe, fits_the_width
from tests.stories.demo import Demo

# Filters show the same page with fewer rows; drafts are looked at in playbooks/test_editor_in_browser.
LEFT_OUT = re.compile(r"/(static|api|hooks|schema|accounts/logout|gallery|draft)/|/plan/$|\?")
MOST = 70
WHO = {"admin": 25, "stakeholder": 2}  # and how many kinds of page each of them reaches at least


def test_every_page_that_somebody_reaches(cast: Cast, demo: Demo) -> None:
    with cast.open("incident-commander", "/incidents/new/") as page:
        propose_from(page, "Notifications come twice")
    wrong: list[str] = []
    for role, least in WHO.items():
        page = cast.open(role, "/profile/")
        bring_axe(page)
        page.set_viewport_size(PHONE["viewport"])
        reached = []
        for path in walk(page, demo.url):
            reached.append(path)
            wrong += [f"{role} {path} {finding}" for finding in found_on(page)]
        assert len(reached) >= least, reached
        page.close()
    page = cast.stranger(viewport=PHONE["viewport"])
    bring_axe(page)
    for path in ("/accounts/login/", "/accounts/password/reset/", "/nowhere/"):
        page.goto(demo.url + path)
        wrong += [f"{path} {finding}" for finding in found_on(page)]
    cast.forget("404 .*/nowhere/")
    assert not wrong, "\n".join(wrong)


def found_on(page: Page) -> list[str]:
    """Return what is wrong with a page on a phone. The gallery shows its parts on a desk, in light and dark colours."""
    page.eval_on_selector_all(".fold-on-phone", "all => all.forEach(one => (one.open = true))")
    return [*barriers(page, SHAPE), *([] if fits_the_width(page) else ["is wider than a phone"])]


def walk(page: Page, url: str) -> Iterator[str]:
    """Go along every link, one page of each kind; yields the path while the page stands open."""
    waiting, kinds = ["/"], set[str]()
    while waiting and len(kinds) < MOST:
        path = waiting.pop(0)
        if (kind := kind_of(path)) in kinds:
            continue
        kinds.add(kind)
        answer = page.goto(url + path)
        assert answer is not None
        assert answer.status == 200, f"{path}: {answer.status}"
        yield path
        links = page.eval_on_selector_all("a[href]", "all => all.map(one => one.href)")
        waiting += [one.removeprefix(url).partition("#")[0] for one in links if one.startswith(url + "/")]
        waiting = [one for one in waiting if one and not LEFT_OUT.search(one)]


def kind_of(path: str) -> str:
    """Return a path with its ids, names, numbers and values taken out."""
    path = re.sub(r"^/(playbooks|connections/new)/(?!new/)[^/]+/", r"/\1/NAME/", path)
    path = re.sub(r"[0-9a-f]{8}-[0-9a-f-]{27}", "ID", path)
    return re.sub(r"=[^&]*", "=", re.sub(r"/\d+/", "/N/", path))
