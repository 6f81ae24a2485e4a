"""Simulates one ECS service, its ECR repository and STS.

Further control actions: `deregister` {version}, `delete_image` {version}, `move_tag` {version, to}, `redeploy`, which
forces a new deployment, `stop_task` {code, reason?} and `configure` {controller?, reverts?, history_seconds?,
is_headless?, denied_operations?, lists_newest_first?}.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ControlAction, State, World
from rollback_portal.simulators.shared import aws
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, RolloutStatus
from rollback_portal.simulators.shared.hosts import HostSimulator, deploy_fix, redeploy_serving_release
from rollback_portal.simulators.shared.organisations import DAY
from rollback_portal.simulators.shared.pagination import Page

from . import strategies

SLUG, CLUSTER, TASK_COUNT = "aws_ecs", "production", 2
ARN = f"arn:aws:ecs:{aws.REGION}:{aws.ACCOUNT_ID}"
CLUSTER_ARN, SERVICE_ARN = f"{ARN}:cluster/{CLUSTER}", f"{ARN}:service/{CLUSTER}/{APP_NAME}"
REPOSITORY = f"{aws.ACCOUNT_ID}.dkr.ecr.{aws.REGION}.amazonaws.com/{APP_NAME}"
FAILURE_REASON = "ECS deployment circuit breaker: tasks failed to start."
MUTATIONS = ("UpdateService", "RegisterTaskDefinition", "StopServiceDeployment")
routes = Routes()


def reject(code: str, message: str) -> HttpError:
    """Return a client error. ECS sends them all with the status 400."""
    return HttpError(aws.json_error(400, code, message))


class EcsApp(HostedApp):
    """The hosted app as ECS resources. Releases and registered copies share one sequence of revision numbers."""

    def get_definition_arn(self, rollout: Record) -> str:
        """Return the task definition that a rollout deploys."""
        revision = _get_revision(self.state, self.get_release(rollout["release"]))
        return str(rollout.get("definition") or f"{ARN}:task-definition/{APP_NAME}:{revision}")

    def list_definitions(self) -> list[Record]:
        """Return the task definitions that have not been deleted, oldest first."""
        definitions = [self._render_definition(release) for release in self.releases if release["available"]]
        definitions += [copy["definition"] for copy in self.state["copies"]]  # those registered through the API
        return sorted(definitions, key=lambda definition: definition["revision"])

    def find_definition(self, name: str) -> Record:
        """Return a definition by ARN or `family:revision`, or the family's latest active one."""
        _, _, resource_name = name.rpartition("/")
        is_family_name = name == APP_NAME
        for definition in reversed(self.list_definitions()):  # newest first
            matches_family = is_family_name and definition["status"] == "ACTIVE"
            if matches_family or resource_name == f"{APP_NAME}:{definition['revision']}":
                return definition
        raise reject("ClientException", "Unable to describe task definition.")

    def get_tags(self) -> dict[str, int]:
        """Return the release number that each image tag names now."""
        return {release["version"]: release["number"] for release in self.state["releases"]} | self.state["moved_tags"]

    def deploy(self, definition: Record) -> None:
        """Start a rollout of the image that the definition's tag or digest names now."""
        image = definition["containerDefinitions"][0]["image"]
        release_by_image = {f"{REPOSITORY}:{tag}": number for tag, number in self.get_tags().items()}
        release_by_image |= {f"{REPOSITORY}@{release['digest']}": release["number"] for release in self.releases}
        traffic_percentages: dict[int, float] = {release_by_image[image]: 100}
        rollout = self.start_rollout(traffic_percentages)
        rollout.update(definition=definition["taskDefinitionArn"], image=image)

    @property
    def primary(self) -> Record:
        """The rollout of the PRIMARY deployment. The circuit breaker may have restored an earlier one."""
        latest = self.rollouts[0]
        return self.serving_rollout if self.get_deployment_status(latest) == "ROLLBACK_SUCCESSFUL" else latest

    def get_deployment_status(self, rollout: Record) -> str:
        """Return a rollout's ServiceDeploymentStatus."""
        status = self.get_status(rollout)
        was_stopped = "stopped" in rollout
        if status is RolloutStatus.IN_PROGRESS:
            return "ROLLBACK_IN_PROGRESS" if was_stopped else "IN_PROGRESS"
        if status is RolloutStatus.SUCCEEDED:
            return "SUCCESSFUL"
        if rollout.get("fails_to_revert"):
            return "ROLLBACK_FAILED"
        circuit_breaker_rolls_back = self.state["reverts"]
        if status is RolloutStatus.FAILED and (was_stopped or circuit_breaker_rolls_back):
            return "ROLLBACK_SUCCESSFUL"
        return "STOPPED"

    def render_service(self) -> Record:
        """Return the service as ECS's DescribeServices reports it."""
        # The latest (primary) rollout and the one that serves traffic, deduplicated because they are often the same.
        rollouts = {rollout["number"]: rollout for rollout in (self.primary, self.serving_rollout)}
        return {
            "serviceArn": SERVICE_ARN,
            "serviceName": APP_NAME,
            "clusterArn": CLUSTER_ARN,
            "status": "ACTIVE",
            "desiredCount": TASK_COUNT,
            "runningCount": TASK_COUNT,
            "pendingCount": 0,
            "taskDefinition": self.get_definition_arn(self.primary),
            "deploymentController": {"type": self.state["controller"]},
            "deploymentConfiguration": {
                "deploymentCircuitBreaker": {"enable": True, "rollback": self.state["reverts"]},
                "strategy": self.state["strategy"],
                "bakeTimeInMinutes": 0 if self.state["strategy"] == "ROLLING" else strategies.BAKE_MINUTES,
            },
            "loadBalancers": [] if self.state["is_headless"] else [{"containerName": "web", "containerPort": 8080}],
            "deployments": [self._render_deployment(rollout) for rollout in rollouts.values()],
        }

    def render_service_deployment(self, rollout: Record) -> Record:
        """Return the ServiceDeploymentBrief shape."""
        deployment = {
            "serviceDeploymentArn": _build_arn("service-deployment", rollout),
            "targetServiceRevisionArn": _build_arn("service-revision", rollout),
            "createdAt": rollout["started"],
            "status": self.get_deployment_status(rollout),
        }
        if self.get_status(rollout) is RolloutStatus.FAILED and "stopped" not in rollout:
            deployment["statusReason"] = FAILURE_REASON
        return deployment

    def render_service_revision(self, rollout: Record) -> Record:
        """Return ECS's ServiceRevision object, with the image digest once tasks have started or it was stopped."""
        release = self.get_release(rollout["release"])
        image = {"containerName": "web", "image": rollout.get("image", f"{REPOSITORY}:{release['version']}")}
        if self._has_started_tasks(rollout) or "stopped" in rollout:
            image["imageDigest"] = release["digest"]
        return {
            "serviceRevisionArn": _build_arn("service-revision", rollout),
            "taskDefinition": self.get_definition_arn(rollout),
            "containerImages": [image],
            "createdAt": rollout["started"],
        }

    def _has_started_tasks(self, rollout: Record) -> bool:
        is_shifting = rollout is self.rollouts[0] and strategies.get_phase(self) is not None
        return is_shifting or self.get_status(rollout) is RolloutStatus.SUCCEEDED

    def _render_deployment(self, rollout: Record) -> Record:
        status = self.get_status(rollout)
        states = {RolloutStatus.IN_PROGRESS: "IN_PROGRESS", RolloutStatus.SUCCEEDED: "COMPLETED"}
        return {
            "id": f"ecs-svc/{rollout['number']:019}",
            "status": "PRIMARY" if rollout is self.primary else "ACTIVE",
            "taskDefinition": self.get_definition_arn(rollout),
            "desiredCount": TASK_COUNT,
            "runningCount": TASK_COUNT if self._has_started_tasks(rollout) else 0,
            "createdAt": rollout["started"],
            "rolloutState": states.get(status, "FAILED"),
        }

    def _render_definition(self, release: Record) -> Record:
        container = {
            "name": "web",
            "image": f"{REPOSITORY}:{release['version']}",
            "essential": True,
            "environment": [{"name": name, "value": value} for name, value in release["variables"].items()],
            "dockerLabels": {"org.opencontainers.image.revision": release["commit"]},
        }
        return {
            "taskDefinitionArn": f"{ARN}:task-definition/{APP_NAME}:{_get_revision(self.state, release)}",
            "family": APP_NAME,
            "revision": _get_revision(self.state, release),
            "status": "INACTIVE" if release.get("is_deregistered") else "ACTIVE",
            "containerDefinitions": [container],
            "cpu": "256",
            "memory": "512",
            "compatibilities": ["EC2", "FARGATE"],
            "registeredAt": release["created"],
        }


def _get_revision(state: State, release: Record) -> int:
    return int(release["number"] + sum(copy["after"] < release["number"] for copy in state["copies"]))


def _build_arn(resource_type: str, rollout: Record) -> str:
    return f"{ARN}:{resource_type}/{CLUSTER}/{APP_NAME}/{rollout['number']:019}"


def _get_operation(request: Request) -> str:
    return request.headers.get("x-amz-target", "").rpartition(".")[2]


def _describe_services(app: EcsApp, body: Record) -> Record:
    missing = [name for name in body["services"] if name not in (APP_NAME, SERVICE_ARN)]
    is_service_requested = len(missing) < len(body["services"])
    return {
        "services": [app.render_service()] if is_service_requested else [],
        "failures": [{"arn": f"{ARN}:service/{name}", "reason": "MISSING"} for name in missing],
    }


def _list_service_deployments(app: EcsApp, body: Record) -> Record:
    """List the oldest first by default, because ECS documents no order."""
    retention_cutoff = app.now - app.state["history_seconds"]
    cutoff = max(retention_cutoff, body.get("createdAt", {}).get("after", 0))
    rollouts = [rollout for rollout in app.state["rollouts"] if rollout["started"] > cutoff]
    if app.state["lists_newest_first"]:
        rollouts.reverse()
    page = Page(rollouts, int(body.get("nextToken", 0)), body.get("maxResults", 20))
    next_page = {"nextToken": str(page.next_offset)} if page.has_next else {}
    return {"serviceDeployments": [app.render_service_deployment(rollout) for rollout in page.items], **next_page}


def _describe_service_deployments(app: EcsApp, body: Record) -> Record:
    """Describe the requested deployments. The source of each is the last successful rollout before it."""
    deployments = []
    source_revisions: list[Record] = []  # ECS's format is a list; it is empty until a rollout has succeeded
    for rollout in app.state["rollouts"]:  # oldest first
        arn = _build_arn("service-deployment", rollout)
        if arn in body["serviceDeploymentArns"]:
            deployments.append(_render_deployment_details(app, rollout, source_revisions))
        if app.get_status(rollout) is RolloutStatus.SUCCEEDED:
            source_revisions = [{"arn": _build_arn("service-revision", rollout)}]
    return {"serviceDeployments": deployments, "failures": []}


def _render_deployment_details(app: EcsApp, rollout: Record, sources: list[Record]) -> Record:
    """Return ECS's ServiceDeployment object. `sources` are the revisions that the rollout replaces."""
    deployment = app.render_service_deployment(rollout)
    target = {"arn": deployment.pop("targetServiceRevisionArn")}
    phase = strategies.get_phase(app)  # the stage of the latest rollout, while it is shifting traffic
    latest_rollout = app.rollouts[0]
    if phase and rollout is latest_rollout:
        percent = 0 if "stopped" in rollout else phase.requested_percent  # stopping sends all traffic back
        deployment["lifecycleStage"] = phase.stage
        target["requestedProductionTrafficWeight"] = percent
        sources = [{**source, "requestedProductionTrafficWeight": 100 - percent} for source in sources]
    return {**deployment, "targetServiceRevision": target, "sourceServiceRevisions": sources}


def _stop_service_deployment(app: EcsApp, body: Record) -> Record:
    rollout = app.rollouts[0]
    arn = _build_arn("service-deployment", rollout)
    if body.get("stopType") != "ROLLBACK":
        raise reject("InvalidParameterException", "The stop type must be ROLLBACK.")
    if body["serviceDeploymentArn"] != arn or app.get_status(rollout) is not RolloutStatus.IN_PROGRESS:
        raise reject("ConflictException", "The service deployment has already ended.")
    if "stopped" not in rollout:
        rollout.update(stopped=app.now, ends=app.now + strategies.REVERT_SECONDS, result=RolloutStatus.FAILED)
        rollout["fails_to_revert"] = app.state.pop("fails_next_rollout", False)
    return {"serviceDeploymentArn": arn}


def _describe_service_revisions(app: EcsApp, body: Record) -> Record:
    arns = body["serviceRevisionArns"]
    rollouts = [rollout for rollout in app.rollouts if _build_arn("service-revision", rollout) in arns]
    return {"serviceRevisions": [app.render_service_revision(rollout) for rollout in rollouts], "failures": []}


def _register_task_definition(app: EcsApp, body: Record) -> Record:
    revision = len(app.releases) + len(app.state["copies"]) + 1
    arn = f"{ARN}:task-definition/{APP_NAME}:{revision}"
    definition = {**body, "taskDefinitionArn": arn, "revision": revision, "status": "ACTIVE", "registeredAt": app.now}
    app.state["copies"].append({"after": len(app.releases), "definition": definition})
    return {"taskDefinition": definition}


def _update_service(app: EcsApp, body: Record) -> Record:
    if body["service"] not in (APP_NAME, SERVICE_ARN):
        raise reject("ServiceNotFoundException", "Service not found.")
    if app.state["controller"] != "ECS":
        raise reject("InvalidParameterException", "Unable to update task definition with this deployment controller.")
    definition = app.find_definition(body.get("taskDefinition") or app.get_definition_arn(app.primary))
    if definition["status"] != "ACTIVE":
        raise reject("ClientException", "TaskDefinition is inactive")
    if body.get("forceNewDeployment") or definition["taskDefinitionArn"] != app.get_definition_arn(app.primary):
        app.deploy(definition)
    return {"service": app.render_service()}


def _describe_images(app: EcsApp, body: Record) -> Record:
    image_id = body["imageIds"][0]
    for release in app.releases:
        tags = [tag for tag, number in app.get_tags().items() if number == release["number"]]
        is_match = image_id.get("imageDigest") == release["digest"] or image_id.get("imageTag") in tags
        if is_match and not release.get("is_image_deleted"):
            return {"imageDetails": [{"repositoryName": APP_NAME, "imageDigest": release["digest"], "imageTags": tags}]}
    raise reject("ImageNotFoundException", "The image does not exist in the repository.")


OPERATIONS: dict[str, Callable[[EcsApp, Record], Record]] = {
    "ListClusters": lambda app, body: {"clusterArns": [CLUSTER_ARN]},
    "ListServices": lambda app, body: {"serviceArns": [SERVICE_ARN]},
    "DescribeServices": _describe_services,
    "ListServiceDeployments": _list_service_deployments,
    "DescribeServiceDeployments": _describe_service_deployments,
    "DescribeServiceRevisions": _describe_service_revisions,
    "DescribeTaskDefinition": lambda app, body: {"taskDefinition": app.find_definition(body["taskDefinition"])},
    "ListTasks": lambda app, body: {"taskArns": [task["taskArn"] for task in app.state["stopped_tasks"]]},
    "DescribeTasks": lambda app, body: {
        "tasks": [task for task in app.state["stopped_tasks"] if task["taskArn"] in body["tasks"]]
    },
    "RegisterTaskDefinition": _register_task_definition,
    "UpdateService": _update_service,
    "StopServiceDeployment": _stop_service_deployment,
    "DescribeImages": _describe_images,
}


@routes.add("POST", "/")
def dispatch(world: World, request: Request) -> Response:
    """Serve the operation that the X-Amz-Target header names."""
    if aws.is_sts_request(request):
        return aws.serve_sts(world, request)
    app = EcsApp(world, SLUG)
    operation = _get_operation(request)
    body = request.json_object()
    if operation not in OPERATIONS:
        raise reject("UnknownOperationException", "The operation is not simulated.")
    if operation in app.state["denied_operations"]:
        raise reject("AccessDeniedException", f"Not authorized to perform: ecs:{operation}")
    is_known_cluster = body.get("cluster", CLUSTER) in (CLUSTER, CLUSTER_ARN)
    if aws.get_signed_region(request) != aws.REGION or not is_known_cluster:
        if operation == "ListClusters":  # other regions exist, but are empty
            return json_response(200, {"clusterArns": []})
        raise reject("ClusterNotFoundException", "Cluster not found.")

    rollout_count = len(app.rollouts)
    payload = OPERATIONS[operation](app, body)
    # An unforced update to the task definition that is already deployed starts no rollout, so it has no effect.
    is_ignored_update = operation == "UpdateService" and len(app.rollouts) == rollout_count
    if operation in MUTATIONS and not is_ignored_update:
        request.record_effect(operation)
    return json_response(200, payload, content_type="application/x-amz-json-1.1")


def _seed(state: State) -> None:
    state.update(copies=[], stopped_tasks=[], moved_tags={}, controller="ECS", reverts=True, history_seconds=90 * DAY)
    state.update(strategy="ROLLING", is_headless=False, denied_operations=[], lists_newest_first=False)


def _flag_release(flag: str) -> ControlAction:
    """Return a control action that sets `flag`, such as "is_deregistered", on the release with the given version."""

    def set_flag(world: World, params: dict[str, object]) -> None:
        for release in world.state(SLUG)["releases"]:
            if release["version"] == params["version"]:
                release[flag] = True

    return set_flag


def _move_tag(world: World, params: dict[str, Any]) -> None:
    app = EcsApp(world, SLUG)
    app.state["moved_tags"][params["version"]] = app.get_tags()[params["to"]]


def _stop_task(world: World, params: dict[str, Any]) -> None:
    """Stop a task of the serving deployment. ECS replaces it at once."""
    app = EcsApp(world, SLUG)
    task = {
        "taskArn": f"{ARN}:task/{CLUSTER}/{len(app.state['stopped_tasks']):032}",
        "startedBy": f"ecs-svc/{app.serving_rollout['number']:019}",
        "stopCode": params["code"],
        "stoppedReason": params.get("reason", ""),
    }
    app.state["stopped_tasks"].append(task)


def _redeploy(world: World, params: dict[str, object]) -> None:
    _update_service(EcsApp(world, SLUG), {"service": APP_NAME, "forceNewDeployment": True})


def _get_reference(app: HostedApp, release: Record) -> str:
    return f"{APP_NAME}:{_get_revision(app.state, release)}"


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=routes,
    settings={"region": aws.REGION, "cluster": CLUSTER, "service": APP_NAME},
    credentials=aws.CREDENTIALS,
    get_reference=_get_reference,
    authorize=lambda world, request: aws.authorize(
        request, "ecr" if _get_operation(request) == "DescribeImages" else "ecs"
    ),
    error_response=aws.render_error,
    seed=_seed,
    modes=strategies.MODES,
    get_traffic=strategies.get_traffic,
    next_actions={
        "git_deploy": deploy_fix,
        "cli_deploy": deploy_fix,
        "secret_change": redeploy_serving_release,  # a forced deployment keeps the task definition
        "scale_up": lambda app: None,  # a new task count starts no deployment
    },
    mutates=lambda request: _get_operation(request) in MUTATIONS,
    control_actions={
        "deregister": _flag_release("is_deregistered"),
        "delete_image": _flag_release("is_image_deleted"),
        "move_tag": _move_tag,
        "redeploy": _redeploy,
        "stop_task": _stop_task,
        "configure": lambda world, params: world.state(SLUG).update(params),
    },
).build()
