"""The facts that speak against rolling back the code. They hold an automatic start, and recommend nothing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum

from apps.databases.baselines import POST_DEPLOY_WINDOW
from apps.databases.evidence import list_databases
from apps.deployments.models import Deployment, Environment, LivePeriod, VerificationState, list_crashing_processes
from apps.health.edge_outages import find_edge_outage
from apps.health.models import IS_SMOKE_TEST_FAILURE, ProbeRound, ReleaseObservation
from apps.health.round_queries import has_failed_since, was_reached_since
from apps.health.samples import MAX_WINDOW
from apps.incidents.causes import MAX_DETECTION_DELAY, MAX_SUSPECT_AGE, PresentFailure, Suspect, rank_suspects
from apps.releases.dependencies import DependencyFailure
from apps.releases.tracking import DeploymentChange, compare_deployments
from apps.rollbacks import events
from apps.rollbacks.planning.changes import MAX_CHANGES_PER_SOURCE, ChangeHistory, list_new_flags
from apps.rollbacks.planning.schema_changes import format_names
from apps.rollbacks.planning.schema_compatibility import assess_live_release
from apps.rollbacks.planning.schema_obstacles import find_schema_obstacle, get_selected_release_id
from apps.rollbacks.planning.undo import find_worse_run
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event

RECOVERY_PERIOD = timedelta(minutes=10)  # errors and metrics outlast a dependency's outage


class Concern(StrEnum):
    """Plans store the values as `suggested_action`, and the API returns them."""

    CONFIGURATION = "restore_configuration"
    DEPENDENCY = "fix_dependency"
    TLS_OR_DNS = "fix_tls_or_dns"
    SCHEMA = "repair_schema"
    FLAGS = "turn_off_flags"
    WORSE_RUN = "undo_rollback"
    UNDONE_RUN = "deploy_fix"
    EARLIER_REMEDY = "confirm_recovery"
    UNEXPLAINED = "investigate"


# These speak against older code. The others only leave open whether it would help.
DECISIVE_CONCERNS = (Concern.CONFIGURATION, Concern.SCHEMA, Concern.FLAGS, Concern.WORSE_RUN, Concern.UNDONE_RUN)


@dataclass(frozen=True)
class Caution:
    concern: Concern
    text: str
    flags: Sequence[str] = ()  # that the release added

    def rules_out(self, target: Deployment, replaced: Deployment | None) -> bool:
        """Return whether the portal must not propose this rollback by itself. A person still can."""
        return self.concern in DECISIVE_CONCERNS and self.applies_to(target, replaced)

    def applies_to(self, target: Deployment, replaced: Deployment | None) -> bool:
        """Return whether a person must decide on a rollback from `replaced` to `target`."""
        if target == replaced:  # the playbook keeps the release, and may well repair the data or turn off flags
            return self.concern in (Concern.DEPENDENCY, Concern.TLS_OR_DNS)
        if target.has_same_release(replaced):
            return self.concern is not Concern.CONFIGURATION
        if self.concern is Concern.SCHEMA:  # a newer release may be the one that the schema belongs to
            return replaced is None or target.deployed_at <= replaced.deployed_at
        return True


@dataclass(frozen=True)
class Rollout:
    """A suspected deployment, and how it differs from the one that it replaced, if that is known."""

    suspect: Suspect
    change: DeploymentChange | None

    @property
    def changes_code(self) -> bool:
        return self.change is None or self.change.is_build_changed

    @property
    def changes_configuration(self) -> bool:
        return bool(self.change and self.change.is_configuration_changed)


def list_rollouts(environment: Environment, failure: PresentFailure) -> list[Rollout]:
    """Return the first suspect, and the next few that preceded the failure."""
    suspects = rank_suspects(environment, failure)
    until = failure.started_at + MAX_DETECTION_DELAY
    earlier = suspects[:1] + [suspect for suspect in suspects[1:] if suspect.go_live.at <= until]
    return [Rollout(suspect, _compare_with_predecessor(suspect)) for suspect in earlier[:MAX_CHANGES_PER_SOURCE]]


def find_caution(
    history: ChangeHistory,
    failure: PresentFailure,
    rollouts: Sequence[Rollout],
    outages: Sequence[DependencyFailure],
    now: datetime,
) -> Caution | None:
    environment = history.environment
    return (
        _check_dependencies(environment, outages, now)
        or _check_worse_run(environment, rollouts)
        or check_edge_outage(find_edge_cause(environment, failure, now))
        or _check_failed_rollback(environment)
        or _check_schema(history, failure)
        or check_rollouts(environment, failure, rollouts)
    )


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


def _check_worse_run(environment: Environment, rollouts: Sequence[Rollout]) -> Caution | None:
    live = environment.live
    if live is None:
        return None
    deployments = [live, *(rollout.suspect.deployment for rollout in rollouts)]
    follows_rollback = live.went_live_at != live.served_at or any(row.rolled_back_by for row in deployments)
    run = find_worse_run(environment) if follows_rollback else None
    if run is None:
        return None
    concern = Concern.WORSE_RUN if run.is_still_worse else Concern.UNDONE_RUN
    return Caution(concern, f"Switching to {run.target.version} made things worse in {run.reference}.")


def _check_dependencies(
    environment: Environment, failures: Sequence[DependencyFailure], now: datetime
) -> Caution | None:
    if ongoing := [failure.description for failure in failures if failure.ended_at is None]:
        return Caution(Concern.DEPENDENCY, " ".join(dict.fromkeys(ongoing)))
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
    if earlier.exists() and has_failed_since(environment, ended_at):
        return None
    return Caution(Concern.DEPENDENCY, description)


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


def check_edge_outage(outage: ProbeRound | None) -> Caution | None:
    if outage is None:
        return None
    has_ended = was_reached_since(outage.environment, outage.at)
    return Caution(Concern.TLS_OR_DNS, "A TLS or DNS failure ended recently." if has_ended else outage.detail)


def _check_failed_rollback(environment: Environment) -> Caution | None:
    """A rollback's target did not fit the database and has failed, and no fix has been deployed."""
    obstacle = find_schema_obstacle(environment)
    selected_id = get_selected_release_id(environment)
    if obstacle is None or selected_id not in (obstacle.run.target_id, obstacle.run.previous_id):
        return None
    # A migration tool that rejects the history always fails. Any other change may be one that the target never uses.
    if any(assessed.is_about_history for assessed in obstacle.verdict.breaking_changes):
        return Caution(Concern.SCHEMA, obstacle.description)
    if not obstacle.verdict.is_satisfied:
        return Caution(Concern.UNEXPLAINED, obstacle.description)
    return Caution(Concern.EARLIER_REMEDY, obstacle.description) if selected_id == obstacle.run.target_id else None


def _check_schema(history: ChangeHistory, failure: PresentFailure) -> Caution | None:
    """A migration may break the live release, and cannot be that release's own."""
    environment, live = history.environment, history.environment.live
    migrations = history.list_schema_changes(failure.started_at, failure.started_at + MAX_DETECTION_DELAY)
    breaking = [migration for migration in migrations if migration.may_break]
    if live is None or environment.live_since is None or not breaking:
        return None
    was_restored_since = breaking[-1].observed_at < environment.live_since
    if was_restored_since and failure.started_at < environment.live_since:  # the failure began on another release
        return None
    databases = list_databases(environment.pk)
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
    return Caution(Concern.SCHEMA, f"{format_names(names)} changed after {live.version} first went live.")


def check_rollouts(environment: Environment, failure: PresentFailure, rollouts: Sequence[Rollout]) -> Caution | None:
    """Return what the deployments alone show, whatever the dependencies and the schema do."""
    if not rollouts:
        return Caution(Concern.UNEXPLAINED, "No new release is known just before the failure.")
    rollout = rollouts[0]
    deployment, is_named = rollout.suspect.deployment, rollout.suspect.is_named
    if not is_named and failure.started_at - rollout.suspect.go_live.at > MAX_SUSPECT_AGE:
        text = f"No deployment is known in the {MAX_SUSPECT_AGE.days} days before the failure."
        return Caution(Concern.UNEXPLAINED, text)
    previous = rollout.change.previous if rollout.change else None
    is_attempted_fix = previous is not None and previous.has_failed_verification and not deployment.has_proven_build
    if not rollout.changes_code and not is_attempted_fix:
        if rollout.changes_configuration:
            return Caution(Concern.CONFIGURATION, f"{deployment.version} changed the configuration, and not the code.")
        if flags := list_new_flags(deployment, previous):
            if any(_is_untested_code(row, rollout) for row in rollouts[1:]):
                return None
            return Caution(Concern.FLAGS, f"{deployment.version} added {format_names(flags)}, and no code.", flags)
        if not is_named:
            return Caution(Concern.UNEXPLAINED, f"{deployment.version} was deployed again without a known change.")
    if deployment.rolled_back_to_id and not deployment.rolled_back_by and _has_ineffective_rollback(failure):
        text, live = f"Rolling back {deployment.version} did not help.", environment.live
        is_still_live = live and deployment.configuration and live.configuration == deployment.configuration
        if rollout.changes_configuration and is_still_live:
            return Caution(Concern.CONFIGURATION, f"{text} Its configuration is still live.")
        return Caution(Concern.UNEXPLAINED, text)
    return None


def _is_untested_code(rollout: Rollout, successor: Rollout) -> bool:
    """Return whether the rollout brought new code, which its successor took over before it could be verified."""
    deployment, served_at = rollout.suspect.deployment, rollout.suspect.deployment.served_at
    is_brief = served_at is not None and timedelta() <= successor.suspect.go_live.at - served_at < MAX_WINDOW
    is_new_code = rollout.change is not None and rollout.changes_code
    return is_new_code and is_brief and not deployment.has_passed_verification and not deployment.good


def _has_ineffective_rollback(failure: PresentFailure) -> bool:
    if failure.incident is None:  # every run has one
        return False
    reports = Event.objects.for_incident(failure.incident.pk).filter(kind=events.DID_NOT_HELP.name)
    if not failure.is_first:
        reports = reports.alias(time=corrected_time()).filter(time__gte=failure.started_at)
    return reports.exists()
