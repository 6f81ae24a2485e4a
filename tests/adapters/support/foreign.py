"""A third-party provider plugin (a database with metrics) and its fake server.

It has a metric check and an uninterruptible restore; tests can make the server fail.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import pytest

from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.providers import registry
from rollback_portal.sdk.api_client import ApiClient, require_credential
from rollback_portal.sdk.check_support import always_returns_check_result, evaluate_measurement
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    Check,
    CheckResult,
    ConnectionConfig,
    DestructivePreview,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    Provider,
    ProviderError,
    Reversibility,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome
from tests.adapters.support.raw import RawRequest as RecordedRequest
from tests.adapters.support.raw import RawServer, respond_with

API = ApiClient(
    "Foreign", "", lambda access: {"Authorization": f"Bearer {require_credential(access, 'token', 'Foreign')}"}
)
LOSS_SHARE = Check("loss_share", "Share of failed requests", unit="%", resolution_seconds=300)
HEALTH = Check("health", "Component health", (Parameter("part", "Component"),))
RESTORE = Action(
    name="restore",
    title="Restore the database",
    parameters=(Parameter("point", "Restore time", kind="time"),),
    risk=Risk.DESTRUCTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Restore the safety copy.",
    usual_seconds=5,
    timeout_seconds=60,
    settle_seconds=0.2,
    reversibility=Reversibility.BY_HAND,
    interruptible=False,
)


class ForeignProvider(Provider):
    """A database provider that is not built into the portal."""

    slug = "foreign"
    name = "Foreign"
    settings = (
        Field(
            "region", "Region", required=False, kind="choice", choices=("eu", "us"), help="Where the data is stored."
        ),
        Field("project", "Project number", required=False, kind="number"),
        Field("contact", "Contact", required=False, kind="email", placeholder="oncall@example.com"),
        Field("console", "Console", required=False, kind="url", help="Your company's console URL."),
        Field("certificate", "Certificate", required=False, kind="lines", placeholder="-----BEGIN CERTIFICATE-----"),
    )
    credentials = (
        Field("token", "Token"),
        Field("key", "Private key", required=False, kind="lines"),
        Field("headers", "Headers", required=False, kind="json", help='For example {"X-Team": "portal"}.'),
    )
    actions = (RESTORE,)
    checks = (LOSS_SHARE, HEALTH)
    roles = ("metrics", "database")
    support = "https://foreign.example/support"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Verify the credentials."""
        return [Finding("ok", f"Foreign returned {_read(access, '/health/all').status}.")]

    @always_returns_check_result
    def run_check(self, access: ConnectionConfig, call: ActionCall) -> CheckResult:
        """Read the metric or a component's health."""
        if call.action == "health":
            component = call.parameters["part"]
            is_healthy = bool(_read(access, f"/health/{component}").json()["well"])
            text = f"{component} is {'well' if is_healthy else 'not well'}."
            return CheckResult(is_healthy, text, (("done" if is_healthy else "failed", text),))
        payload = _read(access, "/rate").json()
        return evaluate_measurement(LOSS_SHARE, call.parameters, payload["value"], samples=payload["samples"])

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Return the point in time of the last restore."""
        payload = _read(access, "/state").json()
        observed_state = (
            ObservedState.DESIRED if payload["restored"] == call.parameters["point"] else ObservedState.OTHER
        )
        text = f"The database was restored to {payload['restored'] or 'no time yet'}."
        return Observation(observed_state, text, {"restored": payload["restored"]}, in_progress=payload["under_way"])

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Start the asynchronous restore."""
        API.mutate(access, attempt, "POST", "/restore", body={"point": call.parameters["point"]})
        return Outcome(OutcomeKind.SUCCEEDED, "Foreign started the restore.")

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Report whether the restore has finished."""
        observation = self.observe(access, call, attempt)
        is_finished = observation.state is ObservedState.DESIRED and not observation.in_progress
        return Verification(
            VerificationStatus.SATISFIED if is_finished else VerificationStatus.NOT_YET, observation.summary
        )

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        """Describe the data loss, the safety copy and any reasons that block the restore."""
        response = _read(access, "/window")
        payload = response.json()
        if response.status != 200:
            raise ProviderError(f"Foreign could not report the data loss: it returned {response.status}.")
        return DestructivePreview(
            loses=f"Everything written to the database since {call.parameters['point']}.",
            safety_copy="Foreign keeps the database as it is now under “before-restore”.",
            lost_from=datetime.fromisoformat(call.parameters["point"]),
            lost_until=datetime.fromisoformat(payload["until"]),
            refusals=payload["refusals"],
        )


def _read(access: ConnectionConfig, path: str) -> Any:
    """GET a path from the fake server; raise a provider error for a 5xx response."""
    response = API.read(access, path)
    if response.status >= 500:
        raise API.build_read_error(access, response, "The figure")
    return response


@dataclass
class FakeVendor:
    """The fake server's state, which tests can change, and the requests it received."""

    rate: float | None = 0.2
    samples: int = 1200
    well: bool = True
    broken: int = 0  # if set, the HTTP status of every read
    refusals: list[str] = field(default_factory=list)
    until: str = "2026-03-01T03:00:00+00:00"
    restored: str = ""
    under_way: bool = False
    restores: list[str] = field(default_factory=list)
    url: str = ""
    requested_paths: list[str] = field(default_factory=list)

    def respond(self, request: RecordedRequest, connection: socket.socket) -> None:
        """Record a restore for any POST; otherwise return the state for the path, or the health for any other path."""
        self.requested_paths.append(request.target)
        if request.method == "POST":
            self.restored = request.json()["point"]
            self.restores.append(self.restored)
            respond_with(202, {})(request, connection)
            return
        payload: dict[str, Any] = {
            "/rate": {"value": self.rate, "samples": self.samples},
            "/state": {"restored": self.restored, "under_way": self.under_way},
            "/window": {"until": self.until, "refusals": self.refusals},
        }.get(request.target, {"well": self.well})
        respond_with(self.broken or 200, payload)(request, connection)


def register(monkeypatch: pytest.MonkeyPatch) -> None:
    """Register the provider for the duration of the test."""
    monkeypatch.setitem(registry.BUILT_IN_PROVIDERS, "foreign", __name__)
    get_installed_catalogue.cache_clear()


@contextmanager
def running_vendor(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeVendor]:
    """Register the provider and run its fake server."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    register(monkeypatch)
    vendor = FakeVendor()
    server = RawServer(vendor.respond)
    vendor.url = server.url
    try:
        yield vendor
    finally:
        server.close()
        get_installed_catalogue.cache_clear()
