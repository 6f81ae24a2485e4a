"""What changed before the present failure, what is not known, and the action that follows. Calls no provider."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from operator import attrgetter

from apps.core.clock import database_now
from apps.databases.baselines import POST_DEPLOY_WINDOW
from apps.databases.evidence import Database, list_databases
from apps.databases.observed_changes import ObservedChange, list_observed_changes
from apps.deployments.models import Deployment, Environment, LivePeriod, VerificationState, list_crashing_processes
from apps.health.edge_outages import find_edge_outage
from apps.health.models import IS_SMOKE_TEST_FAILURE, ProbeRound, ReleaseObservation
from apps.health.samples import MAX_WINDOW
from apps.incidents.causes import (
    MAX_DETECTION_DELAY,
    MAX_SUSPECT_AGE,
    PresentFailure,
    Suspect,
    rank_suspects,
)
from apps.releases.dependencies import DependencyFailure, list_failures
from apps.releases.tracking import DeploymentChange, compare_deployments
from apps.rollbacks import events
from apps.rollbacks.models import Finding, StoredRecentChanges
from apps.rollbacks.planning.changes import MAX_CHANGE_AGE, MAX_CHANGES_PER_SOURCE, Change, ChangeKind
from apps.rollbacks.planning.schema_changes import format_names
from apps.rollbacks.planning.schema_compatibility import assess_live_release
from apps.rollbacks.planning.schema_obstacles import find_schema_obstacle, get_selected_release_id
from apps.rollbacks.planning.undo import find_worse_run
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event

SUGGESTION_FINDING_CODE = "suggested_action"
NO_CHANGE_REASON = "No change of code or configuration is known."
RECOVERY_PERIOD = timedelta(minutes=10)  # errors and metrics outlast a dependency's outage


class SuggestedAction(StrEnum):
    ROLL_BACK_CODE = "roll_back_code"
    RESTORE_CONFIGURATION = "restore_configuration"
    FIX_DEPENDENCY = "fix_dependency"
    FIX_TLS_OR_DNS = "fix_tls_or_dns"
    REPAIR_SCHEMA = "repair_schema"
    TURN_OFF_FLAGS = "turn_off_flags"
    UNDO_ROLLBACK = "undo_rollback"
    DEPLOY_FIX = "deploy_fix"
    CONFIRM_RECOVERY = "confirm_recovery"
    INVESTIGATE = "investigate"


TITLES = {
    SuggestedAction.ROLL_BACK_CODE: "Roll back the code",
    SuggestedAction.RESTORE_CONFIGURATION: "Restore the previous configuration",
    SuggestedAction.FIX_DEPENDENCY: "Fix the dependency first",
    SuggestedAction.FIX_TLS_OR_DNS: "Check the certificate and DNS first",
    SuggestedAction.REPAIR_SCHEMA: "Repair the schema",
    SuggestedAction.TURN_OFF_FLAGS: "Turn off the flags",
    SuggestedAction.UNDO_ROLLBACK: "Undo the rollback",
    SuggestedAction.DEPLOY_FIX: "Deploy a fix",
    SuggestedAction.CONFIRM_RECOVERY: "Confirm the recovery",
    SuggestedAction.INVESTIGATE: "No known change explains the failure",
}
ROLLBACK_ACTIONS = (SuggestedAction.ROLL_BACK_CODE, SuggestedAction.RESTORE_CONFIGURATION)
RELEASE_REMEDIES = (SuggestedAction.UNDO_ROLLBACK, SuggestedAction.DEPLOY_FIX)
# The evidence for these speaks against older code. The other actions only leave open whether it would help.
OTHER_REMEDIES = (
    SuggestedAction.RESTORE_CONFIGURATION,
    SuggestedAction.REPAIR_SCHEMA,
    SuggestedAction.TURN_OFF_FLAGS,
    *RELEASE_REMEDIES,
)


@dataclass(frozen=True)
class Unknown:
    """Why a kind of change could have happened unseen."""

    kind: ChangeKind
    text: str


@dataclass(frozen=True)
class Suggestion:
    action: SuggestedAction
    reason: str
    url: str = ""  # of the schema page, if that shows what to do
    heading: str = ""  # if the action's own title would claim too much
    flags: Sequence[str] = ()  # to turn off

    @property
    def title(self) -> str:
        return self.heading or TITLES[self.action]

    @property
    def text(self) -> str:
        return f"{self.title}. {self.reason}"

    def rules_out(self, target: Deployment, replaced: Deployment | None) -> bool:
        """Return True if the rollback is unlikely to help. The portal then does not propose it, but a person can."""
        return self.action in OTHER_REMEDIES and not self.agrees_with(target, replaced)

    def agrees_with(self, target: Deployment | None, replaced: Deployment | None) -> bool:
        """Return True if a rollback from `replaced` to `target`, or to any older build, fits the evidence."""
        if target is None:
            return self.action == SuggestedAction.ROLL_BACK_CODE
        if target == replaced:  # the playbook keeps the release, and may well repair the data or turn off flags
            return self.action not in (SuggestedAction.FIX_DEPENDENCY, SuggestedAction.FIX_TLS_OR_DNS)
        if target.has_same_release(replaced):
            return self.action == SuggestedAction.RESTORE_CONFIGURATION
        if self.action == SuggestedAction.REPAIR_SCHEMA:  # a newer release may be the one that the schema belongs to
            return replaced is not None and target.deployed_at > replaced.deployed_at
        return self.action == SuggestedAction.ROLL_BACK_CODE


@dataclass(frozen=True)
class RecentChanges:
    """`changes` are oldest first. `suspect` is the likeliest deployment, even if something else is to blame."""

    changes: Sequence[Change]
    unknowns: Sequence[Unknown]
    suggestion: Suggestion
    suspect: Suspect | None
    is_suspect_blamed: bool = False  # the evidence points at it, so it is shown as the suspected cause
    flags_note: str = ""  # names the flags that the portal has left off
    suspect_change: DeploymentChange | None = None  # from the deployment that the suspect replaced

    def as_finding(self, target: Deployment, replaced: Deployment | None) -> Finding:
        """Return the finding that a plan stores. It is a warning if the plan does something else than is suggested."""
        suggestion = self.suggestion
        agrees = suggestion.agrees_with(target, replaced)
        # The changes point at the code, but do not say whether this target fits the database and the server.
        is_evidence_only = agrees and suggestion.action == SuggestedAction.ROLL_BACK_CODE
        return Finding(
            level="ok" if agrees else "warning",
            code=SUGGESTION_FINDING_CODE,
            text=suggestion.reason if is_evidence_only else suggestion.text,
            recent_changes=StoredRecentChanges(
                suggested_action=suggestion.action,
                changes=[row.serialize() for row in self.changes],
                unknowns=[{"kind": row.kind, "text": row.text} for row in self.unknowns],
            ),
        )


@dataclass(frozen=True)
class Rollout:
    """A suspected deployment, and how it differs from the one that it replaced, if that is known."""

    suspect: Suspect
    change: DeploymentChange | None

    @property
    def changes_code(self) -> bool:
        return self.change is None or self.change.is_build_changed

    @property
    def new_flags(self) -> list[str]:
        earlier_flags = self.change.previous.flags if self.change else ()
        return [flag for flag in self.suspect.deployment.flags if flag not in earlier_flags]

    @property
    def changes_configuration(self) -> bool:
        return bool(self.change and self.change.is_configuration_changed)


def find_suggestion_finding(findings: Sequence[Finding]) -> Finding | None:
    """Return what `RecentChanges.as_finding` added to a plan. Roll-forwards and older plans have none."""
    return next((finding for finding in findings if finding.get("code") == SUGGESTION_FINDING_CODE), None)


def list_recent_changes(environment: Environment, failure: PresentFailure) -> RecentChanges:
    """Return what changed before the failure, and which dependencies failed since."""
    now = database_now()
    since = failure.started_at - MAX_CHANGE_AGE
    until = failure.started_at + MAX_DETECTION_DELAY
    suspects = rank_suspects(environment, failure)
    earlier = suspects[:1] + [suspect for suspect in suspects[1:] if suspect.go_live.at <= until]
    rollouts = [_build_rollout(suspect) for suspect in earlier[:MAX_CHANGES_PER_SOURCE]]
    cause = rollouts[0] if rollouts else None
    databases = list_databases(environment.pk)
    migrations = list_observed_changes(environment.pk, since, until)[-MAX_CHANGES_PER_SOURCE:] if databases else []
    outages = list_failures(environment, failure.started_at - MAX_DETECTION_DELAY, now)
    outages = [outage for outage in outages if outage.started_at <= (failure.resolved_at or now)]

    listed = [row for row in rollouts if row is cause or row.suspect.go_live.at >= since]
    changes = [change for rollout in listed for change in _iter_rollout_changes(rollout)]
    changes += [Change(ChangeKind.SCHEMA, row.observed_at, _describe_migration(row)) for row in migrations]
    changes += [Change(ChangeKind.DEPENDENCY, row.started_at, row.description) for row in outages]
    suggestion = (
        _suggest_for_dependencies(environment, outages, now)
        or _suggest_after_worse_outcome(environment, rollouts)
        or suggest_for_edge(find_edge_cause(environment, failure, now))
        or _suggest_for_failed_rollback(environment)
        or _suggest_for_schema(environment, failure, databases, migrations)
        or _suggest_for_rollouts(environment, failure, rollouts)
    )
    unknowns = list(_iter_unknowns(environment, databases, rollouts, failure))
    suspect, change = (cause.suspect, cause.change) if cause else (None, None)
    is_blamed = suspect is not None and _is_blamed(suspect, suggestion, failure)
    changes.sort(key=attrgetter("at"))
    return RecentChanges(changes, unknowns, suggestion, suspect, is_blamed, suspect_change=change)


def suggest_for_changes(environment: Environment, failure: PresentFailure) -> Suggestion:
    """Return what the deployments alone suggest, whatever the dependencies and the schema show."""
    suspects = rank_suspects(environment, failure)
    return _suggest_for_rollouts(environment, failure, [_build_rollout(suspect) for suspect in suspects[:1]])


def _is_blamed(suspect: Suspect, suggestion: Suggestion, failure: PresentFailure) -> bool:
    if failure.closed_at:  # the suggestion describes the environment as it is now
        return suspect.is_named or suspect.has_failed
    has_failed_itself = suspect.has_failed and suggestion.action in RELEASE_REMEDIES
    return suspect.is_named or has_failed_itself or suggestion.action in ROLLBACK_ACTIONS


def _build_rollout(suspect: Suspect) -> Rollout:
    return Rollout(suspect, _compare_with_predecessor(suspect))


def _compare_with_predecessor(suspect: Suspect) -> DeploymentChange | None:
    """Compare the deployment with the one that it replaced before the incident. Either may have gone live again."""
    deployment, at = suspect.deployment, suspect.go_live.at
    periods = LivePeriod.objects.filter(environment=deployment.environment_id, started_at__lte=at)
    replaced = periods.exclude(deployment=deployment).select_related("deployment").order_by("started_at").last()
    if replaced is None:
        return None
    change = compare_deployments(replaced.deployment, deployment)
    was_restored = any(row.went_live_at and row.went_live_at > at for row in (replaced.deployment, deployment))
    names = tuple(deployment.changed_variables)
    if was_restored and change.is_build_changed and (names or change.is_configuration_changed):
        # A restored build can report the configuration that it runs with now, so use what was stored at the time.
        return replace(change, variables=names, is_configuration_changed=True if names else None)
    return change


def _iter_rollout_changes(rollout: Rollout) -> Iterator[Change]:
    deployment, go_live = rollout.suspect.deployment, rollout.suspect.go_live
    if not go_live.is_known:
        yield Change(ChangeKind.CODE, go_live.at, f"{deployment.version} was already live when monitoring began.")
    elif rollout.changes_code:
        is_first_time_live = deployment.served_at in (None, go_live.at)
        verb = "was deployed" if is_first_time_live else "went live again"  # as after a rollback
        restored_id = None if is_first_time_live else deployment.pk
        yield Change(ChangeKind.CODE, go_live.at, f"{deployment.version} {verb}.", restored_deployment_id=restored_id)
    elif not rollout.changes_configuration:
        yield Change(ChangeKind.CODE, go_live.at, f"{deployment.version} was deployed again.")
    if rollout.change and rollout.changes_configuration:
        names = format_names(rollout.change.variables) if rollout.change.variables else "The configuration"
        yield Change(ChangeKind.CONFIGURATION, go_live.at, f"{names} changed.")
    if deployment.migrations and rollout.changes_code:
        names = format_names([migration["id"] for migration in deployment.migrations])
        yield Change(ChangeKind.SCHEMA, go_live.at, f"{deployment.version} was registered with {names}.")
    if rollout.new_flags:
        yield Change(ChangeKind.FLAGS, go_live.at, f"{deployment.version} added {format_names(rollout.new_flags)}.")


def _describe_migration(migration: ObservedChange) -> str:
    other_count = migration.object_count - 1
    names = f"{migration.names[0]} and {other_count} more" if other_count else migration.names[0]
    return f"A {'breaking' if migration.may_break else 'compatible'} migration was first seen. It changed {names}."


def _iter_unknowns(
    environment: Environment, databases: Sequence[Database], rollouts: Sequence[Rollout], failure: PresentFailure
) -> Iterator[Unknown]:
    if not rollouts and failure.is_first:
        yield Unknown(ChangeKind.CODE, "No deployment was recorded before the incident.")
    latest_change = rollouts[0].change if rollouts else None
    if not rollouts and not failure.is_first:
        yield Unknown(ChangeKind.CONFIGURATION, "A change of configuration without a deployment is not seen.")
    elif latest_change is None or latest_change.is_configuration_changed is None:
        text = "Neither the host nor the pipeline reported both configurations."
        yield Unknown(ChangeKind.CONFIGURATION, text)
    if not databases:
        yield Unknown(
            ChangeKind.SCHEMA, "No database is connected, so outages and unregistered migrations are not seen."
        )
    elif gap := next((database.gap for database in databases if database.gap), None):
        yield Unknown(ChangeKind.SCHEMA, gap.describe(version=""))  # a database's own gap names no release
    if "flags" in environment.connected_roles:
        yield Unknown(ChangeKind.FLAGS, "A flag that is turned on or off outside the portal is not seen.")


def _suggest_after_worse_outcome(environment: Environment, rollouts: Sequence[Rollout]) -> Suggestion | None:
    live = environment.live
    if live is None:
        return None
    deployments = [live, *(rollout.suspect.deployment for rollout in rollouts)]
    follows_rollback = live.went_live_at != live.served_at or any(row.rolled_back_by for row in deployments)
    run = find_worse_run(environment) if follows_rollback else None
    if run is None:
        return None
    reason = f"Rolling back to {run.target.version} made things worse in {run.reference}."
    obstacle = find_schema_obstacle(environment)
    if obstacle and obstacle.run == run:
        reason = f"{reason} {obstacle.description}"
    if run.is_still_worse:
        return Suggestion(SuggestedAction.UNDO_ROLLBACK, reason)
    return Suggestion(SuggestedAction.DEPLOY_FIX, f"{reason} {live.version} is live again, with its known fault.")


def _suggest_for_dependencies(
    environment: Environment, failures: Sequence[DependencyFailure], now: datetime
) -> Suggestion | None:
    if ongoing := [failure.description for failure in failures if failure.ended_at is None]:
        reason = f"{' '.join(dict.fromkeys(ongoing))} A rollback helps only if the release caused that."
        return Suggestion(SuggestedAction.FIX_DEPENDENCY, reason)
    recovered = [(failure.ended_at, failure.description) for failure in failures if failure.ended_at]
    if not recovered:
        return None
    ended_at, description = max(recovered)
    if now - ended_at > RECOVERY_PERIOD:
        return None
    verdicts = ReleaseObservation.objects.filter(live_period__environment=environment, state=VerificationState.FAILED)
    if verdicts.filter(started_at__gte=ended_at).exists():
        return None
    # The live release had failed before the dependency did, and still fails without it.
    earlier = verdicts.filter(live_period__ended_at=None, finished_at__lt=min(row.started_at for row in failures))
    if earlier.exists() and environment.probe_rounds.filter(at__gt=ended_at, failures__gt=0).exists():
        return None
    reason = f"{description} The service may recover without a rollback."
    return Suggestion(SuggestedAction.FIX_DEPENDENCY, reason, heading="Check for recovery first")


def find_edge_cause(
    environment: Environment, failure: PresentFailure, now: datetime, signal_window: timedelta = timedelta()
) -> ProbeRound | None:
    """Return the round of a TLS or DNS failure, unless the release has shown a fault that it cannot cause."""
    outage = find_edge_outage(environment, failure.resolved_at or now, signal_window)
    if outage is None or list_crashing_processes(environment, now):
        return None
    failed_verifications = ReleaseObservation.objects.filter(
        ~IS_SMOKE_TEST_FAILURE,  # a TLS or DNS failure fails a smoke test too
        live_period__environment=environment,
        live_period__ended_at=None,
        state=VerificationState.FAILED,
        finished_at__gte=failure.started_at - MAX_DETECTION_DELAY,
    )
    return None if failed_verifications.exists() else outage


def suggest_for_edge(outage: ProbeRound | None) -> Suggestion | None:
    if outage is None:
        return None
    if outage.environment.probe_rounds.filter(at__gt=outage.at, requests__gt=0, edge_failure="").exists():
        reason = "A TLS or DNS failure ended recently. The service may recover without a rollback."
    elif outage.is_certain_outage:
        reason = f"{outage.detail} A rollback is unlikely to help."
    else:
        reason = f"{outage.detail} The portal cannot tell whether this or the release caused the incident."
    return Suggestion(SuggestedAction.FIX_TLS_OR_DNS, reason)


def _suggest_for_failed_rollback(environment: Environment) -> Suggestion | None:
    """Advise on a rollback's target that does not fit the database and has failed, unless a fix has been deployed."""
    obstacle = find_schema_obstacle(environment)
    selected_id = get_selected_release_id(environment)
    if obstacle is None or selected_id not in (obstacle.run.target_id, obstacle.run.previous_id):
        return None
    # A migration tool that rejects the history always fails. Any other change may be one that the target never uses.
    if any(assessed.is_about_history for assessed in obstacle.verdict.breaking_changes):
        reason = f"{obstacle.description} An older release is unlikely to help."
        return Suggestion(SuggestedAction.REPAIR_SCHEMA, reason, obstacle.url)
    if not obstacle.verdict.is_satisfied:
        reason = f"{obstacle.description} The checks do not show why it failed. Read its logs and the run's risks."
        return Suggestion(SuggestedAction.INVESTIGATE, reason, heading="Find the cause")
    if selected_id != obstacle.run.target_id:
        return None
    reason = f"{obstacle.description} Restart {obstacle.verdict.target} if it is still down."
    return Suggestion(SuggestedAction.CONFIRM_RECOVERY, reason, obstacle.url)


def _suggest_for_schema(
    environment: Environment,
    failure: PresentFailure,
    databases: Sequence[Database],
    migrations: Sequence[ObservedChange],
) -> Suggestion | None:
    """Blame a migration that breaks the live release, unless it may be that release's own."""
    live = environment.live
    breaking = [migration for migration in migrations if migration.may_break]
    if live is None or environment.live_since is None or not breaking:
        return None
    was_restored_since = breaking[-1].observed_at < environment.live_since
    if was_restored_since and failure.started_at < environment.live_since:  # the failure began on another release
        return None
    is_next_release_due = any(database.source and database.source.deploying_since for database in databases)
    is_just_after_go_live = breaking[-1].observed_at < environment.live_since + POST_DEPLOY_WINDOW
    if is_just_after_go_live and not is_next_release_due and not live.has_passed_verification:
        # A release that passed fails its next verification once a migration has broken it.
        observations = ReleaseObservation.objects.filter(live_period__deployment=live, live_period__ended_at=None)
        if not observations.filter(state=VerificationState.VERIFIED).exists():
            return None
    names = [assessed.change.name for assessed in assess_live_release(live).breaking_changes]
    if not names:
        return None
    return Suggestion(
        SuggestedAction.REPAIR_SCHEMA,
        f"{format_names(names)} changed after {live.version} first went live, and may break it and older releases. "
        "Revert the migration, or deploy the release that it belongs to.",
    )


def _suggest_for_rollouts(environment: Environment, failure: PresentFailure, rollouts: Sequence[Rollout]) -> Suggestion:
    cause = rollouts[0] if rollouts else None
    if cause is None:
        return Suggestion(SuggestedAction.INVESTIGATE, _describe_no_change(environment, failure))
    deployment, is_named = cause.suspect.deployment, cause.suspect.is_named
    if not is_named and failure.started_at - cause.suspect.go_live.at > MAX_SUSPECT_AGE:
        reason = f"No deployment is known in the {MAX_SUSPECT_AGE.days} days before it, so a rollback may not help."
        return Suggestion(SuggestedAction.INVESTIGATE, reason)
    follows_failure = cause.change is not None and cause.change.previous.has_failed_verification
    is_attempted_fix = follows_failure and not deployment.has_proven_build
    if not cause.changes_code and not is_attempted_fix:
        reason = f"The code of {deployment.version} did not change, so an older release is unlikely to help."
        if cause.changes_configuration:
            return Suggestion(SuggestedAction.RESTORE_CONFIGURATION, reason)
        if cause.new_flags and any(_is_untested_code(row, cause) for row in rollouts[1:]):
            return Suggestion(SuggestedAction.ROLL_BACK_CODE, cause.suspect.reason)
        if cause.new_flags:
            reason = f"{reason} It added {format_names(cause.new_flags)}."
            return Suggestion(SuggestedAction.TURN_OFF_FLAGS, reason, flags=cause.new_flags)
        if not is_named:
            return Suggestion(SuggestedAction.INVESTIGATE, NO_CHANGE_REASON)
    if deployment.rolled_back_to_id and not deployment.rolled_back_by and _has_ineffective_rollback(failure):
        reason = f"Rolling back {deployment.version} did not help."
        live = environment.live
        is_still_live = live and deployment.configuration and live.configuration == deployment.configuration
        if cause.changes_configuration and is_still_live:
            return Suggestion(SuggestedAction.RESTORE_CONFIGURATION, f"{reason} Its configuration is still live.")
        return Suggestion(SuggestedAction.INVESTIGATE, reason)
    return Suggestion(SuggestedAction.ROLL_BACK_CODE, cause.suspect.reason)


def _is_untested_code(rollout: Rollout, successor: Rollout) -> bool:
    """Return whether the rollout brought new code, which its successor took over before it could be verified."""
    deployment, served_at = rollout.suspect.deployment, rollout.suspect.deployment.served_at
    is_brief = served_at is not None and timedelta() <= successor.suspect.go_live.at - served_at < MAX_WINDOW
    is_new_code = rollout.change is not None and rollout.changes_code
    return is_new_code and is_brief and not deployment.has_passed_verification and not deployment.good


def _describe_no_change(environment: Environment, failure: PresentFailure) -> str:
    live, live_since = environment.live, environment.live_since
    if failure.is_first:
        return NO_CHANGE_REASON
    if live and live_since and live_since > failure.started_at:
        return f"The failure began before {live.version} went live."
    return "The live release had been working, and is unchanged."


def _has_ineffective_rollback(failure: PresentFailure) -> bool:
    if failure.incident is None:  # every run has one
        return False
    reports = Event.objects.for_incident(failure.incident.pk).filter(kind=events.DID_NOT_HELP.name)
    if not failure.is_first:
        reports = reports.alias(time=corrected_time()).filter(time__gte=failure.started_at)
    return reports.exists()
