"""The pages that verification learns where no paths are listed."""

import socket
from datetime import timedelta

import pytest
from django.urls import reverse

from apps.core.clock import frozen_at
from apps.deployments.models import MonitoringChange
from apps.deployments.services import change_environment
from apps.health.confirmation import Confirmation, confirm_symptoms
from apps.health.learned_pages import SINGLE_PAGE_WARNING, list_learned_pages, list_single_page_ids
from apps.health.status import get_health
from apps.health.symptoms import list_symptoms
from apps.health.warning_kinds import WarningKind
from apps.releases.marking import mark_good
from apps.releases.tracking.live_release import request_verification
from apps.releases.verification.page_learning import (
    adopt_learned_pages,
    get_due_sites,
    get_new_sites,
    learn_first_pages,
)
from rollback_portal.simulators.shared.organisations import MOTION_MAVERICKS
from tests.accounts.factories import PersonFactory
from tests.checks.support.probing import probe_environment
from tests.detection.support.public_url import get_observation
from tests.health.support.shop import LINKS, serve_shop
from tests.simulators.accounts import LIVE, PREVIOUS, Vercel
from tests.support.clients import sign_in


@pytest.fixture
def shop(team, monkeypatch):
    monkeypatch.setattr("apps.health.window.MAX_REQUESTS_PER_SAMPLE", 8)  # enough for a threshold of 20%
    with serve_shop() as server:
        team.configure(public_url=server.url, error_threshold_percent=20, verification_minutes=1)
        team.environment.refresh_from_db()
        yield server


@pytest.fixture
def www_host(team, shop, monkeypatch):
    """Give the shop a host name, and return it with "www.". Both resolve to the shop."""
    getaddrinfo = socket.getaddrinfo

    def resolve(host, *args, **kwargs):
        return getaddrinfo("127.0.0.1" if host.endswith("shop.test") else host, *args, **kwargs)

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    team.configure(public_url=f"http://shop.test:{shop.server_port}")
    return f"www.shop.test:{shop.server_port}"


def learn(team):
    with frozen_at(team.now):
        learn_first_pages()
    return list_paths(team)


def list_paths(team):
    team.environment.refresh_from_db()
    return [page.path for page in list_learned_pages(team.environment)]


def release(team, version, seconds=70):
    deployment = team.deploy(version)
    team.run(deployment, seconds, step=10)
    team.environment.refresh_from_db()
    return deployment


def has_warning(team):
    return get_health(team.environment, team.now + timedelta(days=2)).has_warning(WarningKind.LEARNED_PAGE_FAILED)


def test_pages_are_learned_once_before_any_release_and_not_requested_while_idle(team, shop):
    team.configure(host_report={"health_path": "/healthz"})
    shop.pages["/healthz"] = "ok"
    assert learn(team) == ["/login", "/healthz", "/pricing"]
    assert shop.requests == ["/", "/robots.txt", "/login", "/healthz", "/pricing"]
    shop.requests.clear()
    team.now += timedelta(days=30)
    learn(team)
    probe_environment(team.environment)
    assert (shop.requests, team.environment.monitoring_revision) == (["/"], 0)
    assert not get_new_sites().exists()


def test_nothing_is_learned_where_paths_are_listed(team, shop):
    team.configure(probe_settings={"paths": ["/"]})
    learn(team)
    assert release(team, "v1").verification.is_single_page
    assert set(shop.requests) == {"/"}


@pytest.mark.parametrize("path", ["/", "/robots.txt"])
def test_first_search_waits_for_a_failing_site(team, shop, path):
    shop.statuses[path] = 500
    assert (learn(team), get_due_sites(team.now).exists()) == ([], False)
    shop.statuses.clear()
    team.now += timedelta(minutes=1)
    assert learn(team) == ["/login", "/pricing"]


def test_redirects_and_robots_exclusions_are_not_followed_blindly(team, shop):
    shop.set_links("".join(f'<a href="/{name}">More</a>' for name in ("a", "b", "c", "d", "private/e")))
    shop.pages["/robots.txt"] = "User-agent: *\nDisallow: /private"
    for path, location in {"/a": "/login?next=/a", "/b": "/logout", "/c": "/private/f", "/d": team.site.url}.items():
        shop.redirect(path, location)
    assert learn(team) == ["/login"]
    assert (shop.requests, team.site.request_count) == (["/", "/robots.txt", "/a", "/login", "/b", "/c", "/d"], 0)


def test_no_link_is_requested_if_robots_rules_cannot_be_parsed(team, shop):
    shop.set_links('<a href="/a">More</a>')
    shop.pages["/robots.txt"] = f"User-agent: *\nCrawl-delay: {'9' * 5000}"
    assert (learn(team), shop.requests) == ([], ["/", "/robots.txt"])


def test_sign_in_page_behind_the_home_page_is_named_but_is_no_second_page(team, shop):
    shop.redirect("/", "/login?next=/")
    assert learn(team) == ["/login"]
    verdict = release(team, "v1").verification
    assert (verdict.coverage, verdict.is_single_page) == (
        "1 page; no API and no signed-in requests; learned /login",
        True,
    )
    assert list_single_page_ids([team.environment]) == {team.environment.pk}


def test_pages_are_learned_on_the_host_to_which_the_home_page_redirects(team, shop, www_host):
    shop.canonical_host = www_host
    shop.pages["/robots.txt"] = "User-agent: *\nDisallow: /pricing"
    assert learn(team) == ["/login"]
    shop.statuses["/login"] = 500
    failed = release(team, "v1")
    assert (failed.verification.state, "/pricing" in shop.requests) == ("failed", False)
    symptoms = list_symptoms(get_observation(failed))
    assert confirm_symptoms(team.environment, symptoms, team.now) is Confirmation.CONFIRMED


def test_www_host_is_another_origin_unless_the_home_page_redirects_to_it(team, shop, www_host):
    shop.set_links(f'<a href="/a">More</a> <a href="http://{www_host}/login">Sign in</a>')
    shop.redirect("/a", f"http://{www_host}/pricing")
    assert (learn(team), shop.requests) == ([], ["/", "/robots.txt", "/a"])


@pytest.mark.parametrize(("links", "is_single_page"), [("", True), (LINKS, False)])
def test_version_endpoint_is_no_second_page_for_a_pre_approval(team, shop, links, is_single_page):
    team.configure(version_endpoint={"path": "/version", "json": "version"})
    shop.set_links(links)
    assert "/" in learn(team)
    assert bool(list_single_page_ids([team.environment])) is is_single_page


def test_only_bypass_headers_are_sent(team, shop):
    headers = {"Cookie": "session=abcdefgh", "X-Api-Key": "abcdefgh1", "X-Vercel-Protection-Bypass": "abcdefgh2"}
    change_environment(team.environment, by=team.admin, monitoring=MonitoringChange(headers=headers))
    learn(team)
    for path in ("/", "/pricing"):
        assert {name.title() for name in shop.received_headers[path]} & set(headers) == {"X-Vercel-Protection-Bypass"}


def test_requests_stay_within_those_of_a_site_without_links(team, shop, monkeypatch):
    monkeypatch.setattr("apps.health.window.MAX_REQUESTS_PER_SAMPLE", 12)
    shop.set_links("")
    release(team, "v1")
    usual_count = len(shop.requests)
    shop.requests.clear()
    shop.pages |= {f"/{number}": f"<h1>Article {number}</h1>" for number in range(40)}
    shop.set_links("".join(f'<a href="/{number}">Article</a>' for number in range(40)))
    verdict = release(team, "v2").verification
    assert verdict.coverage == "7 pages; no API and no sign-in; learned /0, /1, /2, /3, /4 and /5"
    assert len(shop.requests) <= usual_count


def test_failure_stands_until_the_page_is_seen_to_work(team, shop):
    assert SINGLE_PAGE_WARNING not in release(team, "v1").verification.reason
    shop.statuses["/login"] = 500
    shop.set_links("")
    for version in ("v2", "v3"):  # a failed release is no source of pages
        failed = release(team, version)
        assert (failed.verification.state, has_warning(team)) == ("failed", True)
        assert "/login returned 500" in failed.verification.reason

    symptoms = list_symptoms(get_observation(failed))
    for status, expected in {
        500: Confirmation.CONFIRMED,
        429: Confirmation.UNKNOWN,
        200: Confirmation.NOT_REPRODUCED,
    }.items():
        shop.statuses["/login"] = status
        assert confirm_symptoms(team.environment, symptoms, team.now) is expected
    for status, state in ((429, "failed"), (200, "verified")):
        shop.statuses["/login"] = status
        request_verification(failed)
        assert (team.run(failed, 210).state, has_warning(team)) == (state, state == "failed")


@pytest.mark.parametrize("status", [404, 410, 401, 403, 429, 302, [500], [500] * 4])
def test_removed_protected_or_briefly_failing_page_fails_nothing(team, shop, status):
    learn(team)
    shop.statuses["/pricing"], shop.headers_by_path["/pricing"] = status, {"Location": "/broken"}
    shop.statuses["/broken"] = 500
    assert (release(team, "v1").verification.state, has_warning(team)) == ("verified", False)
    assert ("/pricing" in list_paths(team)) == (status == 429 or isinstance(status, list))


def test_page_that_never_worked_fails_nothing_even_after_a_rollback(team, shop):
    shop.statuses["/pricing"] = 500
    first = release(team, "v1")
    assert release(team, "v2").verification.state == "verified"
    shop.statuses.clear()
    release(team, "v3")
    assert "/pricing" in list_paths(team)
    shop.statuses["/pricing"] = 500
    team.put_live_again(first)
    assert team.run(first, 70, step=10).state == "verified"


@pytest.mark.parametrize(("statuses", "state"), [([500, 500], "verified"), (500, "failed")])
def test_error_at_the_end_of_the_window_must_persist(team, shop, statuses, state):
    learn(team)
    deployment = release(team, "v1", 50)
    shop.statuses["/pricing"] = statuses
    assert team.run(deployment, 100, step=10).state == state


def test_page_that_keeps_failing_now_and_then_prevents_a_pass(team, shop):
    learn(team)
    shop.statuses["/pricing"] = [500, 200] * 10
    deployment = release(team, "v1")
    assert (deployment.verification.state, bool(deployment.adverse_evidence_at)) == ("inconclusive", True)


def test_known_good_mark_accepts_a_failing_page(team, shop):
    learn(team)
    shop.statuses["/pricing"] = 500
    mark_good(release(team, "v1"), by=team.admin, reason="The page is being retired.")
    assert not has_warning(team)
    assert release(team, "v2").verification.state == "verified"


def test_page_that_a_later_release_excludes_is_no_longer_requested(team, shop):
    learn(team)
    shop.pages["/robots.txt"] = "User-agent: rollback-portal\nDisallow: /pricing"
    shop.set_links(LINKS.replace('href="/login', 'rel="nofollow" href="/login'))
    shop.requests.clear()
    assert release(team, "v1").verification.is_single_page
    assert (set(shop.requests), list_paths(team)) == ({"/", "/robots.txt"}, [])


def test_broken_release_of_the_simulator_fails_by_a_linked_page(team, simulators):
    simulators.update_settings("site", slow_ms=0, latency_ms=0)
    vercel = Vercel(simulators)
    team.configure(public_url=f"{simulators.get_url('site')}/{MOTION_MAVERICKS.slug}")
    vercel.rollback(PREVIOUS)
    simulators.advance(8)
    learn(team)
    vercel("POST", f"/v10/projects/prj_portal/promote/{LIVE}")
    simulators.advance(8)
    verdict = release(team, "v2.31.0").verification
    assert verdict.state == "failed"
    assert "/share/00006 returned 500" in verdict.reason


def test_page_that_the_live_release_lacks_is_not_adopted(team, shop):
    learn(team)
    del shop.pages["/pricing"]
    release(team, "v1", 20)
    assert list_paths(team) == ["/login", "/pricing"]
    assert adopt_learned_pages(team.environment, by=team.admin).monitoring.paths == ("/", "/login")


def test_administrator_removes_and_adopts_pages(team, shop):
    learn(team)
    args = [team.environment.service.slug, team.environment.name]
    page_url, remove_url, adopt_url = (
        reverse(f"releases:{name}", args=args) for name in ("learned_pages", "remove_page", "adopt_pages")
    )
    responder = sign_in(PersonFactory(organisation=team.environment.organisation, roles=["incident-commander"]))
    assert "/pricing" in responder.get(page_url).text
    assert responder.post(remove_url, {"path": "/pricing"}).status_code == 403

    client = sign_in(team.admin)
    assert adopt_url in client.get(page_url).text
    assert client.post(remove_url, {"path": "/other"}).status_code == 409
    assert client.post(remove_url, {"path": "/pricing"}).status_code == 302
    shop.requests.clear()
    release(team, "v1")
    assert ("/pricing" in shop.requests, list_paths(team), team.environment.monitoring_revision) == (
        False,
        ["/login"],
        0,
    )
    assert page_url in client.get(reverse("releases:service", args=args[:1])).text

    assert client.post(adopt_url, follow=True).status_code == 200
    assert (list_paths(team), team.environment.monitoring.paths) == ([], ("/", "/login"))
    assert client.post(adopt_url).status_code == 409


def test_page_does_not_claim_a_search_without_a_public_url(team):
    team.configure(public_url="")
    url = reverse("releases:learned_pages", args=[team.environment.service.slug, team.environment.name])
    assert "has no public URL" in sign_in(team.admin).get(url).text
