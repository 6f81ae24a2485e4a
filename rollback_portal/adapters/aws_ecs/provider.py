"""Amazon ECS: rolls a service back to an earlier task definition."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from urllib.parse import quote

from rollback_portal.adapters.aws_ecs import client, releases, task_definitions
from rollback_portal.adapters.aws_ecs.client import ECS, Json, get_resource_name
from rollback_portal.adapters.aws_ecs.releases import ServiceDetails
from rollback_portal.adapters.aws_ecs.strategies import TrafficShift
from rollback_portal.adapters.aws_ecs.targets import choose_target
from rollback_portal.sdk.account_identity.account import Account, normalise_url
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import (
    ActionCall,
    CommandLine,
    ConnectionConfig,
    Field,
    Finding,
    Outcome,
    OutcomeKind,
    ProviderError,
    RateLimit,
    ResolvedParameters,
)
from rollback_portal.sdk.durations import format_duration
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared import aws
from rollback_portal.sdk.shared.action_handler import read_prerequisite
from rollback_portal.sdk.shared.ecr import EcrImageChecks
from rollback_portal.sdk.shared.hosting import (
    ChangeFailedError,
    ChangeSender,
    Goal,
    HostingProvider,
    HostState,
    declare_host_actions,
)
from rollback_portal.sdk.shared.hosting.actions import format_run_instruction

MAX_CLUSTERS = 50
ServiceState = HostState[ServiceDetails]
COMMANDS = (
    CommandLine(
        "aws ecs update-service [--cluster {cluster}] --service {service} --task-definition {deployment} "
        "[--region {region}]",
        "Roll back the ECS service[ {service}]",
        switches="--force-new-deployment --no-cli-pager",
    ),
)
# Every spelling of a region's endpoint: FIPS, dual-stack and VPC endpoints too.
AWS_ENDPOINT_RE = re.compile(r"https?://[^/]+\.(amazonaws\.(com|com\.cn|eu)|api\.aws|amazonwebservices\.com\.cn)(/.*)?")


def validate_name(name: str) -> None:
    """Raise ValueError unless the text is a valid name of a cluster, service or container."""
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,255}", name):
        raise ValueError("Enter the name, not the ARN. It has only letters, digits, “_” and “-”.")


class AwsEcsProvider(EcrImageChecks, HostingProvider[ServiceDetails]):
    """One ECS service that uses the ECS deployment controller."""

    slug = "aws_ecs"
    name = ECS.name
    api = ECS
    settings = (
        *aws.AWS_SETTINGS,
        Field("cluster", "Cluster", placeholder="production", validator=validate_name),
        Field("service", "Service", placeholder="shop", validator=validate_name),
        Field(
            "container",
            "Container",
            required=False,
            help="The container whose image identifies a release. Defaults to the load balancer's container, or else "
            "the first essential one.",
            validator=validate_name,
        ),
    )
    credentials = aws.AWS_CREDENTIALS
    actions = declare_host_actions(usual_seconds=180, timeout_seconds=1800, commands=COMMANDS)
    discovery_settings = aws.AWS_DISCOVERY_SETTINGS
    account_settings = ("region", "cluster", "service")
    address_example = "https://ecs.us-east-1.amazonaws.com"
    address_required = False
    uses_external_id = True
    min_poll_seconds = 30.0
    rate_limit = RateLimit(requests=1200, seconds=60, requests_per_poll=client.MAX_HISTORY + 5)
    support = "https://console.aws.amazon.com/support/home"
    restores = "The task definition comes back with the release: its images, variables, roles, CPU and memory."
    lasting_effects = (
        "The task count, network settings, load balancers, the values of referenced secrets and all data stay as they "
        "are.",
    )

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the identities used to detect that two connections refer to the same ECS service.

        A connection with an explicit AWS endpoint URL must also match one that leaves the URL at its default.
        """
        accounts = super().accounts(access)
        if AWS_ENDPOINT_RE.fullmatch(normalise_url(access.base_url)):
            default_endpoint_accounts = super().accounts(replace(access, base_url=""))
            return accounts + default_endpoint_accounts
        return accounts

    def list_ambient_credentials(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the assumed role, if any."""
        return aws.list_ambient_credentials(access)

    def list_projects(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List the services of the region's clusters."""
        clusters = islice(client.list_names(access, "ListClusters", "clusterArns", "The clusters"), MAX_CLUSTERS)
        services = (
            DiscoveredResource(service, {"cluster": cluster, "service": service}, qualifier=cluster)
            for cluster in clusters
            for service in client.list_names(access, "ListServices", "serviceArns", "The services", cluster=cluster)
        )
        return list(islice(services, MAX_DISCOVERED_RESOURCES))

    def read_state(self, access: ConnectionConfig) -> ServiceState:
        """Read the service, its deployment history and the task definitions in it."""
        return releases.read_state(access)

    def switch(self, access: ConnectionConfig, state: ServiceState, goal: Goal, changes: ChangeSender) -> None:
        """Revert the deployment in progress if that restores the release. Otherwise deploy its task definition."""
        is_already_requested = state.desired == goal.reference
        if is_already_requested and goal.reference not in state.failures:
            return
        target = choose_target(access, state.resource, goal)
        if target.refusal:
            raise ChangeFailedError(rejected_outcome(f"{target.refusal} Nothing was changed."))
        revert_rejection = ""
        if unfinished_deployment := state.resource.get_revertible_shift(goal.reference):
            revert_rejection = _try_revert(unfinished_deployment, goal, changes)
            was_reverted = not revert_rejection
            if was_reverted:
                return

        arn = target.definition["taskDefinitionArn"]
        if target.copy_reason:  # the task definition is inactive, or its image tag has moved
            copy = task_definitions.build_copy(
                target.definition, state.resource.container_name, goal.release.image_digest
            )
            arn = _register_copy(access, copy, goal, changes)

        body: Json = {**client.get_service_key(access), "taskDefinition": arn}
        if arn == state.resource.service["taskDefinition"]:
            # This retries a failed deployment. ECS would otherwise ignore an update that changes nothing.
            body["forceNewDeployment"] = True
        changes.send(
            "POST",
            "/",
            operation=f"deploy {goal.label}",
            done=f"{self.name} started to deploy {goal.label} ({get_resource_name(arn)}). {revert_rejection}".strip(),
            confirms=lambda response: dig(response, "service", "taskDefinition") == arn,
            **ECS.build_call("UpdateService", body),
        )

    def review(self, access: ConnectionConfig, state: ServiceState, goal: Goal) -> ResolvedParameters:
        """Check a planned deployment of `goal`, and return the reason to refuse it or the warnings for its plan."""
        target = choose_target(access, state.resource, goal)
        if target.refusal:
            return ResolvedParameters(refusals=(target.refusal,))
        warnings = []
        can_revert_deployment = state.resource.get_revertible_shift(goal.reference) is not None
        if can_revert_deployment:
            warnings.append(
                f"The tasks of {goal.label} are still running, so this step reverts the deployment in progress, "
                "including its network and load balancer changes. If that has finished by then, or the credentials "
                "lack ecs:StopServiceDeployment, the step starts a new deployment."
            )
        warnings += [target.warning, *_list_service_warnings(state.resource)]
        if target.copy_reason:  # the task definition is inactive, or its image tag has moved
            warnings.append(
                f"{target.copy_reason} A new deployment uses a copy of the task definition, which becomes its family's "
                "latest revision. That needs ecs:RegisterTaskDefinition."
            )

        current_release = state.live or state.desired  # what is running, or else what the service is set to run
        definitions_newest_first = state.resource.list_definitions(current_release)
        if definitions_newest_first:
            last_deployed = definitions_newest_first[0]
            changed_names = task_definitions.list_changed_variables(last_deployed, target.definition)
            if changed_names:
                name_list = sanitise_text(", ".join(changed_names))
                warnings.append(f"These variables change with the task definition: {name_list}.")
        notes = [("warning", warning) for warning in warnings if warning]
        return ResolvedParameters(notes=notes, rollout_seconds=state.resource.strategy.rollout_seconds)

    def list_next_actions(self, access: ConnectionConfig, state: ServiceState, goal: Goal) -> Sequence[Consequence]:
        """Return how a later deployment, secret change or scale-up would affect the restored release.

        A secret change needs a forced deployment, which resolves the image tag again. Scaling up does not.
        """
        advice = "Load it with --force-new-deployment. The latest task definition may have the bad image."
        secret_change = Consequence(NextAction.SECRET_CHANGE, Effect.KEEPS, advice)
        scale_up = Consequence(NextAction.SCALE_UP, Effect.KEEPS)
        is_revert = state.resource.get_revertible_shift(goal.reference) is not None
        if not goal.release.image_digest:
            advice = "New tasks may pull the image tag again. Check that it has not moved."
            secret_change = Consequence(NextAction.SECRET_CHANGE, Effect.UNKNOWN, advice)
            scale_up = Consequence(NextAction.SCALE_UP, Effect.UNKNOWN, advice)
        elif is_revert and choose_target(access, state.resource, goal).has_moved_tag:
            # Unlike a new deployment, a revert does not replace the moved tag with the image's digest.
            advice = "Move the image tag back before you use --force-new-deployment."
            secret_change = Consequence(NextAction.SECRET_CHANGE, Effect.RESTORES_BAD_RELEASE, advice)
        return (
            Consequence(NextAction.GIT_DEPLOY, Effect.REPLACES),
            Consequence(NextAction.CLI_DEPLOY, Effect.REPLACES),
            secret_change,
            scale_up,
        )

    def check_access(self, access: ConnectionConfig, state: ServiceState) -> list[Finding]:
        """Report the AWS identity in use, and warn about service settings that affect a rollback.

        Write permissions are not tested, because ECS has no dry run.
        """
        warnings = list(_list_service_warnings(state.resource))
        container_name = str(access.settings.get("container") or "").strip()
        definitions = state.resource.list_definitions(state.desired)  # of the release that the service is set to run
        defined_names: set[str] = set()
        for definition in definitions:
            defined_names.update(container["name"] for container in definition["containerDefinitions"])
        if container_name and container_name not in defined_names:
            warnings.append(f"The task definition has no container named “{sanitise_text(container_name)}”.")
        try:
            client.list_stopped_tasks(access)
        except ProviderError as error:
            warnings.append(f"Crashed tasks cannot be counted without ecs:ListTasks and ecs:DescribeTasks. {error}")
        return [
            Finding("ok", f"Acting as {aws.get_caller_identity(access).arn}.", "identity"),
            *super().check_access(access, state),
            *(Finding("warning", warning, "service") for warning in warnings),
        ]

    def classify_error(self, access: ConnectionConfig, response: Response, operation: str) -> Outcome | None:
        """Classify by AWS error code, because throttling and denied access both arrive as 400."""
        return ECS.classify_error(access, response, operation)

    def list_manual_steps(self, access: ConnectionConfig, call: ActionCall, release: str) -> list[str]:
        region, cluster, service = (access.settings.get(name, "") for name in self.account_settings)
        definition, _, _ = release.partition("@")
        command = ("aws", "ecs", "update-service", "--region", region, "--cluster", cluster, "--service", service)
        return [
            f"If {definition} is inactive or its image tag has moved, create a revision from it with the image digest "
            f"of release {release}. Use that revision in the next command.",
            format_run_instruction(*command, "--task-definition", definition),
        ]

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the URL of the service's deployments in the AWS console."""
        cluster = quote(access.settings.get("cluster", ""), safe="")
        service = quote(access.settings.get("service", ""), safe="")
        region = quote(access.settings.get("region", ""), safe="")
        path = f"/ecs/v2/clusters/{cluster}/services/{service}/deployments"
        return f"https://console.aws.amazon.com{path}?region={region}"


def _try_revert(deployment: TrafficShift, goal: Goal, changes: ChangeSender) -> str:
    """Ask ECS to revert the deployment in progress. Return its reason for rejecting that, or "" if it accepted.

    A rejection is returned so that the caller can start a new deployment instead. Other failures are raised.
    """
    try:
        changes.send(
            "POST",
            "/",
            operation="revert the deployment in progress",
            done=f"{ECS.name} started to revert the deployment in progress to {goal.label}.",
            confirms=lambda response: dig(response, "serviceDeploymentArn") == deployment.arn,
            **ECS.build_call("StopServiceDeployment", {"serviceDeploymentArn": deployment.arn, "stopType": "ROLLBACK"}),
        )
    except ChangeFailedError as error:
        outcome = error.outcome
        if outcome.kind is not OutcomeKind.REJECTED or not outcome.cause:
            raise
        return f"It rejected the faster revert (ecs:StopServiceDeployment): “{outcome.cause.provider_message}”."
    return ""


def _register_copy(access: ConnectionConfig, copy: Json, goal: Goal, changes: ChangeSender) -> str:
    """Register a copy of a task definition and return its ARN. Reuse the copy from an earlier attempt, if any."""
    latest = read_prerequisite(lambda: client.describe_task_definition(access, copy["family"]))
    source_revision, _, _ = goal.reference.partition("@")  # the reference is family:revision[@digest]
    if latest:
        is_same_content = task_definitions.hash_content(latest) == task_definitions.hash_content(copy)
        if is_same_content and task_definitions.get_origin(latest) == source_revision:
            return str(latest["taskDefinitionArn"])
    response = changes.send(
        "POST",
        "/",
        operation=f"register a copy of the task definition of {goal.label}",
        done=f"A copy of the task definition of {goal.label} was registered.",
        confirms=lambda response: dig(response, "taskDefinition", "taskDefinitionArn"),
        **ECS.build_call("RegisterTaskDefinition", copy),
    )
    return str(response.json()["taskDefinition"]["taskDefinitionArn"])


def _list_service_warnings(details: ServiceDetails) -> Iterator[str]:
    service = details.service
    strategy = details.strategy
    configuration = service.get("deploymentConfiguration", {})
    for key, name in (("deploymentCircuitBreaker", "circuit breaker"), ("alarms", "deployment alarms")):
        if dig(configuration, key, "enable") and dig(configuration, key, "rollback"):
            yield f"The service's {name} can revert a rollback that does not become healthy. The step then fails."
    if strategy.shift_seconds:
        yield (
            f"The service uses the {strategy.name.lower()} strategy. In a new deployment, the replaced release keeps "
            f"some traffic for {format_duration(strategy.shift_seconds)}."
        )
    if strategy.bake_seconds:
        yield (
            f"A new deployment bakes for {format_duration(strategy.bake_seconds)} after the traffic has moved. The "
            "step waits for that, because ECS can still revert it."
        )
    if strategy.has_pause_hook:
        yield "A lifecycle hook pauses each deployment, including a rollback. Someone must continue it in ECS."
    elif configuration.get("lifecycleHooks"):
        yield "The service's lifecycle hooks also run for a rollback, and can delay or fail it."
    if strategy.has_unbounded_hook:
        yield (
            "A lifecycle hook can wait for a day or more, so the step may time out first. Shorten the hook's timeout, "
            "or set the step's timeout in the playbook."
        )
    if not service["desiredCount"]:
        yield "The service is scaled to zero tasks, so a rollback cannot be verified."
