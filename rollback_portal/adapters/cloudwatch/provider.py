"""Amazon CloudWatch adapter: metric and alarm checks, and alerts from alarm state changes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from rollback_portal.adapters.cloudwatch import checks, client, sources
from rollback_portal.adapters.cloudwatch.webhooks import CloudWatchWebhookScheme
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.alert_webhooks import check_secret
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.check_support import (
    CONNECTION_CHECK_PARAMETERS,
    ReadOnlyProvider,
    always_returns_check_result,
    build_measurement_finding,
    unknown_result,
)
from rollback_portal.sdk.contract import (
    ActionCall,
    Check,
    CheckResult,
    ConnectionConfig,
    ErrorCategory,
    Field,
    Finding,
    Parameter,
    ProviderError,
)
from rollback_portal.sdk.shared import aws
from rollback_portal.sdk.shared.aws import AWS_CREDENTIALS, AWS_SETTINGS, get_region
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, check_webhook_secret

MAX_WINDOW_MINUTES = 7 * 24 * 60  # keeps every query within one page, and within the retention of one-minute points
MAX_ALARMS = 100
STATISTICS = ("Average", "Sum", "Minimum", "Maximum", "SampleCount", "p50", "p90", "p95", "p99")
METRIC_PARAMETERS = (
    Parameter("namespace", "Namespace", help="For example, AWS/SQS."),
    Parameter("metric", "Metric name", help="For example, ApproximateAgeOfOldestMessage."),
    Parameter("dimensions", "Dimensions", required=False, help="All of the metric's dimensions: QueueName=orders."),
    Parameter("statistic", "Statistic", "choice", required=False, help="Defaults to Average.", choices=STATISTICS),
)
DELAY_SECONDS = 120  # until the first minute after a change is complete
CHECKS = {
    Check("error_rate", "Error rate", (), "%", client.MINUTE, delay_seconds=DELAY_SECONDS): checks.measure_error_rate,
    Check(
        "latency_p95", "p95 latency", (), "ms", client.MINUTE, delay_seconds=DELAY_SECONDS
    ): checks.measure_latency_p95,
    Check("value", "Metric", METRIC_PARAMETERS, "units", client.MINUTE): checks.measure_metric,
    Check("alarms_ok", "Alarms are OK", (Parameter("alarms", "Alarm names", "list"),)): checks.check_alarms,
}


class CloudWatch(ReadOnlyProvider):
    """CloudWatch in one AWS account and region."""

    slug = "cloudwatch"
    name = "Amazon CloudWatch"
    settings = (
        *AWS_SETTINGS,
        Field(
            "dimensions",
            "Dimensions",
            required=False,
            help="Identify the Lambda function, load balancer or API whose error rate and latency are measured.",
            placeholder="FunctionName=shop,Resource=shop:live",
            validator=sources.parse_resource,
        ),
    )
    credentials = (
        *AWS_CREDENTIALS,
        replace(
            WEBHOOK_SECRET,
            help="The password with which SNS or EventBridge delivers alarms.",
            source="Generate a long random string of letters and digits.",
        ),
    )
    hook = CloudWatchWebhookScheme()
    checks = tuple(CHECKS)
    roles = ("metrics",)
    account_settings = ("region", "role_arn", "dimensions")
    address_example = "https://monitoring.us-east-1.amazonaws.com"
    address_required = False
    uses_external_id = True
    support = "https://console.aws.amazon.com/support/home"

    def list_ambient_credentials(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the assumed role, if any."""
        return aws.list_ambient_credentials(access)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Read metrics and alarms, and check the webhook secret. Read-only."""
        check_metrics = partial(_check_metrics, self.get_check("error_rate"))
        try:
            findings = [
                _check_permission(check_metrics, access, "cloudwatch:GetMetricData", "error"),
                _check_permission(_check_alarms, access, "cloudwatch:DescribeAlarms", "warning"),
            ]
        except ProviderError as error:
            return [Finding.from_error(error, "authentication")]
        if secret := access.credentials.get(WEBHOOK_SECRET.name):
            secret_length_finding = check_secret(secret, label="webhook secret")
            return [*findings, secret_length_finding]
        # Only alerts need the secret, so warn about a missing one. `check_secret` would report an error.
        return [*findings, *check_webhook_secret(access.credentials, self.name)]

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Add CloudWatch's limits to the standard validation."""
        if errors := super().validate_check(call):
            return errors
        parameters = call.parameters
        if parameters.get("window_minutes", 0) > MAX_WINDOW_MINUTES:
            return (f"“window_minutes” must be at most {MAX_WINDOW_MINUTES}.",)
        if "alarms" in parameters:
            alarm_names = parameters["alarms"]
            has_valid_count = 1 <= len(alarm_names) <= MAX_ALARMS
            if not has_valid_count or not all(alarm_names):
                return (f"“alarms” must have between 1 and {MAX_ALARMS} names.",)
        try:
            sources.parse_dimensions(parameters.get("dimensions") or "")
        except ValueError as error:
            return (f"“dimensions” is invalid. {error}",)
        return ()

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the named check."""
        check = self.get_check(call.action)
        if check.name in ("error_rate", "latency_p95") and not access.settings.get("dimensions"):
            return unknown_result(f"{check.title} is unknown until you set the connection's dimensions.")
        return CHECKS[check](check, access, call.parameters)


def _check_permission(
    check: Callable[[ConnectionConfig], Finding], access: ConnectionConfig, permission: str, level: str
) -> Finding:
    """Run a connection check, and report a denial at `level`. Raises ProviderError for any other failure."""
    try:
        return check(access)
    except AccessDeniedError as error:
        if error.cause is None or error.cause.category is not ErrorCategory.PERMISSION:
            raise
        return Finding(level, f"{error} The connection needs {permission}.", permission, category=error.category)


def _check_metrics(error_rate: Check, access: ConnectionConfig) -> Finding:
    """Read the error rate as release verification does, over its shortest window."""
    if not access.settings.get("dimensions"):
        # Any query tests the permission. Its result is irrelevant.
        client.fetch_series(access, client.build_window(1), [client.MetricQuery("AWS/Lambda", "Invocations", {})])
        message = "Metrics can be read, but the error rate and latency are unknown until you set the dimensions."
        return Finding("warning", message, "dimensions")
    result = checks.measure_error_rate(error_rate, access, CONNECTION_CHECK_PARAMETERS)
    finding = build_measurement_finding(error_rate, result, "Check the region and the dimensions.")
    if finding.level == "ok" and sources.get_resource(access).source is sources.TARGET_GROUP:
        message = "A target group's error rate excludes the load balancer's own errors, such as 503 and 504."
        return Finding("warning", f"{finding.message} {message}", "target-group")
    return replace(finding, code="requests")


def _check_alarms(access: ConnectionConfig) -> Finding:
    if any(client.iter_alarms(access)):
        return Finding("ok", "Alarms can be read.", "alarms")
    return Finding("warning", f"There are no alarms in {get_region(access)}. Check the region.", "alarms")
