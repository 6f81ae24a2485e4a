"""AWS credentials: own keys, role assumption, the portal's identity, and what each may be sent to."""

import base64
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock
from urllib.parse import parse_qs, urlsplit

import pytest

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, OutcomeKind
from rollback_portal.sdk.http_client import NotSentError, Response
from rollback_portal.sdk.outcomes import get_cause
from rollback_portal.sdk.shared import aws
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared import aws as simulated
from tests.adapters.interfaces.recording import Exchange, record_exchanges

SLUG, EXTERNAL_ID = "aws_ecs", "rollback-portal-1"
ROLE_SETTINGS = {"region": simulated.REGION, "role_arn": simulated.ROLE_ARN}
WITH_KEY = ConnectionConfig("", ROLE_SETTINGS, simulated.CREDENTIALS, external_id=EXTERNAL_ID)
WITH_PORTAL_IDENTITY = replace(WITH_KEY, credentials={}, may_use_portal_identity=True)


@pytest.fixture
def exchanges(
    simulators: Simulators, allow_loopback: None, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> Iterator[list[Exchange]]:
    """Point the official endpoints at the simulator, give the portal an identity, and record the requests."""
    (tmp_path / "token").write_text(simulated.WEB_IDENTITY_TOKEN)
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("AWS_ROLE_ARN", simulated.PORTAL_ROLE_ARN)
    monkeypatch.setattr(aws, "ENDPOINT_TEMPLATE", simulators.get_url(SLUG))
    monkeypatch.setattr(aws, "_session_cache", {})
    recorded: list[Exchange] = []
    with record_exchanges(recorded):
        yield recorded


def list_form_values(exchanges: list[Exchange], name: str) -> list[str]:
    return [value for exchange in exchanges for value in parse_qs(exchange.request_body.decode()).get(name, [])]


def test_role_session_is_cached_per_key_and_organisation(exchanges: list[Exchange]) -> None:
    assert ":assumed-role/" in aws.get_caller_identity(WITH_KEY).arn
    aws.get_credentials(WITH_KEY)
    aws.get_credentials(replace(WITH_KEY, external_id="rollback-portal-2"))
    assert list_form_values(exchanges, "ExternalId") == [EXTERNAL_ID, "rollback-portal-2"]
    with pytest.raises(AccessDeniedError) as denial:
        aws.get_credentials(replace(WITH_KEY, credentials={**simulated.CREDENTIALS, "secret_access_key": "wrong"}))
    assert denial.value.cause.category is ErrorCategory.CREDENTIALS


def test_session_is_renewed_before_it_expires(exchanges: list[Exchange], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(aws, "REFRESH_MARGIN_SECONDS", simulated.SESSION_SECONDS + 60)
    aws.get_credentials(WITH_KEY)
    aws.get_credentials(WITH_KEY)
    assert list_form_values(exchanges, "Action") == ["AssumeRole", "AssumeRole"]


def test_portal_identity_assumes_the_role_with_the_external_id(exchanges: list[Exchange]) -> None:
    assert aws.get_credentials(WITH_PORTAL_IDENTITY).session_token == simulated.SESSION_TOKEN
    assert list_form_values(exchanges, "RoleArn") == [simulated.PORTAL_ROLE_ARN, simulated.ROLE_ARN]
    assert list_form_values(exchanges, "ExternalId") == [EXTERNAL_ID]


@pytest.mark.parametrize("change", ["not allowed", "custom URL", "runner", "no role", "no external ID", "bad region"])
def test_portal_identity_is_denied_even_with_a_cached_session(
    exchanges: list[Exchange], simulators: Simulators, monkeypatch: pytest.MonkeyPatch, change: str
) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", simulated.CREDENTIALS["access_key_id"])
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", simulated.CREDENTIALS["secret_access_key"])
    aws.get_credentials(WITH_PORTAL_IDENTITY)
    exchanges.clear()
    overrides = {
        "not allowed": {"may_use_portal_identity": False},
        "custom URL": {"base_url": simulators.get_root_url(SLUG)},
        "runner": {"runner": Mock()},
        "no role": {"settings": {"region": simulated.REGION}},
        "no external ID": {"external_id": ""},
        "bad region": {"settings": {**ROLE_SETTINGS, "region": "us-east-1.invalid/"}},
    }
    with pytest.raises((AccessDeniedError, NotSentError)):
        aws.get_caller_identity(replace(WITH_PORTAL_IDENTITY, **overrides[change]))
    assert exchanges == []


@pytest.mark.usefixtures("exchanges", "no_retry_backoff")
def test_lost_sts_response_means_that_nothing_was_sent(simulators: Simulators) -> None:
    simulators.inject_fault("reset_after", slug=SLUG, reads=True, times=10)
    with pytest.raises(NotSentError):
        aws.get_credentials(WITH_KEY)


@pytest.mark.usefixtures("exchanges")
def test_error_text_redacts_the_session_token() -> None:
    token = aws.get_credentials(WITH_KEY).session_token
    response = Response("AWS", 403, {}, f"<Code>Bad</Code><Message>token:{token}</Message>".encode(), 0)
    assert aws.STS.extract_error_text(WITH_KEY, response) == "Bad: token:•••"


def test_eks_token_is_a_presigned_url_bound_to_the_cluster() -> None:
    access = replace(WITH_KEY, base_url="https://cluster.invalid", settings={"region": "cn-north-1"})
    encoded_url = aws.build_eks_token(access, "production").removeprefix("k8s-aws-v1.")
    url = urlsplit(base64.urlsafe_b64decode(encoded_url + "==").decode())
    assert url.netloc == "sts.cn-north-1.amazonaws.com.cn"
    assert parse_qs(url.query)["X-Amz-SignedHeaders"] == ["host;x-k8s-aws-id"]


@pytest.mark.parametrize(
    ("status", "body", "kind", "category"),
    [
        (400, '{"__type": "com.amazon#ThrottlingException"}', OutcomeKind.RETRY_LATER, ErrorCategory.RATE_LIMIT),
        (400, "<Error><Code>Throttling</Code></Error>", OutcomeKind.RETRY_LATER, ErrorCategory.RATE_LIMIT),
        (400, '{"__type": "AccessDeniedException"}', OutcomeKind.REJECTED, ErrorCategory.PERMISSION),
        (403, '{"__type": "ExpiredTokenException"}', OutcomeKind.REJECTED, ErrorCategory.CREDENTIALS),
        (400, '{"__type": "ClientException", "message": "Throttling"}', OutcomeKind.REJECTED, ErrorCategory.REJECTED),
        (500, '{"__type": "ThrottlingException"}', OutcomeKind.AMBIGUOUS, ErrorCategory.SERVER_ERROR),
    ],
)
def test_errors_are_classified_by_code(status: int, body: str, kind: OutcomeKind, category: ErrorCategory) -> None:
    response = Response("AWS", status, {}, body.encode(), 0)
    outcome = aws.STS.classify_error(WITH_KEY, response, "update")
    assert (outcome.kind, get_cause(outcome).category) == (kind, category)
    error = aws.STS.build_read_error(WITH_KEY, response, "The service")
    assert (isinstance(error, AccessDeniedError), error.cause.category) == (kind is OutcomeKind.REJECTED, category)
