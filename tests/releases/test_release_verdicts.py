"""A rollback or a known bad mark is a fact about the release, and is honoured in every environment of the service."""

from __future__ import annotations

import pytest

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.overview import get_production_environments, summarize_environments
from apps.releases.targets import get_by_identifier
from apps.releases.targets.candidates import list_targets
from apps.releases.tracking.live_release import mark_rolled_back, record_went_live
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.releases.support.redeploy import cast_vote, request_redeploy
from tests.releases.support.release_verdicts import (
    _every_release_has_a_plan,
    check_gate,
    create_scoped_user,
    eu,
    staging,
    tess,
    us,
)
from tests.support.clients import make_api_client
from tests.support.targets import get_default_target

__all__ = ["_every_release_has_a_plan", "eu", "staging", "tess", "us"]

COMMITS = {"v1.0.0": "a1" * 20, "v1.1.0": "b2" * 20, "v1.2.0": "c3" * 20, "v1.3.0": "d4" * 20}
BAD = COMMITS["v1.2.0"]


def deploy(environment: Environment, *versions: str) -> list[Deployment]:
    """Register known good deployments in this order. The last one is live."""
    deployments = [
        DeploymentFactory(environment=environment, version=version, commit=COMMITS[version], good=True)
        for version in versions
    ]
    environment.refresh_from_db()
    return deployments


def roll_back(environment: Environment, *versions: str, for_incident: bool = True) -> Deployment:
    """Deploy the versions, roll back from the last to the first, and return the last."""
    target, *_, bad = deploy(environment, *(versions or ("v1.1.0", "v1.2.0")))
    mark_rolled_back(bad, target, by="RB-7 because of INC-3", for_incident=for_incident)
    record_went_live(environment, target, by=SYSTEM, pinned=True)
    environment.refresh_from_db()
    return bad


def test_rolled_back_release_is_blocked_elsewhere_under_every_name(eu: Environment, us: Environment) -> None:
    roll_back(eu)
    for name in (("v1.2.0",), ("1.2.0",), (BAD,), (BAD[:7].upper(),), ("main", BAD[:9]), ("v1.2.0", "unknown")):
        assert "rolled back in eu by RB-7 because of INC-3" in check_gate(us, *name)
    for name in (("v1.1.0",), ("v1.3.0",), ("v1.2.0", COMMITS["v1.3.0"])):
        assert check_gate(us, *name) == ""
    assert check_gate(EnvironmentFactory(service__organisation=eu.organisation)) == ""


def test_known_bad_release_is_blocked_everywhere(eu: Environment, staging: Environment, ivo: Person) -> None:
    mark_unfit(deploy(staging, "v1.2.0")[0], by=ivo, reason="Corrupts invoices")
    assert "marked as known bad (“Corrupts invoices”)" in check_gate(staging)
    assert "marked as known bad in staging" in check_gate(eu, "main", BAD)
    deploy(eu, "v1.2.0")
    assert check_gate(eu), "registering it as good does not clear the verdict"


def test_rolled_back_release_is_no_default_target_elsewhere(eu: Environment, us: Environment) -> None:
    expected, *_ = deploy(us, "v1.1.0", "v1.2.0", "v1.3.0")
    roll_back(eu)
    assert get_default_target(us) == expected
    (summary,) = summarize_environments(get_production_environments(us.organisation).filter(pk=us.pk))
    assert summary.rollback_target == expected


def test_target_stays_usable_for_the_next_environment(eu: Environment, us: Environment) -> None:
    expected, _ = deploy(us, "v1.1.0", "v1.2.0")
    roll_back(eu, "v1.1.0", "v1.1.0", "v1.2.0")  # also passes over a second deployment of the target
    assert get_default_target(us) == expected
    assert check_gate(us, "v1.1.0") == ""


def test_configuration_only_rollback_is_no_verdict(eu: Environment, us: Environment) -> None:
    roll_back(eu, "v1.2.0", "v1.2.0")
    assert check_gate(us) == ""
    record_went_live(eu, eu.live, by=SYSTEM, pinned=False)
    assert check_gate(eu) == ""


def test_same_code_is_never_the_default_target(eu: Environment) -> None:
    first, _ = deploy(eu, "v1.2.0", "v1.2.0")
    with pytest.raises(InvalidInputError, match="same code"):
        get_default_target(eu)
    older = DeploymentFactory(environment=eu, version="v1.1.0", good=True, hours_ago=5)
    assert get_default_target(eu) == older
    assert (
        summarize_environments(get_production_environments(eu.organisation).filter(pk=eu.pk))[0].rollback_target
        == older
    )
    assert [target.deployment for target in list_targets(eu) if target.is_configuration_only] == [first]
    assert get_by_identifier(eu, BAD[:7]) == first


@pytest.mark.parametrize(
    ("for_incident", "served_production", "is_blocked"),
    [(True, False, True), (False, False, False), (True, True, False)],
)
def test_staging_rollback_blocks_only_unreleased_code_after_a_real_incident(
    eu: Environment, staging: Environment, for_incident: bool, served_production: bool, is_blocked: bool
) -> None:
    if served_production:
        deploy(eu, "v1.2.0")
    roll_back(staging, for_incident=for_incident)
    assert bool(check_gate(eu)) is is_blocked
    assert check_gate(staging)


def test_marking_good_in_production_clears_every_verdict(eu: Environment, us: Environment, ivo: Person) -> None:
    (in_us,) = deploy(us, "v1.2.0")
    mark_unfit(roll_back(eu), by=ivo, reason="Slow")
    mark_good(in_us, by=ivo, reason="It was the cache")
    assert check_gate(us) == ""
    assert check_gate(eu), "the pinned environment still requires an approved redeployment"


def test_production_verdict_cannot_be_cleared_from_outside(
    eu: Environment, us: Environment, staging: Environment, ada: Person
) -> None:
    (in_us,), (in_staging,) = deploy(us, "v1.2.0"), deploy(staging, "v1.2.0")
    roll_back(eu)
    for deployment, person, location in ((in_staging, ada, "eu"), (in_us, create_scoped_user(us), "another")):
        with pytest.raises(ForbiddenError, match=f"rolled back in {location}"):
            mark_good(deployment, by=person, reason="Works here")
    record_went_live(us, in_us, by=SYSTEM, pinned=False)
    assert check_gate(us)


def test_approved_redeployment_opens_only_its_own_gate(
    eu: Environment, us: Environment, production: Environment, ivo: Person, tess: Person
) -> None:
    roll_back(eu)
    roll_back(us)
    cast_vote(request_redeploy(eu, ivo, BAD[:8]), tess)
    assert check_gate(eu) == ""
    assert check_gate(us)
    assert check_gate(production)
    with pytest.raises(ApplicationError) as exc_info:
        request_redeploy(eu, ivo, "1.2.0")
    assert exc_info.value.code == "already_asked"

    roll_back(production)
    assert "rolled back in production" in check_gate(eu), "the approvers did not know about this rollback"


@pytest.mark.parametrize("is_approved", [True, False])
def test_new_deployment_clears_the_verdict_only_if_approved(
    eu: Environment, us: Environment, ivo: Person, tess: Person, is_approved: bool
) -> None:
    roll_back(eu)
    if is_approved:
        cast_vote(request_redeploy(eu, ivo, "v1.2.0"), tess)
    record_went_live(eu, deploy(eu, "v1.2.0")[0], by=SYSTEM, pinned=False)
    assert (check_gate(us) == "") is is_approved


def test_api_shows_a_scoped_user_only_their_deployments(eu: Environment, us: Environment) -> None:
    deploy(us, "v1.2.0")
    roll_back(eu)
    client = make_api_client(create_scoped_user(us), "read")
    (release,) = client.get("/api/v1/services/portal/releases").json()["items"]
    assert [deployment["environment"] for deployment in release["deployments"]] == ["us"]
    assert [(verdict["kind"], verdict["environment"]) for verdict in release["verdicts"]] == [("rolled_back", None)]
    (reason,) = client.get("/api/v1/gate?service=portal&environment=us&version=v1.2.0").json()["reasons"]
    assert reason.startswith("v1.2.0 was rolled back in another environment. ")
    assert client.get("/api/v1/services/portal/releases/v1.1.0").status_code == 404
