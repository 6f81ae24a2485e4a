"""The Lambda and CloudWatch adapters against moto, an independent AWS emulator, with an assumed role."""

import io
import json
import subprocess
import sys
import time
import zipfile
from collections.abc import Iterator
from dataclasses import replace

import pytest

from rollback_portal.adapters.aws_lambda.provider import AwsLambda
from rollback_portal.adapters.cloudwatch.provider import CloudWatch
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, OutcomeKind, VerificationStatus
from rollback_portal.sdk.shared.aws import get_caller_identity
from rollback_portal.simulators.shared.aws import CREDENTIALS, REGION, ROLE_ARN
from tests.adapters.support.aws_clients import create_client

pytestmark = pytest.mark.usefixtures("allow_loopback")
SERVER_SCRIPT = """
import sys
from moto.server import ThreadedMotoServer
server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
server.start()
print(server.get_host_and_port()[1], flush=True)
sys.stdin.read()
"""


@pytest.fixture(scope="module")
def moto_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Run moto in its own process, because importing it patches botocore. It exits when its stdin closes."""
    home = tmp_path_factory.mktemp("moto")
    environment = {"HOME": str(home), "AWS_EC2_METADATA_DISABLED": "true", "DOCKER_HOST": f"unix://{home}/absent"}
    with subprocess.Popen(
        [sys.executable, "-c", SERVER_SCRIPT], env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as server:
        assert server.stdout
        yield f"http://127.0.0.1:{int(server.stdout.readline())}"


def build_access(url: str, **settings: str) -> ConnectionConfig:
    settings = {"region": REGION, "role_arn": ROLE_ARN, **settings}
    return ConnectionConfig(url, settings, CREDENTIALS, external_id="simulated-external-id")


def deploy_function(url: str) -> None:
    """Publish two versions with different secrets, and split the alias between them."""
    sdk = create_client("lambda", url)
    trust = {"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:AssumeRole"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [trust]})
    role = create_client("iam", url).create_role(RoleName="shop", AssumeRolePolicyDocument=policy)["Role"]["Arn"]
    sdk.create_function(FunctionName="shop", Runtime="python3.13", Role=role, Handler="app.run", Code=build_code(0))
    for number in (1, 2):
        sdk.update_function_code(FunctionName="shop", **build_code(number))
        sdk.update_function_configuration(FunctionName="shop", Environment={"Variables": {"API_KEY": f"key-{number}"}})
        sdk.publish_version(FunctionName="shop", Description=f"v1.{number}.0")
    weights = {"AdditionalVersionWeights": {"1": 0.25}}
    sdk.create_alias(FunctionName="shop", Name="live", FunctionVersion="2", RoutingConfig=weights)


def build_code(number: int) -> dict[str, bytes]:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr("app.py", f"VERSION = {number}")
    return {"ZipFile": content.getvalue()}


def test_role_is_assumed(moto_url: str) -> None:
    assert get_caller_identity(build_access(moto_url)).arn.endswith(":assumed-role/rollback-portal/rollback-portal")


def test_aws_lambda_rolls_back_and_forward(moto_url: str, attempt_context: AttemptContext) -> None:
    deploy_function(moto_url)
    provider, sdk = AwsLambda(), create_client("lambda", moto_url)
    (project,) = provider.discover_resources(build_access(moto_url))
    access = build_access(moto_url, **project.settings)
    assert [release.version for release in provider.deployments(access).deployments] == ["v1.2.0", "v1.1.0"]
    assert provider.live(access).shares == {"2": 75, "1": 25}
    for action, version in (("rollback", "1"), ("promote", "2")):
        call = ActionCall(action, {"deployment": version})
        (risk,) = provider.resolve_parameters(access, call).risks
        assert "API_KEY" in risk
        assert provider.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
        assert provider.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED
        alias = sdk.get_alias(FunctionName="shop", Name="live")
        assert (alias["FunctionVersion"], alias["RoutingConfig"]["AdditionalVersionWeights"]) == (version, {})

    sdk.update_alias(FunctionName="shop", Name="live", FunctionVersion="$LATEST")
    live = provider.live(access)
    assert (live.reference, bool(live.problem)) == ("", True)
    other_region = replace(access, settings={**access.settings, "region": "eu-west-1"})
    assert [finding.level for finding in provider.check_connection(other_region)] == ["error"]


@pytest.mark.parametrize(
    ("namespace", "dimension", "counts", "percentage"),
    [
        ("AWS/Lambda", "FunctionName=shop", {"Invocations": 90, "Errors": 5, "Throttles": 10}, 15),
        ("AWS/ApplicationELB", "LoadBalancer=app/healthy/1", {"RequestCount": 50}, 0),
        ("AWS/ApplicationELB", "LoadBalancer=app/no-targets/1", {"RequestCount": 0, "HTTPCode_ELB_5XX_Count": 7}, 100),
        ("AWS/ApiGateway", "ApiId=a1b2c3", {"Count": 200, "5xx": 4}, 2),
    ],
)
def test_cloudwatch_error_rate(
    moto_url: str, namespace: str, dimension: str, counts: dict[str, int], percentage: float
) -> None:
    name, _, value = dimension.partition("=")
    point = {"Dimensions": [{"Name": name, "Value": value}], "Timestamp": time.time() - 180}
    points = [{**point, "MetricName": metric, "Value": count} for metric, count in counts.items()]
    create_client("cloudwatch", moto_url).put_metric_data(Namespace=namespace, MetricData=points)
    call = ActionCall("error_rate", {"window_minutes": 5, "below": 1})
    result = CloudWatch().run_check(build_access(moto_url, dimensions=dimension), call)
    assert result.value == percentage, result.message


def test_cloudwatch_metric_and_alarm_checks(moto_url: str) -> None:
    provider, access, sdk = CloudWatch(), build_access(moto_url), create_client("cloudwatch", moto_url)
    points = [{"MetricName": "Backlog", "Value": age / 10, "Timestamp": time.time() - age} for age in (180, 300)]
    sdk.put_metric_data(Namespace="Shop", MetricData=points)
    call = ActionCall("value", {"namespace": "Shop", "metric": "Backlog", "window_minutes": 10, "below": 50})
    assert provider.run_check(access, call).value == 24

    sdk.put_metric_alarm(
        AlarmName="Backlog",
        Namespace="Shop",
        MetricName="Backlog",
        Statistic="Average",
        Period=60,
        EvaluationPeriods=1,
        Threshold=50,
        ComparisonOperator="GreaterThanThreshold",
    )
    for state, holds in (("OK", True), ("ALARM", False), ("INSUFFICIENT_DATA", None)):
        sdk.set_alarm_state(AlarmName="Backlog", StateValue=state, StateReason="Test")
        assert provider.run_check(access, ActionCall("alarms_ok", {"alarms": ["Backlog"]})).passed is holds
    assert "error" not in {finding.level for finding in provider.check_connection(access)}
