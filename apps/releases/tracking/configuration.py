"""Tells a change of configuration from a change of build, and names the variables that differ."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from django.db.models import Q

from apps.deployments.models import Deployment, Environment, LivePeriod
from apps.releases.identity.linking import link_deployment
from apps.releases.identity.release_identity import has_same_build
from apps.releases.tracking import variable_snapshots
from apps.releases.tracking.live_history import find_previous_period


@dataclass(frozen=True)
class DeploymentChange:
    """How a deployment differs from `previous`.

    `is_configuration_changed` covers only what the host or the pipeline reports, and is None if neither does.
    """

    previous: Deployment
    is_build_changed: bool
    is_configuration_changed: bool | None
    variables: tuple[str, ...]  # the names of those that differ, as far as they are known

    @property
    def is_configuration_only(self) -> bool:
        return bool(self.is_configuration_changed) and not self.is_build_changed


def compare_deployments(previous: Deployment, deployment: Deployment) -> DeploymentChange:
    """Return what changes if `deployment` replaces `previous`, which may be newer. At most one query."""
    differences = variable_snapshots.diff_snapshots(previous, deployment)
    has_different_id = variable_snapshots.has_other_configuration(previous, deployment)
    if differences is not None:
        names = [difference.name for difference in differences]
    else:
        names = [] if has_different_id is False else list_reported_variables(previous, deployment)
    is_known = differences is not None or has_different_id is not None or bool(names)
    return DeploymentChange(
        previous,
        is_build_changed=not has_same_build(previous, deployment),
        is_configuration_changed=bool(names or has_different_id) if is_known else None,
        variables=tuple(names),
    )


def record_configuration_change(deployment: Deployment) -> None:
    """Store how the deployment's configuration differs from the one that it first replaced. Idempotent."""
    if deployment.is_configuration_change:
        return
    replaced = find_replaced_period(deployment)
    if replaced is None:
        return
    previous = replaced.deployment
    variable_snapshots.store_env_changes(previous, deployment)
    if not has_same_build(previous, deployment):
        return

    had_proven_build = deployment.has_proven_build
    has_different_id = variable_snapshots.has_other_configuration(previous, deployment)
    if deployment.env_changes or has_different_id:
        deployment.is_configuration_change = True
        deployment.has_proven_build = previous.has_proven_build or _has_run_well(replaced)
        _adopt_registered_version(deployment)
    elif has_different_id is False:  # a restart
        deployment.is_configuration_change = previous.is_configuration_change
        deployment.has_proven_build = previous.has_proven_build
    elif deployment.confirmed and deployment.variables is None:
        # Some providers report variables only on request, which the rollback target check makes.
        Environment.objects.filter(pk=deployment.environment_id).update(next_targets_poll_at=None)
    if deployment.served_at and deployment.good is False:
        # Its mark blocks the build, and variables that are reported afterwards must not lift that.
        deployment.has_proven_build = had_proven_build
    deployment.save(update_fields=["is_configuration_change", "has_proven_build"])


def differ_only_in_configuration(deployments: Sequence[Deployment]) -> bool:
    """Return True for one deployment, or for several that are one build with different configurations."""
    first, *others = deployments
    originals = [deployment.configuration for deployment in deployments if not deployment.is_configuration_change]
    return all(first.has_same_release(other) for other in others) and len(set(originals)) == len(originals)


def select_current(deployments: Sequence[Deployment]) -> Deployment:
    """Return the newest of these deployments, unless another configuration of its build has gone live since."""
    newest = max(deployments, key=lambda deployment: (deployment.deployed_at, deployment.pk))
    same_build = [newest, *(deployment for deployment in deployments if deployment.has_same_release(newest))]
    return max(same_build, key=lambda deployment: deployment.went_live_at or deployment.deployed_at)


def find_replaced_period(deployment: Deployment) -> LivePeriod | None:
    """Return the period that ended when the deployment first went live, or None if there is none."""
    first_period = deployment.live_periods.order_by("started_at").first()
    return find_previous_period(first_period) if first_period else None


def list_reported_variables(first: Deployment, second: Deployment) -> list[str]:
    """Return the variables that were reported as changed after the older deployment, up to the newer one."""
    older_at, newer_at = sorted((first.deployed_at, second.deployed_at))
    between = Deployment.objects.filter(
        environment=first.environment_id, deployed_at__gt=older_at, deployed_at__lte=newer_at
    )
    # A deployment that was rolled back before the newer one no longer contributes to its configuration.
    between = between.exclude(Q(rolled_back_at__lt=newer_at) & ~Q(rolled_back_by="")).only("env_changes")
    return sorted({name for deployment in between for name in deployment.changed_variables})


def _has_run_well(period: LivePeriod) -> bool:
    """Return True if nothing speaks against the period's deployment, and it passed or served for a whole window."""
    deployment = period.deployment
    if deployment.has_failed_verification or deployment.adverse_evidence_at or deployment.good is False:
        return False
    if deployment.has_passed_verification or deployment.good:
        return True
    window = timedelta(minutes=period.verification_minutes or period.environment.verification_minutes)
    has_served_window = period.ended_at is not None and period.ended_at - period.started_at >= window
    return has_served_window and not period.observations.filter(found_regression=True).exists()


def _adopt_registered_version(deployment: Deployment) -> None:
    """Give an unregistered deployment the version under which the pipeline registered its build."""
    if not deployment.discovered or deployment.release_id is None:
        return
    rows = Deployment.objects.filter(environment=deployment.environment_id, release=deployment.release_id)
    registered = rows.filter(discovered=False).order_by("deployed_at").last()
    if registered is None or registered.version == deployment.version:
        return
    deployment.add_alias(deployment.version)
    # `sync_variables` holds no lock, so the pipeline may have registered it since it was loaded.
    rows.filter(pk=deployment.pk, discovered=True).update(version=registered.version, aliases=deployment.aliases)
    deployment.refresh_from_db(fields=["version", "aliases"])
    link_deployment(deployment)
