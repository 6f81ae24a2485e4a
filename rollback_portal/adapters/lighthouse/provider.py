"""Lighthouse CI provider: checks the latest build's scores and their change from a baseline."""

from __future__ import annotations

from rollback_portal.adapters.lighthouse import builds, preflight
from rollback_portal.adapters.lighthouse.client import API
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result, evaluate_measurement
from rollback_portal.sdk.contract import (
    ActionCall,
    Check,
    CheckResult,
    ConnectionConfig,
    Field,
    Finding,
    Parameter,
    ValueFormat,
)

CATEGORIES = ("performance", "accessibility", "best-practices", "seo", "pwa")
CATEGORY_PARAMETER = Parameter("category", "Category", kind="choice", choices=CATEGORIES)
URL_PARAMETER = Parameter(
    "url",
    "Page",
    required=False,
    help="The URL as audited. Defaults to the lowest-scoring page.",
    value_format=ValueFormat.URL,
)
# Lighthouse CI reports individual builds by run time, so there is no minimum window. A window without a build is
# reported as unknown.
SCORE_CHECK = Check("score", "Lighthouse score", parameters=(CATEGORY_PARAMETER, URL_PARAMETER), unit="points")
CHANGE_CHECK = Check(
    "change",
    "Lighthouse score change",
    parameters=(
        CATEGORY_PARAMETER,
        URL_PARAMETER,
        Parameter(
            "baseline",
            "Baseline",
            required=False,
            help="A commit SHA. Defaults to the previous build on the base branch.",
        ),
    ),
    unit="points",
)


class Lighthouse(ReadOnlyProvider):
    """One project on a Lighthouse CI server."""

    slug = "lighthouse"
    name = "Lighthouse CI"
    default_base_url = API.default_base_url
    address_example = "https://lighthouse.example.com"
    settings = (
        Field("project", "Project", help="The project slug (from its URL) or ID.", placeholder="shop"),
        Field("branch", "Branch", required=False, help="The branch to check. Defaults to the project's base branch."),
    )
    credentials = (
        Field(
            "username",
            "Username",
            required=False,
            help="For Basic authentication. Defaults to “lhci”.",
            source="The basicAuth.username option of the Lighthouse CI server.",
        ),
        Field(
            "password",
            "Password",
            required=False,
            help="Only needed if the server uses Basic authentication.",
            source="The basicAuth.password option of the Lighthouse CI server.",
            scope="Read access.",
        ),
    )
    checks = (SCORE_CHECK, CHANGE_CHECK)
    roles = ("metrics",)
    support = "https://github.com/GoogleChrome/lighthouse-ci/issues"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the server, the project and its builds. Read-only."""
        return preflight.run_checks(access)

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Check the latest Lighthouse build's score, or its change from the baseline, against the call's threshold."""
        measure = builds.measure_change if call.action == "change" else builds.measure_score
        measurement = measure(access, call.parameters)
        result = evaluate_measurement(
            self.get_check(call.action),
            call.parameters,
            measurement.value,
            samples=measurement.page_count,
            as_of=measurement.run_at,
        )
        pages_text = "1 page" if measurement.page_count == 1 else f"worst of {measurement.page_count} pages"
        build_reading = ("done", f"Build {measurement.build_label} ({pages_text}).")  # an extra (status, text) line
        return CheckResult(
            result.passed,
            result.message,
            (*result.readings, build_reading),
            result.value,
            result.window_seconds,
            result.samples,
            result.as_of,
        )
