"""Lambda's own traps: revision IDs, weights, version states, old variables and pagination."""

from dataclasses import replace
from typing import Any

import pytest

from rollback_portal.adapters.aws_lambda import client, versions
from rollback_portal.adapters.aws_lambda.function_names import validate_function_name
from rollback_portal.adapters.aws_lambda.provider import AwsLambda
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, OutcomeKind, VerificationStatus
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.providers.aws_lambda import FUNCTION_ARN
from rollback_portal.simulators.shared import aws
from rollback_portal.simulators.shared.hosts import GOOD_VERSION
from tests.adapters.conftest import Connect
from tests.adapters.interfaces.recording import Exchange, record_exchanges
from tests.adapters.support.aws_clients import assert_matches_model, create_client

SLUG, PROVIDER = "aws_lambda", AwsLambda()
ROLLBACK = ActionCall("rollback", {"deployment": "2"})


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    return connect(SLUG)


def test_exchanges_match_the_botocore_model(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings(SLUG, page_size=2, rollout_seconds=60)
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        PROVIDER.discover_resources(access)
        assert PROVIDER.apply(access, ROLLBACK, attempt_context).kind is OutcomeKind.SUCCEEDED
    operations = ["ListFunctions", "ListAliases", "GetAlias", "UpdateAlias", "ListVersionsByFunction"]
    operations += ["GetFunctionConfiguration", "GetProvisionedConcurrencyConfig"]
    assert_matches_model("lambda", operations, exchanges)


def test_boto3_drives_the_simulator(access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.update_settings(SLUG, page_size=2)
    sdk, alias = create_client("lambda", access.base_url), {"FunctionName": "shop", "Name": "live"}
    pages = sdk.get_paginator("list_versions_by_function").paginate(FunctionName="shop")
    assert list(pages.search("Versions[].Version")) == ["$LATEST", "1", "2", "3"]
    revision_id = sdk.get_alias(**alias)["RevisionId"]
    sdk.update_alias(**alias, RevisionId=revision_id, RoutingConfig={"AdditionalVersionWeights": {"1": 0.25}})
    assert PROVIDER.live(access).shares == {"3": 75, "1": 25}
    with pytest.raises(sdk.exceptions.PreconditionFailedException):
        sdk.update_alias(**alias, RevisionId=revision_id, FunctionVersion="2")
    with pytest.raises(sdk.exceptions.ResourceNotFoundException):
        sdk.update_alias(**alias, FunctionVersion="9")


def test_concurrent_deployment_is_not_overwritten(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    def deploy_first() -> bool:
        simulators.run_action(SLUG, "push", version="v1.3.0")
        return True

    outcome = PROVIDER.apply(access, ROLLBACK, replace(attempt_context, permit=deploy_first))
    assert (outcome.kind, outcome.status, outcome.needs_operator) == (OutcomeKind.REJECTED, 412, True)
    assert simulators.run_action(SLUG, "report")["serving"] == {"v1.3.0": 100}


@pytest.mark.parametrize("target", ["1", "2", "3"], ids=["canary", "neither", "primary"])
def test_rollback_removes_the_weights(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext, target: str
) -> None:
    simulators.run_action(SLUG, "split", version="v1.0.0", percent=10)
    PROVIDER.apply(access, ActionCall("rollback", {"deployment": target}), attempt_context)
    assert PROVIDER.live(access).reference == target


@pytest.mark.parametrize("weight", [0.07, 0.9])
def test_undo_restores_the_weights_and_the_primary_version(
    access: ConnectionConfig, attempt_context: AttemptContext, weight: float
) -> None:
    sdk = create_client("lambda", access.base_url)
    routing = {"AdditionalVersionWeights": {"3": weight}}
    sdk.update_alias(FunctionName="shop", Name="live", FunctionVersion="2", RoutingConfig=routing)
    undo = PROVIDER.inverse_of(ROLLBACK, PROVIDER.observe(access, ROLLBACK))
    assert undo
    for call in (ROLLBACK, undo):
        PROVIDER.apply(access, call, attempt_context)
        assert PROVIDER.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED
    alias = sdk.get_alias(FunctionName="shop", Name="live")
    assert (alias["FunctionVersion"], alias["RoutingConfig"]) == ("2", routing)


def test_check_explains_deleted_versions(access: ConnectionConfig, simulators: Simulators) -> None:
    simulators.run_action(SLUG, "delete_release", version="v1.0.0")
    assert "retention" not in {finding.code for finding in PROVIDER.check_connection(access)}
    simulators.run_action(SLUG, "delete_release", version=GOOD_VERSION)
    assert "retention" in {finding.code for finding in PROVIDER.check_connection(access)}


def test_replaced_version_serves_until_concurrency_is_allocated(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings(SLUG, rollout_seconds=180)
    PROVIDER.apply(access, ROLLBACK, attempt_context)
    assert PROVIDER.live(access).reference == "3"
    assert PROVIDER.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.NOT_YET
    simulators.advance(180)
    assert PROVIDER.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.SATISFIED


def test_failed_provisioned_concurrency_fails_the_step(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.run_action(SLUG, "fail_next_rollout")
    PROVIDER.apply(access, ROLLBACK, attempt_context)
    assert PROVIDER.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.VIOLATED
    assert PROVIDER.live(access).reference == "3"


def test_idle_version_is_a_risk_and_is_verified_only_once_active(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    usual_risks = PROVIDER.resolve_parameters(access, ROLLBACK).risks
    simulators.run_action(SLUG, "set_version_state", version=GOOD_VERSION, state="Inactive", reason_code="Idle")
    resolved = PROVIDER.resolve_parameters(access, ROLLBACK)
    assert (len(resolved.risks), list(resolved.refusals)) == (len(usual_risks) + 1, [])
    PROVIDER.apply(access, ROLLBACK, attempt_context)
    assert PROVIDER.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.NOT_YET
    simulators.run_action(SLUG, "set_version_state", version=GOOD_VERSION, state="Active", reason_code="Idle")
    assert PROVIDER.verify(access, ROLLBACK, attempt_context).status is VerificationStatus.SATISFIED


@pytest.mark.parametrize(("state", "reason_code"), [("Failed", "ImageDeleted"), ("Inactive", "KMSKeyNotFound")])
def test_unusable_version_blocks_the_plan(
    access: ConnectionConfig, simulators: Simulators, state: str, reason_code: str
) -> None:
    simulators.run_action(SLUG, "set_version_state", version=GOOD_VERSION, state=state, reason_code=reason_code)
    (refusal,) = PROVIDER.resolve_parameters(access, ROLLBACK).refusals
    assert reason_code in refusal


def test_plan_names_the_variables_that_change(access: ConnectionConfig) -> None:
    changed, removed = PROVIDER.resolve_parameters(access, ROLLBACK).risks
    assert "API_KEY" in changed
    assert "NEW_CHECKOUT" in removed


def test_undecryptable_variables_are_a_risk() -> None:
    encrypted = {"Environment": {"Error": {"ErrorCode": "AccessDeniedException"}}}
    assert versions.list_variable_risks(encrypted, encrypted)


def test_truncated_version_listing_is_an_error(
    access: ConnectionConfig, simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    simulators.update_settings(SLUG, page_size=1)
    assert [release.reference for release in PROVIDER.deployments(access).deployments] == ["3", "2", "1"]
    monkeypatch.setattr(client, "MAX_PAGES", 2)
    assert [finding.level for finding in PROVIDER.check_connection(access)] == ["error"]


@pytest.mark.parametrize("overrides", [{"region": "eu-west-1"}, {"alias": "other"}, {"function": "../shop"}], ids=str)
def test_check_reports_a_wrong_setting(connect: Connect, overrides: dict[str, str]) -> None:
    assert [finding.level for finding in PROVIDER.check_connection(connect(SLUG, settings=overrides))] == ["error"]


def test_alias_has_one_identity_with_a_role_or_a_key(access: ConnectionConfig) -> None:
    def get_account(role_arn: str) -> Any:
        return PROVIDER.accounts(replace(access, settings={**access.settings, "role_arn": role_arn}))[0]

    (names,) = [finding.names for finding in PROVIDER.check_connection(access) if finding.names]
    account = get_account("").with_names(names)
    assert account.is_same(get_account(aws.ROLE_ARN))
    assert not account.is_same(get_account(aws.PORTAL_ROLE_ARN))


@pytest.mark.parametrize(
    ("descriptions", "version", "commit"),
    [
        (["Release v2.1.0, commit=9c41e7d"], "v2.1.0", "9c41e7d"),
        (["build 20260301"], "shop:1", ""),
        (["Checkout API 2.0", "Checkout API 2.0"], "shop:1", ""),
    ],
)
def test_release_is_named_from_its_own_description(descriptions: list[str], version: str, commit: str) -> None:
    records = [{"FunctionName": "shop", "Version": "1", "Description": text} for text in descriptions]
    release = versions.build_releases(ConnectionConfig("", {}, {}), records)[0]
    assert (release.version, release.commit) == (version, commit)


@pytest.mark.parametrize(
    ("function", "is_usable"),
    [
        (FUNCTION_ARN, True),
        (FUNCTION_ARN.split(":", 4)[4], True),
        (f"{FUNCTION_ARN}:live", True),
        (f"{FUNCTION_ARN}:other", False),
    ],
)
def test_function_can_be_named_by_its_arn(access, function, is_usable):
    validate_function_name(function)
    findings = PROVIDER.check_connection(replace(access, settings={**access.settings, "function": function}))
    assert all(finding.level != "error" for finding in findings) is is_usable


@pytest.mark.parametrize("function", ["..", "a/b", "sh%6fp", "arn:aws:lambda:shop", "shop:live:1", "x" * 65])
def test_malformed_function_name_is_rejected(function):
    with pytest.raises(ValueError, match="ARN"):
        validate_function_name(function)
