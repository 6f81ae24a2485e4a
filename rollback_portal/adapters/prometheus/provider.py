"""Prometheus adapter: error rate, p95 latency and custom PromQL expressions."""

from __future__ import annotations

from collections.abc import Sequence

from rollback_portal.adapters.prometheus import expressions, measurements, preflight
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Field, Finding, Parameter

SELECTOR_PARAMETER = Parameter(
    "selector",
    "Labels",
    required=False,
    help='Label matchers, such as service="shop". Defaults to the connection\'s labels.',
)
QUERY_PARAMETER = Parameter(
    "query", "Expression", help="A PromQL expression that returns a single number. Use $window for the time range."
)
RESOLUTION_SECONDS = 60.0  # the default scrape interval; the built-in checks widen the window for a longer one
DELAY_SECONDS = 180  # enough for a two-minute scrape interval
CHECKS = {
    Check(
        "error_rate", "Error rate", (SELECTOR_PARAMETER,), "%", RESOLUTION_SECONDS, delay_seconds=DELAY_SECONDS
    ): measurements.measure_error_rate,
    Check(
        "latency_p95", "p95 latency", (SELECTOR_PARAMETER,), "ms", RESOLUTION_SECONDS, delay_seconds=DELAY_SECONDS
    ): measurements.measure_latency_p95,
    Check("value", "Expression", (QUERY_PARAMETER,), "units", RESOLUTION_SECONDS): measurements.measure_expression,
}


class Prometheus(ReadOnlyProvider):
    """Read-only adapter for a Prometheus server or a compatible query API."""

    slug = "prometheus"
    name = "Prometheus"
    address_example = "https://prometheus.example.com"
    settings = (
        Field(
            "requests_metric", "Request counter metric", required=False, placeholder=expressions.DEFAULT_REQUESTS_METRIC
        ),
        Field("status_label", "Status code label", required=False, placeholder=expressions.DEFAULT_STATUS_LABEL),
        Field(
            "duration_metric",
            "Latency histogram metric",
            required=False,
            placeholder=expressions.DEFAULT_DURATION_METRIC,
        ),
        Field("selector", "Labels", required=False, placeholder='service="shop",env="production"'),
        Field("username", "Username", required=False, help="Only needed if a proxy requires Basic authentication."),
    )
    credentials = (
        Field(
            "token",
            "Bearer token",
            required=False,
            help="Only needed if a proxy in front of Prometheus requires a token.",
            source="Ask the operator of the proxy in front of Prometheus.",
            scope="Read access to the query API.",
        ),
        Field(
            "password",
            "Password",
            required=False,
            help="Only needed for Basic authentication.",
            source="Ask the operator of Prometheus or of the proxy in front of it.",
            scope="Read access to the query API.",
        ),
    )
    checks = tuple(CHECKS)
    roles = ("metrics",)
    support = "https://prometheus.io/community/"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check that the server responds and that the metrics exist."""
        return preflight.run_checks(access, self.get_check("error_rate"), self.get_check("latency_p95"), self.settings)

    def validate_check(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation: a custom expression must contain the window placeholder."""
        errors = super().validate_check(call)
        query = call.parameters.get("query", expressions.WINDOW_PLACEHOLDER)  # built-in checks have no query
        if not errors and expressions.WINDOW_PLACEHOLDER not in query:
            message = f"The expression must contain {expressions.WINDOW_PLACEHOLDER}, for example"
            return (f"{message}: sum(rate(errors_total[{expressions.WINDOW_PLACEHOLDER}])).",)
        return errors

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the named metric check."""
        check = self.get_check(call.action)
        return CHECKS[check](check, access, call.parameters)
