"""The checks against Prometheus' own server, which scrapes a service whose figures are known."""

from __future__ import annotations

import itertools
import socket
from collections.abc import Iterator

import pytest

from apps.providers.registry import provider
from rollback_portal.sdk.contract import Access, Call
from tests.instance.prometheus import prometheus
from tests.instance.watching import eventually
from tests.providers.raw import RawServer, Seen, answer

SCRAPES = 8  # before it is asked; what it computes needs two
GROWTH = """\
http_requests_total{{code="200"}} {good}
http_requests_total{{code="500"}} {bad}
http_request_duration_seconds_bucket{{le="0.1"}} {quick}
http_request_duration_seconds_bucket{{le="0.5"}} {all}
http_request_duration_seconds_bucket{{le="+Inf"}} {all}
http_request_duration_seconds_count {all}
"""
SETTINGS = """\
global: {{scrape_interval: 100ms, scrape_timeout: 100ms}}
scrape_configs: [{{job_name: shop, static_configs: [{{targets: ["127.0.0.1:{port}"]}}]}}]
"""


@pytest.fixture(scope="module")
def shop() -> Iterator[RawServer]:
    """A service that serves a hundred requests between two scrapes: 8 fail, and 90 are quicker than 100 ms."""
    scrapes = itertools.count(1)

    def respond(request: Seen, connection: socket.socket) -> None:
        turn = next(scrapes)
        text = GROWTH.format(good=92 * turn, bad=8 * turn, quick=90 * turn, all=100 * turn)
        answer(200, text.encode(), {"Content-Type": "text/plain; version=0.0.4"})(request, connection)

    server = RawServer(respond)
    yield server
    server.close()


@pytest.fixture(scope="module")
def address(shop: RawServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """A Prometheus that has looked at the shop a few times."""
    with prometheus(tmp_path_factory.mktemp("prometheus"), SETTINGS.format(port=shop.port)) as server:
        eventually(lambda: len(shop.requests) > SCRAPES, within=60, what="looking at the shop")
        yield server


@pytest.fixture
def access(address: str, this_machine: None) -> Access:
    """The access to Prometheus, with the settings that a new connection begins with."""
    return Access(address, {}, {})


def test_it_says_the_figures_that_the_service_has(access: Access) -> None:
    ours = provider("prometheus")
    failing = ours.examine(access, Call("error_rate", {"window_minutes": 1, "below": 5}))
    assert (failing.holds, round(failing.value or 0, 6)) == (False, 8)
    slow = ours.examine(access, Call("latency_p95", {"window_minutes": 1, "below": 400}))
    assert (slow.holds, round(slow.value or 0, 3)) == (True, 300), "half way between 0.1 and 0.5 s"
    query = 'sum(rate(http_requests_total{code="500"}[$window])) / sum(rate(http_requests_total[$window]))'
    own = ours.examine(access, Call("value", {"window_minutes": 1, "below": 1, "query": query}))
    assert (own.holds, round(own.value or 0, 6)) == (True, 0.08)


def test_what_it_cannot_tell_is_unknown_in_its_own_words(access: Access) -> None:
    ours = provider("prometheus")
    wrong = ours.examine(
        Access(access.base_url, {"status_label": "status"}, {}), Call("error_rate", {"window_minutes": 1, "below": 5})
    )
    assert (wrong.holds, wrong.value) == (None, None)
    broken = ours.examine(
        access, Call("value", {"window_minutes": 1, "below": 1, "query": "sum(rate(http_requests_total[$window]"})
    )
    assert broken.holds is None
    assert "parse error" in broken.message


def test_a_new_connection_finds_what_it_needs(access: Access) -> None:
    findings = provider("prometheus").check(access)
    assert {(finding.code, finding.level) for finding in findings} == {
        ("sign-in", "ok"),
        ("error_rate", "ok"),
        ("latency_p95", "ok"),
    }
