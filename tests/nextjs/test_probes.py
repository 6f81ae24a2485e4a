"""What probes make of a real Next.js production server."""

import asyncio

import pytest

from apps.deployments.models import Environment
from apps.health.probes import Responder, list_text_suggestions, probe_paths
from apps.health.probes.probing import Doubt
from tests.benchmarks.faulty_releases.visitors import Visitors
from tests.health.support.application import run_asset_check
from tests.nextjs.server import run_shop

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def port(tmp_path_factory):
    with run_shop(tmp_path_factory.mktemp("nextjs") / "server.log", broken_tables=["search", "cart"]) as server_port:
        yield server_port


@pytest.fixture
def probe(port, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", f"127.0.0.1:{port}")

    def request_path(path, text=""):
        environment = Environment(public_url=f"http://127.0.0.1:{port}", probe_settings={"required_text": {path: text}})
        return probe_paths(environment, None, [path])[0]

    return request_path


@pytest.mark.parametrize("query", ["", "?early", "?kilobytes=600"])
@pytest.mark.parametrize(
    ("case", "status"),
    [
        ("crash", 500),
        ("not-found", 404),
        ("forbidden", 403),
        ("unauthorized", 401),
        ("redirect-to-crash", 500),
        ("redirect", 200),
        ("browser-only", 200),
        ("quotation", 200),
    ],
)
def test_only_streamed_errors_fail(probe, case, query, status):
    result = probe(f"/cases/{case}{query}")
    assert (result.chain.first.response.status, result.chain.final.effective_status) == (200, status)
    assert (result.is_counted, result.failed, result.doubt) == (True, status != 200, None)


@pytest.mark.parametrize("path", ["/", "/filter", "/about"])
def test_prerendered_page_can_fail_but_not_pass(probe, path):
    result = probe(path)
    assert (result.chain.responder, result.is_counted) == (Responder.CACHE, False)
    assert probe(path, "Our bestsellers").failed


def test_removed_route_fails_although_the_error_page_is_prerendered(probe):
    assert probe("/removed").failed


@pytest.mark.parametrize(
    ("path", "doubt"),
    [("/cases/viewport?kilobytes=1", Doubt.BROWSER_RETRY), ("/cases/text?kilobytes=2100", Doubt.UNREAD_STREAM)],
)
def test_unclear_page_is_in_doubt_unless_it_has_required_text(probe, path, doubt):
    result = probe(path)
    assert (result.failed, result.doubt) == (False, doubt)
    assert probe(path, "padding").doubt is None


def test_text_is_suggested_and_found_as_displayed(probe):
    text = "Tom & Jerry's café menu"
    result = probe("/cases/text", text)
    assert result.has_text
    assert list_text_suggestions(result.chain.final.response) == [text]


def test_benchmark_visitors_see_the_faults(port):
    visitors = Visitors(port)
    asyncio.run(visitors._visit(["/products", "/account", "/search", "/cart"]))
    assert [view.problem for view in visitors.page_views] == ["", "", "", "wrong page", "status 500"]


def test_assets_of_a_production_build_load(probe, port):
    check = run_asset_check(Environment(public_url=f"http://127.0.0.1:{port}"))
    assert check.loaded_count > 1
    assert (check.broken, check.shell_paths) == ((), ())
