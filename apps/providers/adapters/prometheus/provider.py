"""Prometheus adapter: error rate, p95 latency and custom PromQL expressions."""

from __future__ import annotations

from collections.abc import Sequence

from apps.providers.adapters.prometheus import expressions, measurements, preflight
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Field, Finding, Parameter

SELECTOR_PARAMETER = Parameter(
    "selector", "Labels", required=False, help='The connection\'s own when empty: service="shop".'
)
QUERY_PARAMETER = Parameter("query", "Expression", help="PromQL with one number, and $window where the window stands.")
RESOLUTION_SECONDS = 60.0  # two samples at typical scrape intervals; slower ones yield no data
CHECKS = {
    Check(
        "error_rate", "Failed requests", (SELECTOR_PARAMETER,), "%", RESOLUTION_SECONDS
    ): measurements.measure_error_rate,
    Check(
        "latency_p95", "p95 of requests", (SELECTOR_PARAMETER,), "ms", RESOLUTION_SECONDS
    ): measurements.measure_latency_p95,
    Check("value", "Expression", (QUERY_PARAMETER,), "units", RESOLUTION_SECONDS): measurements.measure_expression,
}


class Prometheus(ReadOnlyProvider):
    """Read-only adapter for a Prometheus server or a compatible query API."""

    slug = "prometheus"
    name = "Prometheus"
    settings = (
        Field(
            "requests_metric", "Counter of requests", required=False, placeholder=expressions.DEFAULT_REQUESTS_METRIC
        ),
        Field("status_label", "Label with the status", required=False, placeholder=expressions.DEFAULT_STATUS_LABEL),
        Field(
            "duration_metric", "Histogram of durations", required=False, placeholder=expressions.DEFAULT_DURATION_METRIC
        ),
        Field("selector", "Labels", required=False, placeholder='service="shop",env="production"'),
        Field("username", "User name", required=False, help="For a proxy that asks for name and password."),
    )
    credentials = (
        Field("token", "Bearer token", required=False, help="For a proxy that asks for one; Prometheus has none."),
        Field("password", "Password", required=False),
    )
    checks = tuple(CHECKS)
    roles = ("metrics",)
    support = "https://prometheus.io/community/"

    def check(self, access: ConnectionConfig) -> list[Finding]:
        """Check that the server responds and that the metrics exist."""
        return preflight.run_checks(access)

    def check_problems(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation: a custom expression must contain the window placeholder."""
        errors = super().check_problems(call)
        if not errors and expressions.WINDOW_PLACEHOLDER not in call.parameters.get(
            "query", expressions.WINDOW_PLACEHOLDER
        ):
            message = (
                f"The expression says nothing of the window. Write {expressions.WINDOW_PLACEHOLDER} where it stands"
            )
            return (f"{message}: sum(rate(errors_total[{expressions.WINDOW_PLACEHOLDER}])).",)
        return errors

    @always_returns_check_result
    def examine(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Run the named metric check."""
        check = self.declared_check(call.action)
        return CHECKS[check](check, access, call.parameters)
