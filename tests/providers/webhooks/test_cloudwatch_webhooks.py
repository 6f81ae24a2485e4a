"""CloudWatch alarms from SNS and EventBridge: authentication, subscription confirmation and alert states."""

import base64
import json
from contextlib import suppress
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest
from django.http import HttpResponse
from hypothesis import given, settings, strategies

from apps.detection.models import Alert
from apps.incidents.models import Incident
from apps.providers.models import Connection, Receipt, RejectedDelivery
from rollback_portal.adapters.cloudwatch.webhooks import CloudWatchWebhookScheme
from rollback_portal.sdk.shared import aws
from rollback_portal.sdk.webhook_signatures import PayloadError
from rollback_portal.simulators.shared.aws import CREDENTIALS
from tests.adapters.conftest import Serve
from tests.adapters.support.raw import RawServer, respond_with
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.alerts import create_rule
from tests.providers.factories import ConnectionFactory
from tests.providers.support.webhook_delivery import post_webhook

SECRET = "cloudwatch_test_secret"
SNS_HEADERS = {"x-amz-sns-message-type": "Notification"}
AUTHORIZATION = {"Authorization": "Basic c25zOmNsb3Vkd2F0Y2hfdGVzdF9zZWNyZXQ="}  # sns:cloudwatch_test_secret
ALARM_ARN = "arn:aws:cloudwatch:eu-west-2:123456789012:alarm:Shop: 5xx"
TOPIC_ARN = "arn:aws:sns:eu-west-2:123456789012:alarms"
CONFIRMATION = {"Type": "SubscriptionConfirmation", "TopicArn": TOPIC_ARN, "Token": "2336412f37fb687f"}


def build_notification(state: str, minute: int = 0) -> dict[str, Any]:
    dimensions = [{"value": "shop", "name": "FunctionName"}]
    return {
        "AlarmName": "Shop: 5xx",
        "AlarmArn": ALARM_ARN,
        "NewStateValue": state,
        "StateChangeTime": f"2026-03-01T03:{minute:02}:12.345+0000",
        "Region": "EU (London)",
        "Trigger": {"MetricName": "Errors", "Namespace": "AWS/Lambda", "Dimensions": dimensions},
    }


def build_event(state: str, minute: int = 0) -> dict[str, Any]:
    metric = {"namespace": "AWS/Lambda", "name": "Errors", "dimensions": {"FunctionName": "shop"}}
    return {
        "detail-type": "CloudWatch Alarm State Change",
        "source": "aws.cloudwatch",
        "resources": [ALARM_ARN],
        "detail": {
            "alarmName": "Shop: 5xx",
            "state": {"value": state, "timestamp": f"2026-03-01T03:{minute:02}:12.345+0000"},
            "configuration": {"metrics": [{"id": "m1", "metricStat": {"metric": metric}}]},
        },
    }


def wrap(message: Any) -> dict[str, Any]:
    return {"Type": "Notification", "TopicArn": TOPIC_ARN, "Message": json.dumps(message)}


def deliver(connection: Connection, payload: Any, headers: dict[str, str] = AUTHORIZATION) -> HttpResponse:
    return post_webhook(f"/hooks/cloudwatch/{connection.pk}", json.dumps(payload).encode(), headers)


@pytest.fixture
def connection(db: None) -> Connection:
    environment = EnvironmentFactory()
    cloudwatch = ConnectionFactory(
        organisation=environment.organisation,
        provider="cloudwatch",
        settings={"region": "eu-west-2"},
        credentials={**CREDENTIALS, "webhook_secret": SECRET},
    )
    create_rule(environment, cloudwatch, FunctionName="shop")
    return cloudwatch


@pytest.fixture
def sns(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> RawServer:
    """Stands in for AWS's official endpoints. It knows only the token in `CONFIRMATION`."""
    server = serve(
        lambda request, socket: respond_with(200 if CONFIRMATION["Token"] in request.target else 400)(request, socket)
    )
    monkeypatch.setattr(aws, "ENDPOINT_TEMPLATE", server.url + "/{service}.{region}.{domain}")
    return server


@pytest.mark.parametrize(
    "payload",
    [wrap(build_notification("ALARM")), build_notification("ALARM"), build_event("ALARM"), wrap(build_event("ALARM"))],
    ids=["SNS", "SNS raw delivery", "EventBridge", "EventBridge through SNS"],
)
def test_alarm_declares_one_incident(connection: Connection, payload: Any) -> None:
    assert [deliver(connection, payload).status_code for _ in range(2)] == [200, 200]
    alert = Alert.objects.get()
    assert (alert.key, alert.incident.title) == (ALARM_ARN, "Shop: 5xx")
    assert alert.began_at.isoformat() == "2026-03-01T03:00:12.345000+00:00"
    assert alert.labels == {
        "alertname": "Shop: 5xx",
        "alarm_state": "ALARM",
        "account": "123456789012",
        "region": "eu-west-2",
        "namespace": "AWS/Lambda",
        "metric": "Errors",
        "FunctionName": "shop",
    }
    assert Incident.objects.count() == 1


def test_insufficient_data_neither_declares_nor_resolves(connection: Connection) -> None:
    deliver(connection, build_event("INSUFFICIENT_DATA"))
    assert (Alert.objects.get().outcome, Incident.objects.count()) == ("monitoring_failure", 0)
    deliver(connection, build_event("ALARM", 1))
    deliver(connection, build_event("INSUFFICIENT_DATA", 2))
    assert (Alert.objects.get().ended_at, Incident.objects.count()) == (None, 1)
    deliver(connection, wrap(build_notification("OK", 3)))
    deliver(connection, build_event("ALARM", 1))  # a late retry
    assert Alert.objects.get().state == "resolved"


def test_sns_is_challenged_and_only_a_wrong_password_is_recorded(connection: Connection, sns: RawServer) -> None:
    response = deliver(connection, CONFIRMATION, SNS_HEADERS)
    assert (response.status_code, response["WWW-Authenticate"]) == (401, 'Basic realm="Rollback Portal"')
    assert not RejectedDelivery.objects.exists()
    wrong_password = {**SNS_HEADERS, "Authorization": f"Basic {base64.b64encode(b'sns:wrong').decode()}"}
    assert deliver(connection, CONFIRMATION, wrong_password).status_code == 401
    assert RejectedDelivery.objects.get().count == 1
    assert (sns.requests, Receipt.objects.count()) == ([], 0)


def test_subscription_is_confirmed_at_the_official_endpoint(
    connection: Connection, sns: RawServer, forbidden_server: RawServer
) -> None:
    assert deliver(connection, {**CONFIRMATION, "SubscribeURL": forbidden_server.url}).status_code == 200
    (request,) = sns.requests
    url = urlsplit(request.target)
    assert url.path == "/sns.eu-west-2.amazonaws.com/"
    expected = {"Action": "ConfirmSubscription", "TopicArn": TOPIC_ARN, "Token": CONFIRMATION["Token"]}
    assert dict(parse_qsl(url.query)) == expected
    assert ("authorization" in request.headers, forbidden_server.requests) == (False, [])


def test_failed_confirmation_is_recorded(connection: Connection, sns: RawServer) -> None:
    assert deliver(connection, {**CONFIRMATION, "Token": "expired"}).status_code == 422
    assert RejectedDelivery.objects.get().reason == "invalid_fields"


def test_unusable_delivery_is_rejected_without_a_request(connection: Connection, sns: RawServer) -> None:
    topics = [TOPIC_ARN.replace("eu-west-2", region) for region in ("s3-eu-west-2", "s3", "a.example/", "")]
    payloads = [{**CONFIRMATION, "TopicArn": topic} for topic in topics]
    payloads += [{}, wrap("A test message"), {"Type": "Notification"}, build_event("BROKEN")]
    assert {deliver(connection, payload).status_code for payload in payloads} == {422}
    assert (sns.requests, Alert.objects.count()) == ([], 0)
    assert deliver(connection, {**CONFIRMATION, "Type": "UnsubscribeConfirmation"}).status_code == 200
    assert sns.requests == []


JSON_VALUES = strategies.recursive(
    strategies.none() | strategies.integers() | strategies.text(max_size=5),
    lambda children: strategies.lists(children) | strategies.dictionaries(strategies.text(max_size=5), children),
    max_leaves=4,
)


def corrupt(node: Any, data: strategies.DataObject) -> Any:
    """Replace one randomly chosen descendant."""
    if not isinstance(node, dict | list) or data.draw(strategies.integers(0, 3)) == 0:
        return data.draw(JSON_VALUES)
    if isinstance(node, list):
        return [corrupt(node[0], data)]
    key = data.draw(strategies.sampled_from(sorted(node)))
    return {**node, key: corrupt(node[key], data)}


@settings(max_examples=60, derandomize=True, deadline=None)
@given(strategies.sampled_from([build_notification("ALARM"), build_event("ALARM")]), strategies.data())
def test_corrupt_alarm_is_rejected_or_still_fires(message: dict[str, Any], data: strategies.DataObject) -> None:
    with suppress(PayloadError):
        (alert,) = CloudWatchWebhookScheme().normalise(wrap(corrupt(message, data)), {})["alerts"]
        assert (alert.key, alert.fires) == (ALARM_ARN, True)
