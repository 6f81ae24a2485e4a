"""Amazon ECS: its own traps, with every exchange validated against botocore's models."""

import json
import random
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

import boto3
import botocore.session
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError
from botocore.model import ServiceModel, Shape
from botocore.validate import ParamValidator

from rollback_portal.adapters.aws_ecs import client
from rollback_portal.adapters.aws_ecs.provider import AwsEcsProvider
from rollback_portal.adapters.aws_ecs.strategies import Strategy, TrafficShift
from rollback_portal.adapters.aws_ecs.task_definitions import build_copy, get_origin
from rollback_portal.sdk import http_client
from rollback_portal.sdk.capabilities.hosting import ProcessStatus
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    Outcome,
    OutcomeKind,
    ResolvedParameters,
    VerificationStatus,
)
from rollback_portal.sdk.image_names import split_image
from rollback_portal.sdk.next_actions import Effect, NextAction
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.shared import aws
from tests.adapters.conftest import Connect
from tests.adapters.interfaces.recording import Exchange, record_exchanges

SLUG, GOOD, BAD = "aws_ecs", "shop:2", "shop:3"
NEW = "shop:4"
PROVIDER = AwsEcsProvider()
ATTEMPT = AttemptContext("key", "attempt", "marker", "Rolling back")


@cache
def load_models() -> dict[str, ServiceModel]:
    models = map(botocore.session.Session().get_service_model, ("ecs", "ecr"))
    return {model.metadata["targetPrefix"]: model for model in models}


def list_enum_violations(value: Any, shape: Shape) -> list[str]:
    """Check enums, which botocore's validator skips."""
    if shape.type_name == "structure":
        return [error for name in value for error in list_enum_violations(value[name], shape.members[name])]
    if shape.type_name == "list":
        return [error for child in value for error in list_enum_violations(child, shape.member)]
    return [f"{shape.name}: {value}"] if getattr(shape, "enum", None) and value not in shape.enum else []


@pytest.fixture(autouse=True)
def validate_against_botocore(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    exchanges, send = [], http_client.send

    def recording_send(request: http_client.Request, *args: Any, **kwargs: Any) -> http_client.Response:
        exchanges.append((request, response := send(request, *args, **kwargs)))
        return response

    monkeypatch.setattr(http_client, "send", recording_send)
    yield
    for request, response in exchanges:
        if target := request.headers.get("X-Amz-Target"):
            prefix, _, name = target.partition(".")
            operation = load_models()[prefix].operation_model(name)
            payloads = [(json.loads(request.body), operation.input_shape)]
            payloads += [(response.json(), operation.output_shape)] if response.ok else []
            for payload, shape in payloads:
                assert ParamValidator().validate(payload, shape).generate_report() == ""
                assert list_enum_violations(payload, shape) == []


@dataclass
class Service:
    """The simulated service, driven through the adapter."""

    simulators: Simulators
    access: ConnectionConfig

    def control(self, action: str, **params: Any) -> Any:
        result = self.simulators.run_action(SLUG, action, **params)
        self.simulators.advance(10)
        return result

    def start_deployment(self, mode: str = "blue_green", elapsed_seconds: float = 300) -> None:
        """Deploy the release `NEW` over `BAD`. By default, it is then baking."""
        self.control("enable_mode", mode=mode)
        self.control("push", version="v1.3.0")
        self.simulators.advance(elapsed_seconds)

    def plan(self, reference: str = GOOD) -> ResolvedParameters:
        return PROVIDER.resolve_parameters(self.access, ActionCall("rollback", {"deployment": reference}))

    def apply(self, reference: str = GOOD) -> Outcome:
        return PROVIDER.apply(self.access, ActionCall("rollback", {"deployment": reference}), ATTEMPT)

    def verify(self, reference: str = GOOD) -> VerificationStatus:
        return PROVIDER.verify(self.access, ActionCall("rollback", {"deployment": reference}), ATTEMPT).status

    def roll_back(self, reference: str = GOOD) -> VerificationStatus:
        assert self.apply(reference).kind is OutcomeKind.SUCCEEDED
        assert self.verify(reference) is VerificationStatus.NOT_YET
        self.simulators.advance(100)
        return self.verify(reference)

    def get_declared_effect(self, action: NextAction, reference: str) -> Effect:
        return next(declared.effect for declared in self.plan(reference).next_actions if declared.action is action)

    def list_references(self) -> list[str]:
        return [release.reference for release in PROVIDER.deployments(self.access).deployments]

    def list_changes(self) -> list[str]:
        return [effect["kind"] for effect in self.simulators.effects(SLUG)]

    def get_serving_version(self) -> str:
        (version,) = self.control("report")["serving"]
        return version


@pytest.fixture
def service(simulators: Simulators, connect: Connect) -> Service:
    simulators.update_settings(SLUG, rollout_seconds=9)
    return Service(simulators, connect(SLUG))


def test_lists_services_of_the_region(connect: Connect) -> None:
    assert [project.settings for project in PROVIDER.discover_resources(connect(SLUG))] == [
        {"cluster": "production", "service": "shop"}
    ]
    assert PROVIDER.discover_resources(connect(SLUG, settings={"region": "eu-west-1"})) == []


@pytest.mark.parametrize("overrides", [{"region": "eu-west-1"}, {"cluster": "staging"}, {"service": "blog"}])
def test_check_reports_a_service_that_does_not_exist(connect: Connect, overrides: dict[str, str]) -> None:
    assert [finding.level for finding in PROVIDER.check_connection(connect(SLUG, settings=overrides))] == ["error"]


@pytest.mark.parametrize("controller", ["CODE_DEPLOY", "EXTERNAL"])
def test_other_deployment_controllers_are_rejected(service: Service, controller: str) -> None:
    service.control("configure", controller=controller)
    (finding,) = PROVIDER.check_connection(service.access)
    assert finding.level == "error"
    assert controller in finding.message
    assert service.apply().kind is OutcomeKind.REJECTED
    assert service.simulators.journal(SLUG) == []


def test_plan_names_changed_variables_without_their_values(service: Service) -> None:
    notes = str(service.plan().notes)
    assert "API_KEY, NEW_CHECKOUT" in notes
    assert "simulated-key" not in notes + repr(PROVIDER.read_state(service.access))


@pytest.mark.parametrize("reverts", [True, False])
def test_circuit_breaker_fails_the_rollback_and_a_retry_deploys_again(service: Service, reverts: bool) -> None:
    service.control("configure", reverts=reverts)
    service.control("fail_next_rollout")
    assert service.roll_back() is VerificationStatus.VIOLATED
    assert PROVIDER.live(service.access).reference == BAD
    assert service.roll_back() is VerificationStatus.SATISFIED


def test_inactive_definition_is_deployed_as_a_copy_of_the_same_release(service: Service) -> None:
    service.control("deregister", version="v1.1.0")
    assert "ecs:RegisterTaskDefinition" in str(service.plan().notes)
    assert service.roll_back() is VerificationStatus.SATISFIED
    assert service.list_references() == [BAD, GOOD, "shop:1"]
    assert service.roll_back(BAD) is service.roll_back() is VerificationStatus.SATISFIED
    assert service.list_changes() == ["RegisterTaskDefinition", *["UpdateService"] * 3]


def test_lost_registration_response_does_not_cause_a_second_copy(service: Service) -> None:
    service.control("deregister", version="v1.1.0")
    service.simulators.inject_fault("reset_after", slug=SLUG)
    assert service.apply().kind is OutcomeKind.AMBIGUOUS
    assert service.roll_back() is VerificationStatus.SATISFIED
    assert service.list_changes() == ["RegisterTaskDefinition", "UpdateService"]


def test_moved_tag_is_pinned_to_the_digest_that_ran(service: Service) -> None:
    service.control("move_tag", version="v1.1.0", to="v1.2.0")
    assert service.roll_back() is VerificationStatus.SATISFIED
    assert service.get_serving_version() == "v1.1.0"


def test_moved_tag_fails_the_step_if_the_registry_cannot_be_read(service: Service) -> None:
    service.control("move_tag", version="v1.1.0", to="v1.2.0")
    service.simulators.inject_fault("status", slug=SLUG, status=403, reads=True, mark="imageIds", times=100)
    assert "AccessDenied" in str(service.plan().notes)
    assert service.roll_back() is VerificationStatus.VIOLATED
    assert service.roll_back() is VerificationStatus.SATISFIED
    assert service.get_serving_version() == "v1.1.0"


def test_redeployed_tag_is_a_new_release_that_can_be_rolled_back(service: Service) -> None:
    service.control("move_tag", version="v1.2.0", to="v1.0.0")
    service.control("redeploy")
    redeployed = PROVIDER.live(service.access).reference
    assert redeployed.startswith(f"{BAD}@")
    assert service.roll_back(BAD) is VerificationStatus.SATISFIED
    assert service.get_serving_version() == "v1.2.0"
    assert service.roll_back(redeployed) is VerificationStatus.SATISFIED
    assert service.get_serving_version() == "v1.0.0"


@pytest.mark.parametrize("action", ["delete_image", "delete_release"])
def test_deleted_image_or_definition_blocks_the_plan(service: Service, action: str) -> None:
    service.control(action, version="v1.1.0")
    assert service.plan().refusals
    assert service.apply().kind is OutcomeKind.REJECTED
    assert service.list_changes() == []


def test_release_older_than_the_history_is_still_a_target(service: Service) -> None:
    service.control("configure", history_seconds=3600)
    assert service.list_references() == [BAD, GOOD]
    assert service.roll_back() is VerificationStatus.SATISFIED


def test_live_release_is_known_without_any_history(service: Service) -> None:
    service.control("configure", history_seconds=0)
    assert PROVIDER.live(service.access).reference == BAD


def test_history_is_read_to_the_end_and_sorted(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "MAX_HISTORY", 2)
    service.control("push", version="v1.3.0")
    assert service.list_references() == [NEW, BAD]
    monkeypatch.setattr(client, "PAGE_SIZE", 1)
    assert service.list_references() == [NEW, BAD]
    monkeypatch.setattr(client, "MAX_PAGES", 2)
    assert [finding.level for finding in PROVIDER.check_connection(service.access)] == ["error"]


@pytest.mark.parametrize(
    ("configuration", "minutes"),
    [
        ({}, 0),
        ({"strategy": "LINEAR", "bakeTimeInMinutes": 15}, 69),
        ({"strategy": "LINEAR", "linearConfiguration": {"stepPercent": 30.0, "stepBakeTimeInMinutes": 20}}, 60),
        ({"strategy": "CANARY"}, 10),
        ({"strategy": "CANARY", "canaryConfiguration": {"canaryBakeTimeInMinutes": 0}}, 0),
    ],
)
def test_rollout_time_follows_the_configuration(configuration: dict[str, Any], minutes: int) -> None:
    strategy = Strategy.from_service({"deploymentConfiguration": configuration, "deployments": []})
    assert strategy.rollout_seconds == 60 * minutes


@pytest.mark.parametrize(
    ("mode", "elapsed_seconds", "shares"),
    [
        pytest.param("blue_green", 0, {BAD: 100}, id="scaling up"),
        pytest.param("blue_green", 115, {}, id="weight requested but not in effect"),
        pytest.param("blue_green", 300, {NEW: 100}, id="baking"),
        pytest.param("canary", 300, {NEW: 5, BAD: 95}, id="canary"),
        pytest.param("linear", 900, {NEW: 30, BAD: 70}, id="linear"),
    ],
)
def test_shares_follow_traffic_and_not_tasks(
    service: Service, mode: str, elapsed_seconds: int, shares: dict[str, int]
) -> None:
    service.start_deployment(mode, elapsed_seconds)
    assert PROVIDER.read_state(service.access).shares == shares
    assert service.verify(NEW) is VerificationStatus.NOT_YET


@pytest.mark.parametrize(
    ("stage", "traffic"), [("SCALE_UP", {"blue": 100}), ("PRODUCTION_TRAFFIC_SHIFT", {}), ("BAKE_TIME", {"green": 100})]
)
def test_stage_decides_the_traffic_without_weights(stage: str, traffic: dict[str, int]) -> None:
    assert TrafficShift("arn", "IN_PROGRESS", stage, "green", "blue", weights={}).traffic == traffic


def test_long_history_is_not_read_in_full(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "PAGE_SIZE", 12)
    for number in range(27):
        service.control("push", version=f"v2.{number}.0")
    expected = [f"shop:{revision}" for revision in range(30, 20, -1)]
    assert service.list_references() == expected

    service.control("configure", lists_newest_first=True)
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        assert service.list_references() == expected
    assert len(exchanges) == PROVIDER.rate_limit.requests_per_poll


@pytest.mark.parametrize(
    ("stage", "timeout", "minutes"),
    [
        ("POST_SCALE_UP", {"timeoutInMinutes": 45}, 45),
        ("PRE_PRODUCTION_TRAFFIC_SHIFT", {"timeoutInMinutes": 5}, 50),
        ("POST_SCALE_UP", {"timeoutInMinutes": 1440}, 0),
        ("POST_SCALE_UP", {}, 0),
    ],
)
def test_hook_timeouts_extend_the_rollout_time(stage: str, timeout: dict[str, int], minutes: int) -> None:
    hook = {"lifecycleStages": [stage], "timeoutConfiguration": timeout}
    configuration = {"strategy": "LINEAR", "lifecycleHooks": [hook]}
    strategy = Strategy.from_service({"deploymentConfiguration": configuration, "deployments": []})
    assert strategy.rollout_seconds == strategy.shift_seconds + 60 * minutes
    assert strategy.has_unbounded_hook is (minutes == 0)


def test_only_crashed_tasks_of_the_live_deployment_count_as_restarts(service: Service) -> None:
    stops = [
        ("EssentialContainerExited", "Essential container in task exited", 1),
        ("ServiceSchedulerInitiated", "Scaling activity initiated by (deployment ecs-svc/3)", 1),
        ("UserInitiated", "Task stopped by user", 1),
        ("SpotInterruption", "Your Spot Task was interrupted.", 1),
        ("ServiceSchedulerInitiated", "Task failed container health checks", 2),
        ("ServiceSchedulerInitiated", "Task failed ELB health checks in (target-group shop)", 3),
    ]
    for code, reason, count in stops:
        service.control("stop_task", code=code, reason=reason)
        assert PROVIDER.live(service.access).processes == (ProcessStatus("task", count),)
    service.roll_back()
    assert PROVIDER.live(service.access).processes == (ProcessStatus("task", 0),)


def test_health_path_is_that_of_the_container(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    assert PROVIDER.live(service.access).health_path == ""
    describe = client.describe_task_definition

    def describe_with_health_check(access: ConnectionConfig, name: str) -> Any:
        definition: Any = describe(access, name)
        definition["containerDefinitions"][0]["healthCheck"] = {"command": ["CMD-SHELL", "curl -f localhost:80/up"]}
        return definition

    monkeypatch.setattr(client, "describe_task_definition", describe_with_health_check)
    assert PROVIDER.live(service.access).health_path == "/up"


def test_policy_without_task_permissions_still_rolls_back(service: Service) -> None:
    service.control("configure", denied_operations=["ListTasks"])
    assert PROVIDER.live(service.access).processes is None
    assert any("ecs:ListTasks" in finding.message for finding in PROVIDER.check_connection(service.access))
    assert service.roll_back() is VerificationStatus.SATISFIED


def test_crashed_release_keeps_its_traffic_until_the_shift(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    service.start_deployment("canary")
    description = client.describe_service(service.access)
    description["deployments"][-1]["runningCount"] = 0
    monkeypatch.setattr(client, "describe_service", lambda access: description)
    assert PROVIDER.read_state(service.access).shares == {NEW: 5, BAD: 95}


def test_plan_warns_that_a_revert_leaves_a_moved_tag(service: Service) -> None:
    service.start_deployment()
    assert service.get_declared_effect(NextAction.SECRET_CHANGE, BAD) is Effect.KEEPS
    service.control("move_tag", version="v1.2.0", to="v1.3.0")
    assert service.get_declared_effect(NextAction.SECRET_CHANGE, BAD) is Effect.RESTORES_BAD_RELEASE
    service.apply(BAD)
    service.simulators.advance(150)
    assert service.verify(BAD) is VerificationStatus.SATISFIED
    service.control("redeploy")
    service.simulators.advance(1200)
    assert service.get_serving_version() == "v1.3.0"


def test_scaling_is_unknown_without_a_digest(service: Service) -> None:
    service.control("configure", history_seconds=0)
    assert service.get_declared_effect(NextAction.SCALE_UP, BAD) is Effect.UNKNOWN


def test_every_task_of_a_headless_service_serves(service: Service) -> None:
    service.control("configure", is_headless=True)
    service.start_deployment()
    assert PROVIDER.live(service.access).shares == {NEW: 50, BAD: 50}


def test_traffic_is_unknown_if_the_deployment_cannot_be_read(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "MAX_HISTORY", 2)
    service.control("configure", denied_operations=["DescribeServiceDeployments"])
    service.start_deployment()
    assert PROVIDER.read_state(service.access).shares == {}
    assert service.apply(BAD).kind is OutcomeKind.SUCCEEDED


def test_baking_release_is_reverted_once_and_can_be_deployed_again(service: Service) -> None:
    service.start_deployment()
    assert "ecs:StopServiceDeployment" in str(service.plan(BAD).notes)
    service.simulators.inject_fault("reset_after", slug=SLUG)
    assert service.apply(BAD).kind is OutcomeKind.AMBIGUOUS
    assert PROVIDER.observe(service.access, ActionCall("rollback", {"deployment": BAD})).in_progress
    assert PROVIDER.live(service.access).reference != BAD
    assert service.apply(BAD).kind is OutcomeKind.SUCCEEDED
    service.simulators.advance(150)
    assert service.verify(BAD) is VerificationStatus.SATISFIED
    assert service.list_changes() == ["StopServiceDeployment"]

    service.apply(NEW)
    service.simulators.advance(1200)
    assert service.verify(NEW) is VerificationStatus.SATISFIED


def test_revert_is_not_used_for_an_older_target(service: Service) -> None:
    service.start_deployment()
    service.apply(GOOD)
    assert service.list_changes() == ["UpdateService"]


def test_denied_revert_falls_back_to_a_new_deployment(service: Service) -> None:
    service.control("configure", denied_operations=["StopServiceDeployment"])
    service.start_deployment()
    outcome = service.apply(BAD)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert "ecs:StopServiceDeployment" in outcome.message
    assert service.list_changes() == ["UpdateService"]


def test_bake_that_ends_before_the_revert_falls_back_to_a_new_deployment(service: Service) -> None:
    def finish_bake() -> bool:
        service.simulators.advance(1200)
        return True

    service.start_deployment()
    PROVIDER.apply(service.access, ActionCall("rollback", {"deployment": BAD}), replace(ATTEMPT, permit=finish_bake))
    assert service.list_changes() == ["UpdateService"]


def test_failed_revert_fails_the_step_and_a_retry_deploys(service: Service) -> None:
    service.start_deployment()
    service.control("fail_next_rollout")
    service.apply(BAD)
    service.simulators.advance(150)
    assert service.verify(BAD) is VerificationStatus.VIOLATED
    service.apply(BAD)
    service.simulators.advance(1200)
    assert service.verify(BAD) is VerificationStatus.SATISFIED


def test_throttling_with_status_400_is_retried_later(service: Service) -> None:
    service.simulators.inject_fault("status", slug=SLUG, status=429)
    outcome = service.apply()
    assert (outcome.kind, outcome.status) == (OutcomeKind.RETRY_LATER, 400)
    assert outcome.cause.category is ErrorCategory.RATE_LIMIT
    service.simulators.inject_fault("status", slug=SLUG, status=429, reads=True)
    assert service.apply().kind is OutcomeKind.NOT_SENT


def test_revision_derived_from_a_copy_is_a_new_release() -> None:
    variables = [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}]
    container = {"name": "web", "image": "shop:v1", "environment": variables}
    original = {"taskDefinitionArn": "task-definition/shop:2", "family": "shop", "containerDefinitions": [container]}
    stored = {**build_copy(original, "", "sha256:abc"), "taskDefinitionArn": "task-definition/shop:9", "volumes": []}
    stored["containerDefinitions"][0]["environment"].reverse()
    assert get_origin(stored) == "shop:2"
    stored["containerDefinitions"][0]["environment"].pop()
    assert get_origin(stored) == "shop:9"


def test_split_image_inverts_formatting() -> None:
    generator = random.Random(39)
    for _ in range(100):
        repository = generator.choice(["", "localhost:5000/", "ghcr.io/acme/"]) + "shop"
        tag, digest = generator.choice(["", "latest", "5000"]), generator.choice(["", "sha256:abc"])
        image = repository + (tag and f":{tag}") + (digest and f"@{digest}")
        assert split_image(image) == (repository, tag, digest)


def test_boto3_drives_the_simulator(service: Service) -> None:
    def create_client(name: str, key_id: str, secret: str, token: str | None = None) -> Any:
        session = boto3.Session(key_id, secret, token, aws.REGION)
        config = Config(retries={"total_max_attempts": 1}, proxies={}, defaults_mode="legacy")
        return session.client(name, endpoint_url=service.simulators.get_root_url(SLUG), config=config)

    sts = create_client("sts", *aws.CREDENTIALS.values())
    assert sts.get_caller_identity()["Account"] == aws.ACCOUNT_ID
    role = sts.assume_role(RoleArn=aws.ROLE_ARN, RoleSessionName="test", ExternalId="test")["Credentials"]
    ecs = create_client("ecs", role["AccessKeyId"], role["SecretAccessKey"], role["SessionToken"])
    key = {"cluster": "production", "service": "shop"}
    updated = ecs.update_service(**key, taskDefinition=GOOD)["service"]
    assert [deployment["rolloutState"] for deployment in updated["deployments"]] == ["IN_PROGRESS", "COMPLETED"]
    service.control("deregister", version="v1.0.0")
    assert ecs.list_service_deployments(**key)["serviceDeployments"][-1]["status"] == "SUCCESSFUL"
    assert PROVIDER.live(service.access).reference == GOOD
    with pytest.raises(ecs.exceptions.ClientException):
        ecs.update_service(**key, taskDefinition="shop:1")
    with pytest.raises(ClientError, match="SignatureDoesNotMatch"):
        create_client("sts", aws.CREDENTIALS["access_key_id"], "wrong").get_caller_identity()
