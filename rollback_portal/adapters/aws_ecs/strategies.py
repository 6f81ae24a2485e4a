"""Blue/green, linear and canary deployments: their duration, traffic and reversal.

Source: `DeploymentConfiguration` and `ServiceDeployment` in botocore's ECS model.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

from rollback_portal.adapters.aws_ecs import client
from rollback_portal.adapters.aws_ecs.client import Json, get_resource_name
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory
from rollback_portal.sdk.outcomes import dig

DEFAULT_STEP_PERCENT = 10
DEFAULT_STEP_MINUTES = 6
DEFAULT_CANARY_MINUTES = 10
DEFAULT_HOOK_TIMEOUT_MINUTES = 24 * 60
STAGES_OF_EACH_STEP = ("PRE_PRODUCTION_TRAFFIC_SHIFT", "PRODUCTION_TRAFFIC_SHIFT")
STAGES_BEFORE_SHIFT = ("PRE_SCALE_UP", "SCALE_UP", "POST_SCALE_UP", "TEST_TRAFFIC_SHIFT", "POST_TEST_TRAFFIC_SHIFT")
STAGES_AFTER_SHIFT = ("POST_PRODUCTION_TRAFFIC_SHIFT", "BAKE_TIME", "CLEAN_UP")
ADVANCING_STATUSES = ("PENDING", "IN_PROGRESS")
REVERTING_STATUSES = ("ROLLBACK_REQUESTED", "ROLLBACK_IN_PROGRESS")
REVERT_FAILED = "ROLLBACK_FAILED"


@dataclass(frozen=True)
class Strategy:
    """How a service deploys. With `shifts_traffic`, tasks can run without receiving traffic."""

    name: str
    shifts_traffic: bool
    shift_seconds: float
    bake_seconds: float
    hook_seconds: float
    has_pause_hook: bool
    has_unbounded_hook: bool

    @classmethod
    def from_service(cls, service: Json) -> Strategy:
        configuration = service.get("deploymentConfiguration", {})
        name = configuration.get("strategy", "ROLLING")
        hooks = configuration.get("lifecycleHooks", [])
        return cls(
            name=name,
            shifts_traffic=name != "ROLLING" and not _is_headless(service),
            shift_seconds=60 * _get_shift_minutes(name, configuration),
            bake_seconds=60 * configuration.get("bakeTimeInMinutes", 0),
            hook_seconds=60 * _sum_hook_minutes(hooks, _count_steps(name, configuration)),
            has_pause_hook=any(hook.get("targetType") == "PAUSE" for hook in hooks),
            has_unbounded_hook=any(not _get_hook_timeout_minutes(hook) for hook in hooks),
        )

    @property
    def is_rolling(self) -> bool:
        return self.name == "ROLLING"

    @property
    def rollout_seconds(self) -> float:
        """The configured waiting time, which excludes task start-up and unbounded hooks."""
        return self.shift_seconds + self.bake_seconds + self.hook_seconds


@dataclass(frozen=True)
class TrafficShift:
    """An unfinished service deployment. The IDs and the keys of `weights` identify service revisions.

    `source_id` is the revision that a revert restores, or "" if that is ambiguous.
    """

    arn: str
    status: str
    stage: str
    target_id: str
    source_id: str
    weights: dict[str, float]

    @property
    def is_reverting(self) -> bool:
        return self.status in REVERTING_STATUSES

    @property
    def is_revertible(self) -> bool:
        """Whether stopping the deployment returns to tasks that are still running."""
        return self.status in ADVANCING_STATUSES and self.stage != "CLEAN_UP"

    @property
    def traffic(self) -> dict[str, float]:
        """The percentage of production traffic by revision, or an empty dict if it is unknown."""
        if self.status not in ADVANCING_STATUSES:
            return {}
        if not self.weights and self.stage in STAGES_AFTER_SHIFT:
            return {self.target_id: 100}
        if not self.weights and self.stage in STAGES_BEFORE_SHIFT:
            return {self.source_id: 100} if self.source_id else {}
        covers_all_traffic = round(sum(self.weights.values())) == 100
        # Weights are only what ECS requested, so trust "all to the target" only once the shift stage is over.
        is_unconfirmed = list(self.weights) == [self.target_id] and self.stage not in STAGES_AFTER_SHIFT
        return self.weights if covers_all_traffic and not is_unconfirmed else {}


def fetch_traffic_shift(access: ConnectionConfig, latest: Json) -> TrafficShift | None:
    """Describe the latest service deployment. Returns None if it has finished, or if IAM denies the request."""
    if latest["status"] not in (*ADVANCING_STATUSES, *REVERTING_STATUSES, REVERT_FAILED):
        return None
    try:
        deployment = client.describe_deployment(access, latest["serviceDeploymentArn"])
    except AccessDeniedError as error:
        if error.category is not ErrorCategory.PERMISSION:
            raise
        return None  # the traffic is then reported as unknown
    return _parse_traffic_shift(deployment) if deployment else None


def _parse_traffic_shift(deployment: Json) -> TrafficShift:
    """Parse an ECS service deployment, which moves traffic from one or more source revisions to a target."""
    target = deployment["targetServiceRevision"]
    sources = deployment.get("sourceServiceRevisions", [])
    # The revision that a revert would restore: the one that ECS names, or else the only source.
    sole_source_arn = sources[0]["arn"] if len(sources) == 1 else ""
    revert_arn = dig(deployment, "rollback", "serviceRevisionArn") or sole_source_arn
    weights = {}
    for revision in (target, *sources):
        if weight := revision.get("requestedProductionTrafficWeight"):
            weights[get_resource_name(revision["arn"])] = weight
    return TrafficShift(
        arn=deployment["serviceDeploymentArn"],
        status=deployment["status"],
        stage=deployment.get("lifecycleStage", ""),
        target_id=get_resource_name(target["arn"]),
        source_id=get_resource_name(revert_arn),
        weights=weights,
    )


def _get_shift_minutes(strategy: str, configuration: Json) -> float:
    """Return the total time that ECS waits between the steps in which it moves traffic to a new revision."""
    if strategy == "CANARY":
        canary = configuration.get("canaryConfiguration", {})
        return float(canary.get("canaryBakeTimeInMinutes", DEFAULT_CANARY_MINUTES))
    if strategy == "LINEAR":
        linear = configuration.get("linearConfiguration", {})
        wait_count = _count_steps(strategy, configuration) - 1  # no wait follows the last step
        return float(wait_count * linear.get("stepBakeTimeInMinutes", DEFAULT_STEP_MINUTES))
    return 0


def _count_steps(strategy: str, configuration: Json) -> int:
    if strategy == "LINEAR":
        step_percent: float = dig(configuration, "linearConfiguration", "stepPercent") or DEFAULT_STEP_PERCENT
        return math.ceil(100 / step_percent)
    return 2 if strategy == "CANARY" else 1


def _sum_hook_minutes(hooks: list[Json], step_count: int) -> int:
    """Return the total timeout of the lifecycle hooks in a deployment that moves traffic in `step_count` steps."""
    minutes = 0
    for hook in hooks:
        for stage in hook.get("lifecycleStages", []):
            repeats_for_each_step = stage in STAGES_OF_EACH_STEP
            run_count = step_count if repeats_for_each_step else 1
            minutes += run_count * _get_hook_timeout_minutes(hook)
    return minutes


def _get_hook_timeout_minutes(hook: Json) -> int:
    """Return 0 for an unbounded hook. Waiting for ECS's default timeout would hide a stuck rollback for a day."""
    minutes: int = dig(hook, "timeoutConfiguration", "timeoutInMinutes") or 0
    return minutes if minutes < DEFAULT_HOOK_TIMEOUT_MINUTES else 0


def _is_headless(service: Json) -> bool:
    """Return True if ECS routes no traffic to the service, as with a queue worker. Every running task then serves."""
    deployments = service["deployments"]
    uses_service_connect = any(dig(deployment, "serviceConnectConfiguration", "services") for deployment in deployments)
    uses_vpc_lattice = any(deployment.get("vpcLatticeConfigurations") for deployment in deployments)
    return not (service.get("loadBalancers") or uses_service_connect or uses_vpc_lattice)
