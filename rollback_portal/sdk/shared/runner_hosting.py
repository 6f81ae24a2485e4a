"""The base of hosting providers whose releases a runner lists and switches."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.capabilities.choices import MAX_CHOICES
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.capabilities.hosting import (
    DependencyStatus,
    HostedDeployment,
    HostedDeployments,
    LiveRelease,
    ProcessStatus,
    ProductionPin,
)
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.capabilities.variables import Variable
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    ProviderError,
    ResolvedParameters,
)
from rollback_portal.sdk.http_client import InvalidResponseError, NotSentError
from rollback_portal.sdk.next_actions import Consequence
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, sanitise_text, sanitise_url
from rollback_portal.sdk.runners import (
    MAX_JOB_SECONDS,
    RESTARTABLE_SERVICES_KEY,
    RESTORE_POINTS_KEY,
    AfterSwitchSummary,
    Job,
    JobKind,
    JobResult,
    JobStatus,
    RestartableService,
    RestorePointReport,
)
from rollback_portal.sdk.shared import restore_points, runner_jobs
from rollback_portal.sdk.shared.action_handler import ActionHandler
from rollback_portal.sdk.shared.hosting.actions import (
    DRAIN_RELEASE,
    PROMOTE,
    ROLLBACK,
    build_inverse,
    confirm_drained,
    declare_host_actions,
)
from rollback_portal.sdk.shared.hosting.base import BaseHostingProvider
from rollback_portal.sdk.timestamps import parse_timestamp

READ_TIMEOUT_SECONDS = 20.0
DELIVERY_SECONDS = 20.0  # for delivering a job and its result, on top of its own time limit
MAX_RELEASES, MAX_ALIASES = 100, 5
MAX_IMAGES, MAX_OTHER_DIGESTS = 50, 20
UPGRADE_INSTRUCTION = "Upgrade the runner: download runner.pyz again and restart it."
RESTORE_CONFIGURATION = Parameter(
    "restore_configuration",
    "Restore the configuration",
    "yes_no",
    required=False,
    help="Also restore the variables that the release ran with. Implied if nothing else differs.",
)
CONFIGURATION_CHANGES = Parameter(
    "configuration_changes",
    "Approved configuration changes",
    "list",
    required=False,
    help="Set during planning: opaque tokens for the values that are swapped.",
)
KEEP_DEFINITION = Parameter(
    "keep_definition",
    "Keep today's ports and command",
    "yes_no",
    required=False,
    help="Do not restore the ports, command and health check that the release ran with.",
)
DEFINITION_CHANGES = Parameter(
    "definition_changes",
    "Approved definition changes",
    "list",
    required=False,
    help="Set during planning: opaque tokens for the ports and commands that differ, and for hooks.",
)
AFTER_SWITCH = Parameter(
    "after_switch",
    "Approved command after the switch",
    required=False,
    help="Set during planning: the fingerprint of the runner's after_switch command.",
)
SKIP_HOOKS = Parameter(
    "skip_hooks", "Skip pre_start hooks", "yes_no", required=False, help="Start the services without their hooks."
)
SWITCH_OPTIONS = (
    *(RESTORE_CONFIGURATION, CONFIGURATION_CHANGES, KEEP_DEFINITION, DEFINITION_CHANGES),
    *(AFTER_SWITCH, SKIP_HOOKS),
)
ACTIONS = declare_host_actions(
    idempotency_class=IdempotencyClass.UNREPEATABLE,  # a job whose result is missing may still be running
    call_seconds=MAX_JOB_SECONDS + DELIVERY_SECONDS,
    when_cancelled="Cancelling stops the job within seconds if the runner is connected. Partial changes may remain.",
    manual_instructions="On the runner's server, switch {target} to release {deployment}.",
)


@dataclass(frozen=True)
class TargetStatus:
    """A runner's report on one target. `problem` says why the current release cannot be relied on.

    `pin` is set while a hold on the server blocks deployments, and `blocked_release` is what would run without it.
    `pending_release` is the held release if another one is running, as after a failed rollback.
    `unfinished_release` is the target of the last switch, unless its after_switch command has succeeded.
    """

    current: str
    detail: str
    problem: str
    deployments: tuple[HostedDeployment, ...]
    pin: ProductionPin | None = None
    blocked_release: str = ""
    pending_release: str = ""
    processes: tuple[ProcessStatus, ...] | None = None
    dependencies: tuple[DependencyStatus, ...] | None = None
    warnings: tuple[str, ...] = ()
    role_notes: tuple[tuple[str, str], ...] = ()  # levels and texts on what a rollback does to each service
    waiting_reason: str = ""
    stuck_reason: str = ""
    unfinished_release: str = ""
    has_workers: bool | None = None
    is_starting: bool = False
    is_switching: bool | None = None
    restore_points: RestorePointReport | None = None
    restartable_services: tuple[RestartableService, ...] | None = None
    health_path: str = ""

    @property
    def summary(self) -> str:
        return f"{self.detail} {self.problem}".strip()

    def resolve(self, name: str) -> str:
        """Return the reference of the release that has this reference or alias, or the name if there is none."""
        return next((entry.reference for entry in self.deployments if name in entry.references), name)


class RunnerHostingProvider(BaseHostingProvider):
    """Implements hosting and discovery with the `status`, `preflight` and `rollback` jobs of a runner's target."""

    runner_kind: JobKind
    requires_runner = True
    drains_on_switch = True
    address_schemes = ()
    actions = ACTIONS
    lasting_effects: tuple[str, ...] = ()

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Identify the target by its runner and its name."""
        runner_id = access.runner.runner_id if access.runner else ""
        return (Account.from_names(self.slug, target=f"{runner_id} {_get_target_name(access)}"),)

    def discover_resources(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List the runner's targets of this kind."""
        status = runner_jobs.get_runner(access).get_status()
        if status.unavailable_reason:
            raise NotSentError(status.unavailable_reason, cause=runner_jobs.UNREACHABLE)
        return [
            DiscoveredResource(name, {"target": name}, sanitise_url(target.get("url")))
            for name, target in status.inventory.get(self.runner_kind, {}).items()
        ]

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check that the runner is online, knows the configured deployment target and can read its releases."""
        try:
            runner_jobs.describe_target(access, self.runner_kind, _get_target_name(access))  # raises if it is unknown
            status = self._fetch_status(access)
        except ProviderError as error:
            return [Finding.from_error(error, "target")]
        is_healthy = status.current and not status.problem
        findings = [Finding("ok" if is_healthy else "warning", status.summary, code="live")]
        findings += [Finding(level, text, code="roles") for level, text in status.role_notes]
        if status.pin:  # new deployments are blocked on the server
            findings.append(Finding("warning", status.pin.reason, code="hold"))
        findings += [Finding("warning", warning, code="project") for warning in status.warnings]
        candidates = [
            release for release in status.deployments if release.ready and release.reference != status.current
        ]
        message = f"Other releases available as rollback targets: {len(candidates) or 'none yet'}."
        findings.append(Finding("ok" if candidates else "warning", message, code="targets"))
        return findings

    def get_handler(self, action: str) -> ActionHandler:
        if action == DRAIN_RELEASE.name:
            return ActionHandler(observe=self._observe_drain, apply=self._confirm_drained)
        return ActionHandler(
            observe=self._observe_switch,
            apply=self._run_switch,
            resolve_parameters=self._review_switch,
            inverse_of=self._build_inverse,
            list_lasting_effects=lambda call: self.lasting_effects,
        )

    def list_next_actions(self, preflight: Mapping[str, Any]) -> Sequence[Consequence]:
        """Return what the team's next actions do after a rollback, given the result of its `preflight` job."""
        return ()

    def list_preflight_notes(self, preflight: Mapping[str, Any]) -> Sequence[tuple[str, str]]:
        """Return the plan's notes, given the result of the `preflight` job."""
        return _parse_notes(preflight.get("notes", ()))

    def build_arguments(self, call: ActionCall) -> dict[str, object]:
        """Return the arguments of a switch's job. Unset ones are left out, as a runner rejects any it does not know."""
        names = [parameter.name for parameter in SWITCH_OPTIONS]
        options = {name: call.parameters[name] for name in names if call.parameters.get(name)}
        return {"release": call.parameters["deployment"], **options}

    def _review_switch(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Ask the runner whether it can switch to the release, and bind the call to its after_switch command."""
        command = self._find_after_switch(access)
        parameters = {**call.parameters, AFTER_SWITCH.name: command.fingerprint if command else ""}
        try:
            data = self._read(access, "preflight", **self.build_arguments(replace(call, parameters=parameters)))
        except ProviderError as error:  # a warning is enough, because the runner checks again before it starts
            resolved = ResolvedParameters(notes=(("warning", f"The release could not be checked. {error}"),))
        else:
            resolved = self._parse_preflight(call, data)
            command = AfterSwitchSummary.parse(data) or command  # its script may have changed since the last poll
        return _add_after_switch(resolved, call, command)

    def _find_after_switch(self, access: ConnectionConfig) -> AfterSwitchSummary | None:
        """Return the command that the runner last reported. An unknown target has none, and its preflight says why."""
        inventory = access.runner.get_status().inventory if access.runner else {}
        return AfterSwitchSummary.parse(inventory.get(self.runner_kind, {}).get(_get_target_name(access), {}))

    def _parse_preflight(self, call: ActionCall, data: Mapping[str, Any]) -> ResolvedParameters:
        try:
            notes = self.list_preflight_notes(data)
            refusals = [str(text) for text in data.get("refusals", ())]
            next_actions = self.list_next_actions(data) if call.action != PROMOTE.name else ()
            parameters: dict[str, object] = {}
            if tokens := [str(token) for token in data.get("configuration_changes", ())]:
                parameters = {RESTORE_CONFIGURATION.name: True, CONFIGURATION_CHANGES.name: tokens}
            if tokens := [str(token) for token in data.get("definition_changes", ())]:
                parameters[DEFINITION_CHANGES.name] = tokens
            if data.get("has_hooks"):  # even if it is false, the parameter makes the proposal form offer the choice
                parameters[SKIP_HOOKS.name] = bool(call.parameters.get(SKIP_HOOKS.name))
            risks, mismatches = ([str(text) for text in data.get(key, ())] for key in ("risks", "mismatches"))
            return ResolvedParameters(
                parameters, notes, refusals=refusals, risks=risks, next_actions=next_actions, mismatches=mismatches
            )
        except TypeError, ValueError:
            return ResolvedParameters(notes=(("warning", "The runner returned an invalid check of the release."),))

    def _build_inverse(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that undoes the switch, including any change of configuration."""
        inverse = build_inverse(self.action(call.action), call, baseline)
        return replace(inverse, parameters={**call.parameters, **inverse.parameters}) if inverse else None

    def _observe_switch(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None
    ) -> Observation:
        """Report whether the release that the call switches to is running and healthy."""
        status = self._fetch_status(access)
        reference = status.resolve(call.parameters["deployment"])
        is_live_and_healthy = status.current == reference and not status.problem
        # A rollback pins the server, which blocks the newer release. Promoting that release must also remove the pin.
        is_promotion_blocked = call.action == PROMOTE.name and status.blocked_release == reference
        is_command_due = bool(call.parameters.get(AFTER_SWITCH.name)) and status.unfinished_release == reference
        is_partial = is_command_due and status.current == reference
        is_desired = is_live_and_healthy and not is_promotion_blocked and not is_partial
        state = ObservedState.DESIRED if is_desired else ObservedState.OTHER
        summary = f"{status.summary} The after_switch command has not succeeded." if is_partial else status.summary
        return Observation(state, summary, {"live": status.current}, as_of=datetime.now(UTC), is_partial=is_partial)

    def _observe_drain(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
        """Report DESIRED if the call's release is drained, meaning that a different release is now running."""
        status = self._fetch_status(access)
        if not status.current:
            return Observation(ObservedState.UNREADABLE, status.summary)
        is_running = status.current == status.resolve(call.parameters["deployment"])
        state = ObservedState.OTHER if is_running else ObservedState.DESIRED
        return Observation(state, status.summary, as_of=datetime.now(UTC))

    def _confirm_drained(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        return confirm_drained(self.observe(access, call, attempt))

    def _run_switch(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        return self._run_job(access, call, attempt, "rollback", self.build_arguments(call))

    def _run_job(
        self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, name: str, arguments: dict[str, Any]
    ) -> Outcome:
        """Run the named operation once and wait for its result."""
        target, seconds = _get_target_name(access), attempt.deadline_seconds
        job = Job(self.runner_kind, target, name, arguments, read_only=False, timeout_seconds=seconds)
        return self.classify_job_result(call, job.operation, runner_jobs.get_runner(access).run(job, attempt))

    def classify_job_result(self, call: ActionCall, operation: str, result: JobResult) -> Outcome:
        """Return the outcome of a rollback job."""
        if result.status is JobStatus.TIMED_OUT and result.data.get("changed") is True:
            return _classify_exit(result)  # the after_switch command hung, so the switch itself is not in doubt
        return runner_jobs.classify_unfinished_job(result) or _classify_exit(result)

    def call_seconds(self, access: ConnectionConfig, call: ActionCall) -> float:
        """Return the call's time limit in seconds, or 0 to use the default.

        It is the timeout that the runner's configuration sets for the deployment target, plus time to deliver the job.
        """
        if call.action == DRAIN_RELEASE.name:
            return 0.0
        try:
            target = runner_jobs.describe_target(access, self.runner_kind, _get_target_name(access))
        except ProviderError:  # `resolve_parameters` reports why the target is unknown
            target = {}
        seconds = target.get("timeout_seconds")
        if not isinstance(seconds, int | float) or seconds <= 0:
            seconds = ROLLBACK.timeout_seconds
        return min(seconds, MAX_JOB_SECONDS) + DELIVERY_SECONDS

    def deployments(self, access: ConnectionConfig) -> HostedDeployments:
        """Return the releases that the runner lists."""
        deployments = self._fetch_status(access).deployments
        return HostedDeployments(deployments, is_complete=len(deployments) < MAX_RELEASES)

    def live_and_pinned(self, access: ConnectionConfig) -> tuple[LiveRelease, ProductionPin | None]:
        """Return the live release and the pin that blocks new deployments, if any, from one runner job."""
        status = self._fetch_status(access)
        runner_name = runner_jobs.get_runner(access).get_status().name
        live = LiveRelease(
            status.current,
            source=f"runner “{runner_name}”",
            deployments=status.deployments,
            problem=status.problem,
            moving_to=status.pending_release,
            waiting_reason=status.waiting_reason,
            stuck_reason=status.stuck_reason,
            processes=status.processes,
            dependencies=status.dependencies,
            has_workers=status.has_workers,
            health_path=status.health_path,
            is_starting=status.is_starting,
            is_switching=status.is_switching,
            restore_points=status.restore_points,
            restartable_services=status.restartable_services,
        )
        return live, status.pin

    def _read(self, access: ConnectionConfig, operation: str, **arguments: object) -> Mapping[str, Any]:
        job = Job(
            self.runner_kind,
            _get_target_name(access),
            operation,
            arguments,
            read_only=True,
            timeout_seconds=READ_TIMEOUT_SECONDS,
        )
        return runner_jobs.read_from_runner(access, job)

    def _fetch_status(self, access: ConnectionConfig) -> TargetStatus:
        """Ask the runner for the server's releases, which one is running, and whether the server is pinned to one."""
        data = self._read(access, "status")
        try:
            configurations = data.get("configurations", {})
            deployments = tuple(_parse_release(release, configurations) for release in data["releases"][:MAX_RELEASES])
            # Only Compose targets report these.
            processes, dependencies = data.get("processes"), data.get("dependencies")
            rollout, services = data.get("rollout") or {}, data.get(RESTARTABLE_SERVICES_KEY)
            status = TargetStatus(
                current=sanitise_text(data["current"]),
                detail=str(data["detail"]),
                problem=str(data.get("problem") or ""),
                deployments=deployments,
                warnings=tuple(map(str, data.get("warnings", ()))),
                processes=None if processes is None else tuple(map(_parse_process, processes)),
                dependencies=None if dependencies is None else tuple(map(_parse_dependency, dependencies)),
                role_notes=_parse_notes(data.get("role_notes", ())),
                waiting_reason=sanitise_text(rollout.get("waiting_reason")),
                stuck_reason=sanitise_text(rollout.get("stuck_reason")),
                unfinished_release=sanitise_text(data.get("unfinished_release")),
                has_workers=None if data.get("workers") is None else bool(data["workers"]),
                health_path=sanitise_text(data.get("health_path")),
                is_starting=bool(data.get("is_starting")),
                is_switching=None if data.get("is_switching") is None else bool(data["is_switching"]),
                restore_points=restore_points.parse_report(data.get(RESTORE_POINTS_KEY)),
                restartable_services=None if services is None else tuple(map(_parse_service, services[:MAX_CHOICES])),
            )
            pin_data = data.get("hold")  # set while the server is pinned to a release, which blocks deployments
            if not pin_data:
                return status

            blocked_release = sanitise_text(pin_data["blocked_release"])  # the release that the pin keeps out
            # The runner names the pinned release only if it is not the running one, as after a failed rollback.
            pending_release = sanitise_text(pin_data.get("pending_release"))
            pinned_release = pending_release or status.current
            blocked_name = sanitise_text(pin_data.get("blocked_images"))
            since = parse_timestamp(pin_data["since"])
            pin = ProductionPin(
                pinned_release, since, str(pin_data["reason"]), is_hold=True, blocked_release=blocked_name
            )
            return replace(status, pin=pin, blocked_release=blocked_release, pending_release=pending_release)
        except KeyError, TypeError, ValueError, AttributeError:
            raise InvalidResponseError("The runner returned an invalid list of releases.") from None


def _get_target_name(access: ConnectionConfig) -> str:
    return access.settings.get("target", "").strip()


def _add_after_switch(
    resolved: ResolvedParameters, call: ActionCall, command: AfterSwitchSummary | None
) -> ResolvedParameters:
    """Add the command's fingerprint, note and risk. A fingerprint that a playbook supplies is discarded."""
    if command is None:
        cleared = {AFTER_SWITCH.name: ""} if AFTER_SWITCH.name in call.parameters else {}
        return replace(resolved, parameters={**resolved.parameters, **cleared})
    return replace(
        resolved,
        parameters={**resolved.parameters, AFTER_SWITCH.name: command.fingerprint},
        # An approver must see it without opening anything. As a risk, it is already in view.
        notes=(*resolved.notes, ("ok" if command.risks else "warning", command.note)),
        risks=(*resolved.risks, *command.risks),
        is_unsafe_to_retry=command.changes_data,
    )


def _parse_release(release: Mapping[str, Any], configurations: Mapping[str, Mapping[str, str]]) -> HostedDeployment:
    """`configurations` has a token for each variable, by configuration ID."""
    configuration = sanitise_text(release.get("configuration"))
    variables = None
    if configuration in configurations:
        tokens = configurations[configuration]
        variables = tuple(Variable(sanitise_text(name), sanitise_text(token)) for name, token in tokens.items())
    is_available = bool(release["available"])
    has_served = release.get("served")  # None if unknown
    aliases = release.get("aliases", ())[:MAX_ALIASES]
    image_names = release.get("images_to_pull", ())[:MAX_IMAGES]
    return HostedDeployment(
        reference=sanitise_text(release["reference"]),
        created_at=parse_timestamp(release.get("created_at") or ""),
        ready=is_available,
        unavailable_reason=sanitise_text(release.get("unavailable_reason")),
        served_production=None if has_served is None else bool(has_served),
        is_candidate=is_available,
        version=sanitise_text(release.get("version")),
        aliases=tuple(sanitise_text(alias) for alias in aliases),
        commit=sanitise_text(release.get("commit")),
        image_digest=sanitise_text(release.get("image_digest")),
        other_digests=tuple(map(sanitise_text, release.get("other_digests", ())[:MAX_OTHER_DIGESTS])),
        never_healthy=bool(release.get("never_healthy")),
        needs_download=bool(release.get("needs_download")),
        images=tuple(ContainerImage(str(name)) for name in image_names),
        configuration=configuration,
        variables=variables,
    )


def _parse_process(process: Mapping[str, Any]) -> ProcessStatus:
    return ProcessStatus(sanitise_text(process["name"]), int(process["restarts"]), bool(process["is_crashing"]))


def _parse_service(entry: Mapping[str, Any]) -> RestartableService:
    return RestartableService(sanitise_text(entry["name"]), sanitise_text(entry["role"]), bool(entry["is_running"]))


def _parse_notes(notes: Sequence[Sequence[object]]) -> tuple[tuple[str, str], ...]:
    return tuple(("ok" if level == "ok" else "warning", str(text)) for level, text in notes)


def _parse_dependency(dependency: Mapping[str, Any]) -> DependencyStatus:
    return DependencyStatus(sanitise_text(dependency["name"]), sanitise_text(dependency["problem"]))


def _classify_exit(result: JobResult) -> Outcome:
    """Return the outcome of a finished runner job.

    A failed job is a partial change if its result reports `changed`. Otherwise its effect is unknown.
    """
    evidence = runner_jobs.build_evidence(result)
    if result.exit_code == 0:
        return Outcome(OutcomeKind.SUCCEEDED, result.message or "The runner switched the release.", evidence=evidence)
    message = result.message or f"The rollback command exited with code {result.exit_code}."
    if result.data.get("changed") is True:
        return Outcome(OutcomeKind.REJECTED, message, needs_operator=True, evidence=evidence, partial=True)
    if output_lines := evidence["output"]:
        message += f" Last output: “{output_lines[-1]}”."
    return Outcome(OutcomeKind.AMBIGUOUS, f"{message} {UNKNOWN_EFFECT_MESSAGE}", needs_operator=True, evidence=evidence)
