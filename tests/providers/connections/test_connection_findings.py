"""Every adapter's connection check says in structured fields why it failed, and when the credentials expire."""

from datetime import UTC, datetime, timedelta

import jwt
import pytest

from apps.providers.connections.findings import get_expiry, list_names, parse_findings, serialize_findings
from apps.providers.registry import get_provider, list_providers
from rollback_portal.adapters.kubernetes.credentials import check_credentials
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, Finding
from rollback_portal.sdk.results import INCONCLUSIVE_CATEGORIES
from tests.adapters.contract.cast import CHECK_CASES, ONE_ACTION_PER_PROVIDER

pytestmark = pytest.mark.usefixtures("no_retry_backoff")

# Any response passes the check of `http`, because the content of its root is unknown.
SLUGS = sorted({case.slug for case in (*ONE_ACTION_PER_PROVIDER, *CHECK_CASES)} - {"http"})


@pytest.mark.parametrize(
    ("status", "categories"), [(401, {ErrorCategory.CREDENTIALS}), (503, INCONCLUSIVE_CATEGORIES)], ids=["401", "503"]
)
def test_rejected_credentials_are_told_from_an_outage(connect, simulators, status, categories):
    configs = {slug: connect(slug) for slug in SLUGS}
    simulators.inject_fault("status", status=status, reads=None, times=9999)
    mismatches = {}
    for slug, config in configs.items():
        errors = [finding for finding in get_provider(slug).check_connection(config) if finding.level == "error"]
        if not errors or any(error.category not in categories for error in errors):
            mismatches[slug] = errors
    assert len(configs) > 30
    assert mismatches == {}


def test_token_that_slack_rejects_with_status_200_counts_as_rejected(connect):
    [finding] = get_provider("slack").check_connection(connect("slack", credentials={"bot_token": "xoxb-revoked"}))
    assert finding.category == ErrorCategory.CREDENTIALS


def test_malformed_token_is_no_outage(connect):
    [finding] = get_provider("vercel").check_connection(connect("vercel", credentials={"token": "two\nlines"}))
    assert finding.category == ErrorCategory.REJECTED


@pytest.mark.parametrize(
    ("slug", "setting"), [("github", "expires_in_days"), ("vercel", "token_days"), ("cloudflare", "token_days")]
)
@pytest.mark.parametrize(("days", "level"), [(5, "warning"), (40, "ok")])
def test_expiry_time_is_reported(connect, simulators, slug, setting, days, level):
    simulators.update_settings(slug, **{setting: days})
    [finding] = [finding for finding in get_provider(slug).check_connection(connect(slug)) if finding.expires_at]
    assert finding.level == level
    assert abs(finding.expires_at - datetime.now(UTC) - timedelta(days=days)) < timedelta(hours=1)


def test_gitlab_token_expires_at_the_start_of_its_date(connect):
    findings = get_provider("gitlab").check_connection(connect("gitlab"))
    assert get_expiry(serialize_findings(findings, previous=[])) == datetime(2099, 12, 31, tzinfo=UTC)


@pytest.mark.parametrize("days", [-1, 5, 400])
def test_kubernetes_token_reveals_its_expiry(days):
    now = datetime.now(UTC).replace(microsecond=0)
    token = jwt.encode({"exp": now + timedelta(days=days)}, "k" * 32)
    [finding] = check_credentials(ConnectionConfig("", {}, {"token": token}), now)
    assert finding.expires_at == now + timedelta(days=days)


def test_only_a_possible_deploy_hook_is_not_checked_unattended():
    hook, root = (ConnectionConfig(f"https://ci.example.com{path}", {}, {}) for path in ("/deploy/abc", "/"))
    assert [provider.slug for provider in list_providers() if not provider.may_check_unattended(hook)] == ["http"]
    assert get_provider("http").may_check_unattended(root)


def test_failed_checks_keep_the_account_names_and_the_expiry():
    expires_at = datetime(2030, 1, 2, tzinfo=UTC)
    passed = [Finding("ok", "Found.", "project", {"id": "prj_1"}, expires_at=expires_at, may_write=True)]
    stored = serialize_findings(passed, previous=[])
    assert parse_findings(stored) == passed

    for _ in range(2):
        stored = serialize_findings([Finding("error", "Down.", category=ErrorCategory.UNREACHABLE)], previous=stored)
        assert (list_names(stored), get_expiry(stored)) == ([{"id": "prj_1"}], expires_at)

    stored = serialize_findings([Finding("ok", "Found.")], previous=stored)
    assert (list_names(stored), get_expiry(stored)) == ([], None)
