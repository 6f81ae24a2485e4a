"""Every HTTP adapter works through a runner, and no request of a routed connection leaves the portal directly."""

import ast
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock
from urllib.parse import urlsplit

import pytest

from apps.providers import registry
from rollback_portal import adapters
from rollback_portal.sdk import shared
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, OutcomeKind
from rollback_portal.sdk.network import transport
from rollback_portal.sdk.runners import JobKind
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect
from tests.adapters.contract.cast import ACTION_CASES, CHECK_CASES, ActionCase, CheckCase
from tests.runners.in_process import InProcessRunner

pytestmark = pytest.mark.usefixtures("no_retry_backoff")
ConnectRouted = Callable[..., ConnectionConfig]
ROUTABLE_SLUGS = [provider.slug for provider in registry.list_providers() if provider.runner_kind is JobKind.HTTP]


@pytest.fixture
def runner(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[InProcessRunner]:
    """A runner. The test fails if the portal starts a request of its own, even if the adapter catches the error."""
    direct_exchange = Mock(side_effect=AssertionError("direct request"))
    monkeypatch.setattr(transport, "Exchange", direct_exchange)
    yield InProcessRunner(tmp_path)
    direct_exchange.assert_not_called()


@pytest.fixture
def connect_routed(connect: Connect, runner: InProcessRunner) -> ConnectRouted:
    """Return a factory for a simulator's connection config, with a runner that allows that simulator."""

    def build(slug: str, **overrides: dict[str, str]) -> ConnectionConfig:
        access = connect(slug, **overrides)
        runner.configure(f'[http.simulator]\nhosts = ["{urlsplit(access.base_url).netloc}"]')
        return replace(access, runner=runner)

    return build


def test_providers_that_need_more_than_http_cannot_use_a_runner() -> None:
    slugs = {provider.slug for provider in registry.list_providers() if provider.runner_kind is None}
    assert slugs == {"mail", "pagerduty_events", "slack", "sql", "webhook"}


@pytest.mark.parametrize("case", [case for case in ACTION_CASES if case.slug in ROUTABLE_SLUGS], ids=str)
def test_action_is_routed_and_only_its_changes_are_mutating_jobs(
    case: ActionCase,
    connect_routed: ConnectRouted,
    runner: InProcessRunner,
    simulators: Simulators,
    attempt_context: AttemptContext,
) -> None:
    for name, params in case.setup_actions:
        simulators.run_action(case.slug, name, **params)
    provider, access = registry.get_provider(case.slug), connect_routed(case.slug, credentials=case.credentials)
    attempt = replace(attempt_context, baseline_readings=provider.observe(access, case.call).readings, run=case.run)
    outcome = provider.apply(access, case.call, attempt)
    provider.verify(access, case.call, attempt)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert len(simulators.journal(case.slug)) == case.changes
    upload_count = 3 if case.call.action == "import_snapshot" else 0  # these need a permit, but change no data
    assert sum(not job.read_only for job in runner.jobs) == case.changes + upload_count


@pytest.mark.parametrize("case", [case for case in CHECK_CASES if case.slug in ROUTABLE_SLUGS], ids=str)
def test_check_is_routed_as_read_only_jobs(
    case: CheckCase, connect_routed: ConnectRouted, runner: InProcessRunner
) -> None:
    access = connect_routed(case.slug, settings=case.settings, credentials=case.credentials)
    result = registry.get_provider(case.slug).run_check(access, case.call)
    assert result.passed is case.holds, result
    assert {job.read_only for job in runner.jobs} == {True}


@pytest.mark.parametrize("slug", ROUTABLE_SLUGS)
def test_connection_check_never_bypasses_an_offline_runner(slug: str, runner: InProcessRunner, serve: Callable) -> None:
    provider, server = registry.get_provider(slug), serve(Mock())
    runner.unavailable_reason = "The runner is offline."
    settings = {field.name: field.placeholder or "shop" for field in provider.settings if field.required}
    credentials = {field.name: "shop-credential" for field in provider.credentials if field.required}
    findings = provider.check_connection(ConnectionConfig(server.url, settings, credentials, runner=runner))
    assert {finding.level for finding in findings} - {"ok"}
    assert server.requests == []


def test_adapters_never_build_a_config_or_request_without_the_runner() -> None:
    """A derived config must come from `replace()`, and a request from `ApiClient` or with a `Route`."""
    paths = [path for package in (adapters, shared) for path in Path(package.__file__).parent.rglob("*.py")]
    constructions = [
        (path.name, any(keyword.arg in ("runner", "route") for keyword in node.keywords))
        for path in paths
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Call)
        and ast.unparse(node.func).rpartition(".")[2] in ("ConnectionConfig", "Request", "TokenRequest")
    ]
    assert ("oauth_tokens.py", True) in constructions
    assert {name for name, has_runner in constructions if not has_runner} == {
        "smtp_oauth.py",  # mail has no runner
        "aws.py",  # the portal's own identity never passes through a runner, and an EKS token is only signed
        "webhooks.py",  # CloudWatch confirms a subscription at SNS's public endpoint
    }
