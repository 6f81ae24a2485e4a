"""The simulated site reflects provider state: the live deployment, feature flags and the cache."""

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.accounts import PREVIOUS, LaunchDarkly, Vercel, visit_site
from tests.simulators.fixtures import send_request

SMOKE_PATHS = ["/projects/demo", "/milestones/demo", "/assets/demo/playback", "/share/demo", "/notifications/test"]


@pytest.fixture(autouse=True)
def _no_slowness(simulators: Simulators) -> None:
    simulators.update_settings("site", slow_ms=0, latency_ms=0)


def roll_back(simulators: Simulators) -> None:
    """Roll back to the previous deployment and let all the aliases switch."""
    assert Vercel(simulators).rollback(PREVIOUS).status == 201
    simulators.advance(8)


def clear_share_pages(simulators: Simulators) -> None:
    # The seed caches 1,284 share pages.
    token = simulators.account("upstash")["credentials"]["rest_token"]
    keys = [f"share:{number:05d}" for number in range(1284)]
    headers = {"Authorization": f"Bearer {token}"}
    assert (
        send_request(simulators.get_url("upstash"), "POST", headers=headers, data=["UNLINK", *keys]).json()["result"]
        == 1284
    )


def test_broken_release_is_live_initially(simulators: Simulators) -> None:
    health = visit_site(simulators, "/api/health")
    assert (health.status, health.json()["version"]) == (500, "v2.31.0")
    assert health.headers["x-deployment-id"] == "dpl_7Qm2xVtR"
    assert visit_site(simulators, "/share/errors").json()["error_rate"] == 0.34
    # Of the five smoke test paths, only /share/demo fails.
    assert [visit_site(simulators, path).status for path in SMOKE_PATHS] == [200, 200, 200, 500, 200]


def test_share_link_status_is_deterministic(simulators: Simulators) -> None:
    statuses = [visit_site(simulators, f"/share/{n:05d}").status for n in range(12)]
    assert statuses == [visit_site(simulators, f"/share/{n:05d}").status for n in range(12)]
    assert set(statuses) == {200, 500}


def test_rollback_reaches_site_one_alias_at_a_time(simulators: Simulators) -> None:
    Vercel(simulators).rollback(PREVIOUS)
    samples = []
    for _ in range(4):
        samples.append(
            [visit_site(simulators, path).headers["x-version"] for path in ("/", "/share/demo", "/api/health")]
        )
        simulators.advance(2.4)
    # Each sample requests three domains, which switch one after another.
    assert [versions.count("v2.30.4") for versions in samples] == [0, 0, 1, 3]


def test_site_is_healthy_after_rollback_and_cache_clear(simulators: Simulators) -> None:
    roll_back(simulators)
    assert visit_site(simulators, "/api/health").json() == {
        "status": "ok",
        "version": "v2.30.4",
        "deployment": PREVIOUS,
        "commit": "4be02aa",
    }
    # 12% of the cached share pages are signed with a key that only the broken release accepts.
    assert visit_site(simulators, "/share/errors").json()["error_rate"] == 0.12
    clear_share_pages(simulators)
    assert visit_site(simulators, "/share/errors").json()["error_rate"] == 0
    assert [visit_site(simulators, path).status for path in SMOKE_PATHS] == [200] * 5


def test_disabling_release_flags_lowers_error_rate(simulators: Simulators) -> None:
    flags = LaunchDarkly(simulators)
    for flag in ("new-share-links", "share-signing-v2"):
        assert flags.patch_flag(flag, "turnFlagOff").status == 200
    # Down from 0.34: the release also breaks links with its flags off.
    assert visit_site(simulators, "/share/errors").json()["error_rate"] == 0.25


def test_probe_samples_different_link_each_time(simulators: Simulators) -> None:
    statuses = [visit_site(simulators, "/share/probe").status for _ in range(100)]
    assert statuses.count(500) == 34  # the broken release's error rate is 34%


def test_home_page_shows_version_and_working_link_count(simulators: Simulators) -> None:
    before = visit_site(simulators, "/").body.decode()
    assert "v2.31.0" in before
    assert "<b>fails</b>" in before
    roll_back(simulators)
    clear_share_pages(simulators)
    after = visit_site(simulators, "/").body.decode()
    assert "9 of 9 share links open" in after


@pytest.mark.parametrize(("slug", "version"), [("partpulse", "v1.2.0"), ("derrimut", "v3.5.0"), ("pulse", "v1.2.3")])
def test_other_organisations_are_healthy(simulators: Simulators, slug: str, version: str) -> None:
    health = send_request(f"{simulators.get_url('site')}/{slug}/api/health")
    assert (health.status, health.json()["version"]) == (200, version)


def test_index_links_to_sites_and_channels(simulators: Simulators) -> None:
    index = send_request(f"http://127.0.0.1:{simulators.port}/").body.decode()
    assert 'href="/site/motion-mavericks/"' in index
    assert 'href="/slack/view/motion-mavericks/incidents"' in index
