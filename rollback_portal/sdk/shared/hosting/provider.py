"""Implements the provider contract and the hosting capability from one read and one switch that a host supplies."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Generic

from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.api_client import ApiClient
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, HostedDeployments, LiveRelease, ProductionPin
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    Availability,
    AvailabilityResult,
    ConnectionConfig,
    Finding,
    ManualProcedure,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import InvalidResponseError, Response
from rollback_portal.sdk.next_actions import Consequence
from rollback_portal.sdk.outcomes import (
    classify_error_response,
    sanitise_text,
)
from rollback_portal.sdk.shared.action_handler import ActionHandler, PrerequisiteReadError, read_prerequisite
from rollback_portal.sdk.shared.hosting import actions
from rollback_portal.sdk.shared.hosting.base import BaseHostingProvider, verify_from_observation
from rollback_portal.sdk.shared.hosting.changes import ChangeSender
from rollback_portal.sdk.shared.hosting.state import Goal, HostState, ResourceT, RestorePoint

SWITCHES = (actions.ROLLBACK.name, actions.PROMOTE.name)
MALFORMED_RESPONSE_ERRORS = (KeyError, IndexError, TypeError, AttributeError, ValueError)


class UnavailableReleaseError(ProviderError):
    """The host cannot serve the release that a call names."""


class HostingProvider(BaseHostingProvider, Generic[ResourceT]):
    """A hosting provider. Subclasses declare the attributes below, and implement the three abstract methods."""

    api: ApiClient
    restores: str  # a sentence for the plan: what comes back with a release
    lasting_effects: tuple[str, ...] = ()  # sentences: what a rollback leaves as it is
    next_actions: tuple[Consequence, ...] = ()  # one for each `NextAction`
    drains_on_switch = True
    restores_splits = False  # whether `switch` applies `Goal.split`

    @abstractmethod
    def list_projects(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List what the credentials can access. Only the settings in `discovery_settings` are known."""

    @abstractmethod
    def read_state(self, access: ConnectionConfig) -> HostState[ResourceT]:
        """Read the releases and the traffic, with few requests: this is polled. Raises ProviderError."""

    @abstractmethod
    def switch(self, access: ConnectionConfig, state: HostState[ResourceT], goal: Goal, changes: ChangeSender) -> None:
        """Send the requests that lead from `state` to `goal`, leaving out any whose effect is already there."""

    def review(self, access: ConnectionConfig, state: HostState[ResourceT], goal: Goal) -> ResolvedParameters:
        """Return what approvers must know about this particular switch, or why it is impossible. Read-only."""
        return ResolvedParameters()

    def list_next_actions(
        self, access: ConnectionConfig, state: HostState[ResourceT], goal: Goal
    ) -> Sequence[Consequence]:
        """Return what each next action does after this rollback. Override it if that depends on the state."""
        return self.next_actions

    def check_access(self, access: ConnectionConfig, state: HostState[ResourceT]) -> list[Finding]:
        """Check whether the credentials may make changes, and anything else that would stop a rollback. Read-only."""
        message = f"{self.name} does not report whether these credentials may roll back. Run a drill to find out."
        return [Finding("warning", message, "scopes")]

    def check_write_access(self, access: ConnectionConfig, call: ActionCall) -> Finding | None:
        """Return a finding with the call's `availability`, or None if the host cannot report it. Read-only."""
        return None

    def list_manual_steps(self, access: ConnectionConfig, call: ActionCall, release: str) -> Sequence[str]:
        """Return how a person performs a rollback or promotion to the reference `release`. Sends no request."""
        return ()

    def classify_error(self, access: ConnectionConfig, response: Response, operation: str) -> Outcome | None:
        """Return the outcome of a mutating request that did not succeed, or None if it did."""
        if response.ok:
            return None
        return classify_error_response(response, operation, self.api.extract_error_text(access, response))

    def should_hold(self, state: HostState[ResourceT], action: str, reference: str) -> bool:
        """Return whether new releases are held after the action."""
        return self.pins and action != actions.PROMOTE.name

    @property
    def pins(self) -> bool:
        """Whether a rollback stops new releases from going live."""
        return actions.HOLD_RELEASES in self.actions

    def discover_resources(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List the projects that the credentials can access. Raises ProviderError."""
        try:
            return self.list_projects(access)
        except MALFORMED_RESPONSE_ERRORS as error:
            raise self._build_malformed_error(error) from error

    def deployments(self, access: ConnectionConfig) -> HostedDeployments:
        """Return the releases, newest first."""
        state = self._fetch_state(access)
        return HostedDeployments(state.releases, state.is_complete)

    def live_and_pinned(self, access: ConnectionConfig) -> tuple[LiveRelease, ProductionPin | None]:
        """Return the live release and, if production is pinned to an older release, that pin.

        Production is pinned if new releases do not go live automatically and the host is set to serve an older one.
        """
        state = self._fetch_state(access)
        configured_release = state.desired  # differs from the live release during a rollout
        is_auto_promotion_off = state.is_held
        ready_references = [release.reference for release in state.releases if release.ready]  # newest first
        newest = ready_references[0] if ready_references else ""
        targets_older_release = bool(configured_release) and configured_release != newest
        is_pinned = is_auto_promotion_off and targets_older_release
        # Auto-promotion is off either because of a pin or because the team promotes manually. A pin hides which (None).
        promotes_manually = None if is_pinned else is_auto_promotion_off

        moving_to = configured_release if configured_release != state.live else ""
        is_traffic_split = len(state.shares) > 1
        live = LiveRelease(
            reference=state.live,
            source=f"the {self.name} API",
            moving_to=moving_to,
            shares=state.shares if is_traffic_split else {},
            by_hand=promotes_manually,
            stuck_reason=state.failures.get(moving_to, ""),
            deployments=state.releases,
            problem=state.problem,
            processes=state.processes if state.live else None,
            has_workers=state.has_workers,
            health_path=state.health_path,
            request_limit=state.request_limit,
        )
        pin = ProductionPin(configured_release, since=None) if is_pinned else None
        return live, pin

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the credentials, and report the live release and the rollback targets."""
        try:
            state = self._fetch_state(access)
        except ProviderError as error:
            return [Finding.from_error(error, "authentication")]
        try:
            findings = self.check_access(access, state)
        except ProviderError as error:
            findings = [Finding("warning", f"The permissions could not be checked. {error}", code="scopes")]

        targets = [release for release in state.releases if _is_usable(release) and release.reference != state.live]
        target_count = str(len(targets)) if targets else "none"
        targets_message = f"Other releases available as rollback targets: {target_count}."
        return [
            Finding("ok" if state.is_steady else "warning", f"Authenticated. {state.describe()}", code="live"),
            *findings,
            Finding("ok" if targets else "warning", targets_message, code="targets"),
        ]

    def check_availability(self, access: ConnectionConfig, call: ActionCall) -> AvailabilityResult:
        """Ask the host whether the credentials may make this change. Raises ProviderError."""
        if get_standard_name(call.action) == actions.DRAIN_RELEASE.name:  # it only reads
            return AvailabilityResult()
        try:
            finding = self.check_write_access(access, call)
        except MALFORMED_RESPONSE_ERRORS as error:
            raise self._build_malformed_error(error) from error
        if finding is None:
            return AvailabilityResult()
        return AvailabilityResult(finding.availability.get(call.action, Availability.UNKNOWN), finding.message)

    def get_manual_procedure(self, access: ConnectionConfig, call: ActionCall) -> ManualProcedure | None:
        """Return the host's steps for a rollback or promotion, with a link to its console."""
        if call.action not in SWITCHES:
            return None
        steps = self.list_manual_steps(access, call, str(call.parameters["deployment"]))
        if not steps:
            return None
        wait = f"Wait until {self.name} shows that the release serves all traffic."
        return ManualProcedure((*steps, wait), self.link(access, call))

    def get_handler(self, action: str) -> ActionHandler:
        """Return the action's handler. Rollback and promote are also reviewed during planning."""
        handler = ActionHandler(
            observe=self._observe_state, apply=self._apply_change, verify=_verify_rollout, inverse_of=self._invert
        )
        if action not in SWITCHES:
            return handler
        return replace(
            handler, resolve_parameters=self._review_switch, list_lasting_effects=lambda call: self.lasting_effects
        )

    def _review_switch(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Return notes for the approvers of a rollback or promotion, or a refusal if the release is unavailable."""
        state = self._fetch_state(access)
        try:
            goal = self._get_goal(state, call)
            review = self.review(access, state, goal)
            is_rollback = call.action == actions.ROLLBACK.name
            next_actions = self.list_next_actions(access, state, goal) if is_rollback else ()
        except UnavailableReleaseError as error:
            return ResolvedParameters(refusals=(str(error),))
        except MALFORMED_RESPONSE_ERRORS as error:
            raise self._build_malformed_error(error) from error
        # Each note is a (level, text) pair. `self.restores` describes what this host restores with a release.
        notes = [("ok", self.restores)]
        if not next_actions:  # otherwise they already explain what later deployments will do
            notes.append(("ok", self._describe_next_release(goal)))
        is_traffic_split = len(state.shares) > 1
        if state.is_rolling_out and state.desired != goal.reference:
            notes.append(("warning", f"Another rollout is in progress. {state.describe()}"))
        elif is_traffic_split and not review.refusals:  # a refused step never runs, so it needs no warning
            undo = "Undo restores it." if self._build_restore_point(state).split else "Undo cannot restore it."
            notes.append(("warning", f"{state.describe()} This step ends the split. {undo}"))
        return replace(review, notes=(*notes, *review.notes), next_actions=next_actions)

    def _observe_state(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
        return self._compare(self._fetch_state(access), call)

    def _apply_change(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Read the state, then send the requests that are still needed."""
        try:
            state = read_prerequisite(lambda: self._fetch_state(access))
            if get_standard_name(call.action) == actions.DRAIN_RELEASE.name:
                # The host stops replaced releases itself, so only confirm that this one gets no traffic.
                return actions.confirm_drained(self._compare(state, call))
            goal = self._get_goal(state, call)
            changes = ChangeSender(self.api, access, attempt, self.classify_error)
            return changes.run(lambda: self.switch(access, state, goal, changes))
        except PrerequisiteReadError as error:
            return Outcome(OutcomeKind.NOT_SENT, str(error), retryable=True)

    def _invert(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        return actions.build_inverse(self.action(call.action), call, baseline)

    def _fetch_state(self, access: ConnectionConfig) -> HostState[ResourceT]:
        try:
            return self.read_state(access)
        except MALFORMED_RESPONSE_ERRORS as error:
            raise self._build_malformed_error(error) from error

    def _build_malformed_error(self, error: Exception) -> InvalidResponseError:
        return InvalidResponseError(
            f"{self.name} returned a response in an unexpected format ({type(error).__name__})."
        )

    def _get_goal(self, state: HostState[ResourceT], call: ActionCall) -> Goal:
        """Return the state to reach. Raises UnavailableReleaseError if the host cannot serve its release."""
        configured_release = state.desired  # the one set to get all traffic, or "" while traffic is split
        reference = call.parameters.get("deployment", configured_release)
        release = state.find(reference)
        if release is None:
            label = f"the release {sanitise_text(reference)}" if reference else "a single release for all traffic"
            raise UnavailableReleaseError(f"{self.name} does not list {label}.")
        # The host may not offer a release as a target if it is already live or rolling out, so accept those too.
        is_in_use = release.reference in (state.live, configured_release)
        if not _is_usable(release) and not is_in_use:
            raise UnavailableReleaseError(f"{self.name} cannot serve {state.get_label(reference)} again.")
        return self._build_goal(state, call, release)

    def _build_goal(self, state: HostState[ResourceT], call: ActionCall, release: HostedDeployment) -> Goal:
        """Return the state to reach. An undo call also carries the earlier settings to restore (its restore point)."""
        restore_point = RestorePoint.load(call.parameters)
        if restore_point.is_held or restore_point.split:  # an undo, which restores the earlier setting
            blocks_new_releases = restore_point.is_held
        else:
            blocks_new_releases = self.should_hold(state, call.action, release.reference)
        return Goal(
            call.action, release, blocks_new_releases, call.parameters, restore_point.team_settings, restore_point.split
        )

    def _build_restore_point(self, state: HostState[ResourceT]) -> RestorePoint:
        """Record what an undo must restore. A traffic split counts only if it is deliberate, not part of a rollout."""
        is_configured_split = len(state.shares) > 1 and not state.desired and not state.is_rolling_out
        split = state.shares if is_configured_split and self.restores_splits else {}
        return RestorePoint(state.is_held, state.team_settings, split)

    def _compare(self, state: HostState[ResourceT], call: ActionCall) -> Observation:
        """Report whether the host's state shows that the call has taken effect."""
        if call.action == actions.HOLD_RELEASES.name:  # stops new releases from going live
            return _build_observation(state, identity={"held": state.is_held}, is_desired=state.is_held)
        reference = state.resolve(call.parameters.get("deployment", ""))
        if get_standard_name(call.action) == actions.DRAIN_RELEASE.name:  # done once the release gets no traffic
            is_serving = reference in state.shares  # traffic percentages by release
            is_traffic_known = bool(state.shares)
            is_drained = is_traffic_known and not is_serving
            return _build_observation(state, identity={"serves": is_serving}, is_desired=is_drained)
        return self._compare_switch(state, call, reference)

    def _compare_switch(self, state: HostState[ResourceT], call: ActionCall, reference: str) -> Observation:
        """Observe the host's progress in switching all traffic to the release `reference`."""
        is_requested = False
        is_reached = False
        if release := state.find(reference):
            goal = self._build_goal(state, call, release)
            is_requested = goal.is_requested(state)  # the release is rolling out or live
            is_reached = goal.is_reached(state)  # the rollout is over, and the other settings match too
        has_stopped_midway = is_requested and not is_reached and not state.is_rolling_out

        # `identity` is compared between observations to detect changes made by others.
        configured_release = state.desired  # empty while traffic is split between releases
        identity = {"live": configured_release} if configured_release else {"split": sorted(state.shares)}
        observation = _build_observation(state, identity, is_desired=is_reached)
        return replace(
            observation,
            readings={**_get_failure_readings(state, reference), **self._build_restore_point(state).serialize()},
            in_progress=is_requested and state.is_rolling_out,
            is_partial=has_stopped_midway,
        )

    def _describe_next_release(self, goal: Goal) -> str:
        """Tell approvers whether later deployments will go live automatically after this step."""
        step_disables_auto_promotion = goal.hold
        if step_disables_auto_promotion:
            return "New releases will not go live until you roll forward."
        rollback_disables_auto_promotion = self.pins
        if rollback_disables_auto_promotion and goal.action == actions.PROMOTE.name:
            return "New releases will go live automatically again."
        return f"{self.name} does not hold new releases, so the next deployment replaces {goal.label}."


def _is_usable(release: HostedDeployment) -> bool:
    return release.ready and release.is_candidate is not False


def _build_observation(state: HostState[object], identity: Mapping[str, object], *, is_desired: bool) -> Observation:
    observed = ObservedState.DESIRED if is_desired else ObservedState.OTHER
    return Observation(observed, state.describe(), identity, as_of=datetime.now(UTC))


def _get_failure_readings(state: HostState[object], reference: str) -> dict[str, str]:
    """Return `{"failure": message}` if the latest rollout of this release failed, and otherwise an empty dict."""
    failure = state.failures.get(reference)
    if not failure:
        return {}
    is_failure_in_description = state.desired == reference  # it covers only the release set to get all traffic
    if is_failure_in_description:
        return {"failure": state.describe()}
    return {"failure": f"The rollout of {state.get_label(reference)} failed. {failure} {state.describe()}"}


def _verify_rollout(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, observation: Observation
) -> Verification:
    """Fail the verification if the host reports a failed rollout. Otherwise verify from the observed state."""
    if failure := observation.readings.get("failure"):
        return Verification(VerificationStatus.VIOLATED, failure, readings=(("failed", failure),))
    return verify_from_observation(observation)
