"""CloudWatch checks: what counts as unknown, the connection check, and conformance to botocore's model."""

import pytest

from rollback_portal.adapters.cloudwatch import client
from rollback_portal.adapters.cloudwatch.provider import CloudWatch
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect
from tests.adapters.contract.cast import CHECK_CASES
from tests.adapters.interfaces.recording import Exchange, record_exchanges
from tests.adapters.support.aws_clients import assert_matches_model, create_client

SLUG, PROVIDER = "cloudwatch", CloudWatch()
ERROR_RATE = ActionCall("error_rate", {"window_minutes": 30, "below": 100})
LATENCY = ActionCall("latency_p95", {"window_minutes": 30, "below": 10_000})


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    return connect(SLUG)


def test_exchanges_match_the_botocore_model(access: ConnectionConfig) -> None:
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        assert {finding.level for finding in PROVIDER.check_connection(access)} == {"ok"}
        assert all(PROVIDER.run_check(access, case.call).passed for case in CHECK_CASES if case.slug == SLUG)
    assert_matches_model("cloudwatch", ["GetMetricData", "DescribeAlarms"], exchanges)


def test_boto3_drives_the_simulator(simulators: Simulators) -> None:
    sdk, window = create_client("cloudwatch", simulators.get_root_url(SLUG)), client.build_window(5)
    query = client.MetricQuery("AWS/Lambda", "Invocations", {"FunctionName": "motion-mavericks"})
    queries = [{"Id": "requests", "MetricStat": query.as_json()}]
    response = sdk.get_metric_data(StartTime=window.start, EndTime=window.end, MetricDataQueries=queries)
    assert len(response["MetricDataResults"][0]["Values"]) == 5
    assert sdk.describe_alarms(AlarmNames=["HighErrorRate"])["MetricAlarms"][0]["StateValue"] == "ALARM"


@pytest.mark.parametrize("call", [ERROR_RATE, LATENCY], ids=lambda call: call.action)
def test_partial_stale_or_missing_data_is_unknown(connect: Connect, simulators: Simulators, call: ActionCall) -> None:
    assert PROVIDER.run_check(connect(SLUG), call).passed is True
    for settings in ({"dimensions": ""}, {"dimensions": "FunctionName=other"}, {"region": "eu-west-1"}):
        assert PROVIDER.run_check(connect(SLUG, settings=settings), call).passed is None
    simulators.update_settings(SLUG, result_status="PartialData")
    assert PROVIDER.run_check(connect(SLUG), call).passed is None
    simulators.update_settings(SLUG, result_status="Complete")
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=10)
    assert PROVIDER.run_check(connect(SLUG), call).passed is None


def test_alarm_check_passes_only_if_every_alarm_is_ok(access: ConnectionConfig, simulators: Simulators) -> None:
    def examine(*alarms: str) -> bool | None:
        return PROVIDER.run_check(access, ActionCall("alarms_ok", {"alarms": list(alarms)})).passed

    assert examine("Throttles", "HighErrorRate", "Missing") is False
    assert examine("Throttles", "Missing") is None
    assert examine() is None
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=10)
    assert examine("HighErrorRate") is None


@pytest.mark.parametrize("page_size", [1, 100])
def test_log_alarm_is_found_on_any_page(access: ConnectionConfig, simulators: Simulators, page_size: int) -> None:
    simulators.update_settings(SLUG, page_size=page_size)
    assert PROVIDER.run_check(access, ActionCall("alarms_ok", {"alarms": ["Throttles", "Exceptions"]})).passed is True


@pytest.mark.parametrize(("operation", "level"), [("GetMetricData", "error"), ("DescribeAlarms", "warning")])
def test_check_names_the_missing_permission(
    access: ConnectionConfig, simulators: Simulators, operation: str, level: str
) -> None:
    simulators.update_settings(SLUG, denied_operations=[operation])
    problems = [(finding.level, finding.code) for finding in PROVIDER.check_connection(access) if finding.level != "ok"]
    assert problems == [(level, f"cloudwatch:{operation}")]


def test_check_warns_about_a_wrong_region(connect: Connect) -> None:
    findings = PROVIDER.check_connection(connect(SLUG, settings={"region": "eu-west-1"}))
    assert [finding.code for finding in findings if finding.level == "warning"] == ["requests", "alarms"]


@pytest.mark.parametrize("dimensions", ["QueueName", "=orders", "A=1,", "A=1,A=2"])
def test_invalid_dimensions_are_rejected(dimensions: str) -> None:
    parameters = {"namespace": "AWS/SQS", "metric": "Age", "dimensions": dimensions, "window_minutes": 5, "below": 1}
    assert PROVIDER.validate_check(ActionCall("value", parameters))
