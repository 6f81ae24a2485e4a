"""Takes restore points, and restores one together with its release."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    DestructivePreview,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import rejected_outcome, sanitise_text
from rollback_portal.sdk.runners import (
    ENABLE_RESTORE_POINTS_COMMAND,
    MAX_JOB_SECONDS,
    RESTORE_POINTS_KEY,
    DatabasePoint,
    JobResult,
    JobStatus,
    RecoveryOperation,
    RestoreProgress,
)
from rollback_portal.sdk.shared import runner_jobs
from rollback_portal.sdk.shared.action_handler import ActionHandler
from rollback_portal.sdk.shared.hosting.actions import DEPLOYMENT
from rollback_portal.sdk.shared.restore_points import (
    CHECKSUM,
    LIVE_RELEASE,
    POINT,
    PREVIOUS_RESTORE,
    RESTORE_RELEASE,
    SAFETY_COPY_KEY,
    TAKE_RESTORE_POINT,
    find_point,
    find_progress,
    get_point_time,
)
from rollback_portal.sdk.shared.runner_hosting import DELIVERY_SECONDS, RunnerHostingProvider, TargetStatus

NO_CONSENT_MESSAGE = (
    "The runner keeps no restore points for this project. To enable them, download runner.pyz again and run "
    f"“{ENABLE_RESTORE_POINTS_COMMAND}” on the server."
)
SAFETY_COPY_NOTE = "The replaced database stays on the server, and Undo swaps it back."


class RestoringHost(RunnerHostingProvider):
    """Handles the actions of restore points. A restore is planned like a switch, and bound to its point."""

    def get_handler(self, action: str) -> ActionHandler:
        if action == RESTORE_RELEASE.name:
            return ActionHandler(self._observe_restore, self._restore, resolve_parameters=self._review_restore)
        if action == TAKE_RESTORE_POINT.name:
            return ActionHandler(_observe_capture, self._take_point, _verify_capture, self._review_capture)
        return super().get_handler(action)

    def build_arguments(self, call: ActionCall) -> dict[str, object]:
        point = {POINT.name: call.parameters[POINT.name]} if call.action == RESTORE_RELEASE.name else {}
        return super().build_arguments(call) | point

    def call_seconds(self, access: ConnectionConfig, call: ActionCall) -> float:
        switch_seconds = super().call_seconds(access, call)
        if call.action not in (RESTORE_RELEASE.name, TAKE_RESTORE_POINT.name):
            return switch_seconds
        seconds = self._get_support(access).get("timeout_seconds")
        if not isinstance(seconds, int | float) or seconds <= 0:
            return switch_seconds
        return min(seconds, MAX_JOB_SECONDS) + DELIVERY_SECONDS

    def preview_data_loss(self, access: ConnectionConfig, call: ActionCall) -> DestructivePreview | None:
        if call.action != RESTORE_RELEASE.name:
            return None
        status = self._fetch_status(access)
        point = find_point(status.restore_points, call.parameters[POINT.name])
        refusals = [refusal] if (refusal := _get_refusal(status, call, point)) else []
        if point is None:
            return DestructivePreview(RESTORE_RELEASE.lost, SAFETY_COPY_NOTE, refusals=refusals)
        writes = f"Everything written to the database since {_format_time(point)}"
        if point.safety_copy_name:  # it can also lack writes that an earlier Undo brought back
            writes = f"Everything that the restored copy lacks, such as all writes since {_format_time(point)},"
        loss = f"{writes} is removed, and kept in a safety copy on the server."
        return DestructivePreview(loss, SAFETY_COPY_NOTE, get_point_time(point), datetime.now(UTC), refusals)

    def classify_job_result(self, call: ActionCall, operation: str, result: JobResult) -> Outcome:
        """Unlike a switch, these jobs report when a failure has changed nothing."""
        outcome = super().classify_job_result(call, operation, result)
        if operation not in (RecoveryOperation.RESTORE, RecoveryOperation.TAKE_POINT):
            return outcome
        if result.status is not JobStatus.FINISHED:
            return outcome
        evidence = runner_jobs.build_evidence(result)
        if operation == RecoveryOperation.TAKE_POINT:
            if result.exit_code == 0:
                return Outcome(OutcomeKind.SUCCEEDED, result.message or "Took a restore point.", evidence=evidence)
            message = f"{result.message} No restore point was taken. Retry, or skip this step to deploy without one."
            return replace(rejected_outcome(message.strip(), needs_operator=True), evidence=evidence)
        progress = result.data.get("restore")
        if isinstance(progress, Mapping) and "safety_copy" in progress:
            evidence[SAFETY_COPY_KEY] = sanitise_text(progress["safety_copy"])
        if result.exit_code != 0 and result.data.get("changed") is False:
            outcome = rejected_outcome(result.message or "The restore failed without a change.", needs_operator=True)
        return replace(outcome, evidence=evidence)

    def _get_support(self, access: ConnectionConfig) -> Mapping[str, object]:
        """Return the `RestorePointSupport` that the runner last reported, or {} without consent."""
        inventory = access.runner.get_status().inventory if access.runner else {}
        target = inventory.get(self.runner_kind, {}).get(access.settings.get("target", "").strip(), {})
        support = target.get(RESTORE_POINTS_KEY)
        return support if isinstance(support, Mapping) else {}

    def _review_capture(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        return ResolvedParameters(notes=() if self._get_support(access) else (("warning", NO_CONSENT_MESSAGE),))

    def _review_restore(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Bind the call to the point's checksum, the running release and the restore before it."""
        try:
            status = self._fetch_status(access)
        except ProviderError as error:  # an unbound restore must not be approved
            return ResolvedParameters(refusals=(str(error),))
        point = find_point(status.restore_points, call.parameters[POINT.name])
        if point is None:  # `preview_data_loss` refuses it, and an older runner would reject the preflight
            return ResolvedParameters()
        resolved = self._review_switch(access, call)
        swap, release = _get_last_swap(status), status.resolve(call.parameters[DEPLOYMENT.name])
        binding = {
            CHECKSUM.name: point.checksum,
            LIVE_RELEASE.name: status.current,
            PREVIOUS_RESTORE.name: swap.select_previous_restore(point.id, release, status.current) if swap else "",
        }
        return replace(resolved, parameters={**resolved.parameters, **binding})

    def _observe_restore(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None
    ) -> Observation:
        """The release can be live without the restore, so only the runner's record of this restore proves it."""
        status, now = self._fetch_status(access), datetime.now(UTC)
        swap = _get_last_swap(status)
        identity = {"live": status.current, "restore": swap.safety_copy if swap else ""}
        progress = find_progress(status.restore_points, call.parameters)
        if progress is None or not progress.safety_copy:
            return Observation(
                ObservedState.OTHER, status.summary, identity, as_of=now, is_partial=progress is not None
            )

        summary = "The database was restored."
        if point := find_point(status.restore_points, progress.point):
            summary = f"The database was restored to {_format_time(point)}."
        if safety_copy := find_point(status.restore_points, progress.safety_copy):
            summary += f" Its state at {_format_time(safety_copy)} is kept as {safety_copy.safety_copy_name}."
        is_serving = status.current == status.resolve(call.parameters[DEPLOYMENT.name]) and not status.problem
        state = ObservedState.DESIRED if progress.is_finished and is_serving else ObservedState.OTHER
        summary = f"{summary} {status.summary}"
        return Observation(state, summary, identity, as_of=now, is_partial=state is ObservedState.OTHER)

    def _restore(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        names = (CHECKSUM.name, LIVE_RELEASE.name, PREVIOUS_RESTORE.name)
        binding = {name: call.parameters.get(name, "") for name in names}
        arguments = {**self.build_arguments(call), **binding, "request_id": attempt.idempotency_key}
        return self._run_job(access, call, attempt, RecoveryOperation.RESTORE, arguments)

    def _take_point(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        return self._run_job(access, call, attempt, RecoveryOperation.TAKE_POINT, {})


def _get_refusal(status: TargetStatus, call: ActionCall, point: DatabasePoint | None) -> str:
    if status.restore_points is None:
        return NO_CONSENT_MESSAGE
    progress = find_progress(status.restore_points, call.parameters)
    if progress and progress.is_finished:  # sending it again would remove what has been written since
        return f"The restore has finished. {status.summary} Retry once its release is healthy, or undo or cancel."
    if point is None and not (progress and progress.safety_copy):  # after the swap, the point is no longer needed
        return f"The server has no restore point “{call.parameters[POINT.name]}”. Propose the run again."
    return ""


def _get_last_swap(status: TargetStatus) -> RestoreProgress | None:
    return status.restore_points.last_swap if status.restore_points else None


def _observe_capture(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    return Observation(ObservedState.OTHER, "The step takes a new restore point.")


def _verify_capture(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
) -> Verification:
    """The job succeeds only after it has read the whole dump back."""
    message = "The runner took a restore point."
    return Verification(VerificationStatus.SATISFIED, message, readings=(("done", message),))


def _format_time(point: DatabasePoint) -> str:
    return f"{get_point_time(point):%Y-%m-%d %H:%M:%S} UTC"
