"""Vercel maintenance mode through a routing rule, and pausing a project."""

import re
from dataclasses import replace
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.vercel import maintenance
from rollback_portal.adapters.vercel.provider import Vercel
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with
from tests.simulators import accounts
from tests.simulators.accounts import visit_site

MAINTENANCE_ON, MAINTENANCE_OFF = ActionCall("maintenance_on", {}), ActionCall("maintenance_off", {})
MAINTENANCE_ON_EXTERNAL = ActionCall("maintenance_on", {"page": "https://status.example.com/now"})
PAUSE, UNPAUSE = ActionCall("pause", {}), ActionCall("unpause", {})
RULE = {"name": "Old shop", "route": {"src": "^/shop$", "dest": "/store", "status": 308}}
STUB_ACCESS = ConnectionConfig("", {"project_id": "prj_1"}, {"token": "vercel-token"})


@pytest.fixture
def vercel() -> Vercel:
    """The adapter."""
    adapter = get_provider("vercel")
    assert isinstance(adapter, Vercel)
    return adapter


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("vercel")


def test_maintenance_redirects_all_paths_until_disabled(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    baseline = vercel.observe(access, MAINTENANCE_ON)
    assert vercel.apply(access, MAINTENANCE_ON, attempt_context).kind is OutcomeKind.SUCCEEDED
    for path in ("/", "/api/health", "/share/demo"):
        response = visit_site(simulators, path)
        assert (response.status, response.headers["location"].endswith("/motion-mavericks/maintenance.html")) == (
            307,
            True,
        )
    assert visit_site(simulators, "/maintenance.html").status == 200, "the maintenance page must not redirect to itself"
    assert vercel.verify(access, MAINTENANCE_ON, attempt_context).status is VerificationStatus.SATISFIED
    inverse = vercel.inverse_of(MAINTENANCE_ON, baseline)
    assert inverse == MAINTENANCE_OFF
    assert vercel.apply(access, inverse, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert visit_site(simulators, "/share/errors").status == 200


def test_maintenance_page_assets_and_allowed_paths_are_exempt() -> None:
    call = ActionCall("maintenance_on", {"excluded_paths": ["/api/hooks/*", "/health"]})
    # The pattern matches the paths that are redirected to the maintenance page.
    pattern = re.compile(maintenance._build_source_pattern(call))
    exempt_paths = [
        "/maintenance.html",
        "/maintenance",
        "/maintenance/",
        "/_next/static/css/a1.css",
        "/logo.svg",
        "/health",
    ]
    assert [path for path in [*exempt_paths, "/api/hooks/stripe"] if pattern.match(path)] == []
    assert all(pattern.match(path) for path in ("/", "/shop", "/maintenance/more", "/health/deep", "/api/other"))


def test_inverse_restores_exempt_paths(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    with_exemptions = ActionCall("maintenance_on", {"page": "/away", "excluded_paths": ["/health", "/api/hooks/*"]})
    vercel.apply(access, with_exemptions, attempt_context)
    assert vercel.inverse_of(MAINTENANCE_OFF, vercel.observe(access, MAINTENANCE_OFF)) == with_exemptions
    without_exemptions = ActionCall("maintenance_on", {"page": "/away"})
    assert vercel.observe(access, without_exemptions).state is ObservedState.OTHER
    # An exempt path must start with a slash.
    assert vercel.validate_action(ActionCall("maintenance_on", {"excluded_paths": ["health"]}))


def test_on_and_off_are_inverses(vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext) -> None:
    vercel.apply(access, MAINTENANCE_ON_EXTERNAL, attempt_context)
    observation = vercel.observe(access, MAINTENANCE_OFF)
    # Undoing any change restores the external page; a call that changes nothing has no inverse.
    assert vercel.inverse_of(MAINTENANCE_OFF, observation) == MAINTENANCE_ON_EXTERNAL
    assert vercel.inverse_of(MAINTENANCE_ON, observation) == MAINTENANCE_ON_EXTERNAL
    assert vercel.inverse_of(MAINTENANCE_ON_EXTERNAL, observation) is None


def test_changing_page_updates_existing_rule(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    vercel.apply(access, MAINTENANCE_ON, attempt_context)
    assert vercel.observe(access, MAINTENANCE_ON_EXTERNAL).state is ObservedState.OTHER
    assert vercel.apply(access, MAINTENANCE_ON_EXTERNAL, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert visit_site(simulators, "/").headers["location"] == "https://status.example.com/now"
    vercel.apply(access, MAINTENANCE_OFF, attempt_context)
    assert visit_site(simulators, "/").status == 200


def test_maintenance_preserves_other_routing_rules(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("vercel", "add_rule", project="prj_portal", rule=RULE)
    vercel.apply(access, MAINTENANCE_ON, attempt_context)
    assert vercel.apply(access, MAINTENANCE_OFF, attempt_context).kind is OutcomeKind.SUCCEEDED
    rules = accounts.Vercel(simulators)("GET", "/v1/projects/prj_portal/routes").json()["routes"]
    assert [(rule["name"], rule["route"]) for rule in rules] == [("Old shop", RULE["route"])]


def test_unrelated_draft_is_never_published(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("vercel", "add_rule", project="prj_portal", rule=RULE, draft=True)
    assert "unpublished routing changes" in vercel.observe(access, MAINTENANCE_ON).summary
    outcome = vercel.apply(access, MAINTENANCE_ON, attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "Nothing was changed" in outcome.message
    assert simulators.journal("vercel") == []


def test_retry_publishes_draft_left_by_failed_attempt(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # Saving the rule as a draft succeeds, but publishing it fails once.
    simulators.inject_fault("status", slug="vercel", path="routes/versions", status=422)
    outcome = vercel.apply(access, MAINTENANCE_ON, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "saved as a draft" in outcome.message
    assert "Nothing was changed" not in outcome.message
    assert visit_site(simulators, "/maintenance.html").status == 200
    assert vercel.observe(access, MAINTENANCE_ON).state is ObservedState.OTHER
    assert vercel.apply(access, MAINTENANCE_ON, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert visit_site(simulators, "/").status == 307
    staged = [entry for entry in simulators.journal("vercel") if entry["path"].endswith("/routes")]
    assert len(staged) == 1, "the retry must reuse the draft"


def test_permit_revoked_before_publish_leaves_site_unchanged(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    permits = iter([True, False])  # allow saving the draft, deny publishing it
    outcome = vercel.apply(access, MAINTENANCE_ON, replace(attempt_context, permit=lambda: next(permits)))
    assert (outcome.kind, outcome.partial) == (OutcomeKind.RETRY_LATER, True)
    assert visit_site(simulators, "/share/errors").status == 200


@pytest.mark.parametrize(
    "page", ["maintenance.html", "//evil.example", "javascript:x", "http://a.example", "/a b", "/(x)"]
)
def test_invalid_page_is_rejected_before_sending(
    page: str, vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall("maintenance_on", {"page": page})
    assert vercel.validate_action(call)
    assert vercel.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.journal("vercel") == []


def test_manually_disabled_rule_counts_as_off(vercel: Vercel, serve: Serve) -> None:
    rule: dict[str, Any] = {
        "id": "r1",
        "name": "Maintenance (rollback portal)",
        "enabled": False,
        "route": {"src": "^/.*$", "dest": "/maintenance.html", "status": 307},
    }
    base = "GET /v1/projects/prj_1/routes"
    versions = {"versions": [{"id": "v1", "isLive": True}]}
    routes = {f"{base}/versions": respond_with(200, versions), base: respond_with(200, {"routes": [rule]})}
    observation = vercel.observe(replace(STUB_ACCESS, base_url=serve(respond_by_route(routes)).url), MAINTENANCE_ON)
    assert (observation.state, observation.identity) == (ObservedState.OTHER, {"maintenance": "off"})


def test_pause_blocks_traffic_and_is_reversible(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    baseline = vercel.observe(access, PAUSE)
    assert vercel.apply(access, PAUSE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert visit_site(simulators, "/").status == 503
    assert vercel.inverse_of(PAUSE, baseline) == UNPAUSE
    assert vercel.inverse_of(UNPAUSE, vercel.observe(access, UNPAUSE)) == PAUSE
    # Pausing an already paused project changes nothing, so it has no inverse.
    assert vercel.inverse_of(PAUSE, vercel.observe(access, PAUSE)) is None
    vercel.apply(access, UNPAUSE, attempt_context)
    assert visit_site(simulators, "/").status == 200
    assert "turns auto-promotion on" in " ".join(vercel.list_lasting_effects(UNPAUSE))


def test_plan_names_the_cron_jobs_that_are_redirected(
    vercel: Vercel, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("vercel", cron_paths=["/api/billing?full=1", "/api/digest"])

    def list_warnings(*excluded_paths: str) -> list[str]:
        call = ActionCall("maintenance_on", {"excluded_paths": list(excluded_paths)})
        return [text for level, text in vercel.resolve_parameters(access, call).notes if level == "warning"]

    assert ["/api/billing and /api/digest." in text for text in list_warnings()] == [True]
    assert [": /api/digest." in text for text in list_warnings("/api/billing")] == [True]
    assert list_warnings("/api/*") == []
    assert not vercel.resolve_parameters(access, MAINTENANCE_OFF).notes


def test_maintenance_also_redirects_a_deployments_own_url(
    vercel: Vercel, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    vercel.apply(access, ActionCall("maintenance_on", {"excluded_paths": ["/api/health"]}), attempt_context)

    assert visit_site(simulators, "/", "dpl_4Hc9nWbK").status == 307
    assert visit_site(simulators, "/api/health", "dpl_4Hc9nWbK").status == 200
