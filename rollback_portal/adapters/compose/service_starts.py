"""Starts or restarts the existing containers of one service."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime

from rollback_portal.sdk.capabilities.choices import Choice
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    Parameter,
    ProviderError,
    ResolvedParameters,
    ResourceKind,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.runners import ALLOW_RESTART_COMMAND, MAX_JOB_SECONDS, RecoveryOperation, RestartableService
from rollback_portal.sdk.shared.action_handler import ActionHandler
from rollback_portal.sdk.shared.hosting.base import verify_from_observation
from rollback_portal.sdk.shared.runner_hosting import DELIVERY_SECONDS, RunnerHostingProvider, TargetStatus

SERVICE = Parameter(
    "service", "Service", help="An application, data store or proxy service.", resource=ResourceKind.SERVICE
)
START_SERVICE = Action(
    name=RecoveryOperation.START.value,
    title="Start a service's containers",
    parameters=(SERVICE,),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,  # a job whose result is missing may still be running
    undo="No undo needed. The containers keep their images and data.",
    usual_seconds=15,
    timeout_seconds=60,
    call_seconds=MAX_JOB_SECONDS + DELIVERY_SECONDS,
    safe_to_retry_manually=True,
    when_cancelled="Cancelling ends the wait for the containers' health. They may still start.",
    manual_instructions="On the server, run `docker compose start {service}` in the project of {target}.",
)
RESTART_SERVICE = replace(
    START_SERVICE,
    name=RecoveryOperation.RESTART.value,
    title="Restart a service's containers",
    manual_instructions="On the server, run `docker compose restart --no-deps {service}` in the project of {target}.",
)
NO_CONSENT_MESSAGE = (
    "The runner may not start or restart this project's containers. To allow it, download runner.pyz again and run "
    f"“{ALLOW_RESTART_COMMAND}” on the server."
)


class ServiceStartingHost(RunnerHostingProvider):
    """Handles both actions. The runner checks each refusal again, under the project's lock."""

    def get_handler(self, action: str) -> ActionHandler:
        if action in (START_SERVICE.name, RESTART_SERVICE.name):
            return ActionHandler(self._observe_start, self._start, self._verify_start, self._review_start)
        return super().get_handler(action)

    def list_choices(self, access: ConnectionConfig, kind: ResourceKind) -> Sequence[Choice]:
        """List the services, stopped ones first."""
        if kind is not ResourceKind.SERVICE:
            return ()
        services = sorted(self._fetch_status(access).restartable_services or (), key=lambda row: row.is_running)
        return [Choice(row.name, detail="Running" if row.is_running else "Not running") for row in services]

    def _review_start(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        name = call.parameters[SERVICE.name]
        outage = f"The restart is an outage of {name}: whatever needs it fails until it is healthy again."
        risks = (outage,) if call.action == RESTART_SERVICE.name else ()
        try:
            refusal = _get_refusal(self._fetch_status(access), call)
        except ProviderError as error:
            return ResolvedParameters(notes=(("warning", f"The service could not be checked. {error}"),), risks=risks)
        return ResolvedParameters(refusals=(refusal,) if refusal else (), risks=risks)

    def _observe_start(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
        """Only its job proves a restart, or that a running service is healthy while the project is not."""
        status = self._fetch_status(access)
        observation = _observe_running(status, call)
        is_unhealthy = status.problem or any(store.problem for store in status.dependencies or ())
        if call.action == RESTART_SERVICE.name or is_unhealthy:
            return replace(observation, state=ObservedState.OTHER)
        return observation

    def _start(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        return self._run_job(access, call, attempt, call.action, {SERVICE.name: call.parameters[SERVICE.name]})

    def _verify_start(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
    ) -> Verification:
        """The job has seen the service healthy. Another service's problem does not fail the step."""
        try:
            return verify_from_observation(_observe_running(self._fetch_status(access), call))
        except ProviderError as error:
            return Verification(VerificationStatus.NOT_YET, str(error))


def _find_service(status: TargetStatus, call: ActionCall) -> RestartableService | None:
    return next((row for row in status.restartable_services or () if row.name == call.parameters[SERVICE.name]), None)


def _observe_running(status: TargetStatus, call: ActionCall) -> Observation:
    service = _find_service(status, call)
    if service is None:
        return Observation(ObservedState.OTHER, _get_refusal(status, call), as_of=datetime.now(UTC))
    state = ObservedState.DESIRED if service.is_running else ObservedState.OTHER
    summary = f"Service {service.name} is {'running' if service.is_running else 'not running'}."
    return Observation(state, summary, as_of=datetime.now(UTC))


def _get_refusal(status: TargetStatus, call: ActionCall) -> str:
    if status.restartable_services is None:
        return NO_CONSENT_MESSAGE
    if status.is_switching:
        return "A rollback or restore is running on the server. Propose this again once it has finished."
    if _find_service(status, call) is None:
        return (
            f"“{call.parameters[SERVICE.name]}” is not an application, data store or proxy service that has a "
            "container. Choose a listed service, or run “docker compose up -d” on the server."
        )
    return ""
