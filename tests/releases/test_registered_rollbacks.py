"""What a registration that nothing has observed can and cannot do to verdicts and the deploy gate."""

import pytest

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.deployments.validation import MAX_LOSSES
from apps.releases.marking import mark_unfit
from apps.releases.tracking.discovery import get_or_create_listed
from apps.releases.tracking.live_release import mark_rolled_back, record_went_live
from apps.releases.tracking.merging import merge_deployments
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.releases.support.gate_names import ask
from tests.releases.support.registration import MIGRATIONS, get_commit, get_digest, hosting
from tests.releases.support.release_verdicts import _every_release_has_a_plan
from tests.support.clients import make_api_client

__all__ = ["_every_release_has_a_plan", "hosting"]


@pytest.fixture
def register(production, ivo):
    client = make_api_client(ivo)

    def register(version, **fields):
        body = {"service": "portal", "environment": "production", "version": version, "commit": get_commit(version)}
        response = client.post("/api/v1/deployments", body | fields, content_type="application/json")
        assert response.status_code == 201, response.text
        return response.json()

    return register


def list_marked():
    return " ".join(sorted(Deployment.objects.exclude(rolled_back_by="").values_list("version", flat=True)))


@pytest.mark.parametrize(
    ("history", "marked"),
    [
        pytest.param("1.0 2.0 3.0 1.0", "2.0 3.0", id="rollback"),
        pytest.param("1.0 2.0 1.0 3.0", "2.0", id="fix"),
        pytest.param("1.0 2.0 1.0 3.0 1.0", "2.0 3.0", id="failed fix"),
        pytest.param("1.0 2.0 3.0 1.0 2.0", "3.0", id="partial roll-forward"),
        pytest.param("1.0 2.0 2.0", "", id="retry"),
        pytest.param("2.0 1.0", "", id="first deployment of a lower version"),
    ],
)
def test_pipeline_rollback_marks_what_it_replaced(register, history, marked):
    for version in history.split():
        assert register(version)["live"]

    assert list_marked() == marked


def test_pipeline_rollback_with_a_new_reference_closes_the_gate(register, production, ivo):
    for number, version in enumerate(["v1.0", "v2.0", "v1.0"]):
        register(version, reference=f"run-{number}")

    assert "rolled back by a redeployment" in ask(ivo, production, "v2.0")["reasons"][0]
    assert ask(ivo, production, "v1.0")["pass"]


@pytest.mark.parametrize(
    "details", [{"good": True}, {"migrations": []}, {"migrations": MIGRATIONS}, {"losses": ["Drafts"]}]
)
def test_amending_an_earlier_release_is_not_a_rollback(register, details):
    register("v1.0")
    register("v2.0")

    register("v1.0", **details)

    assert list_marked() == ""


def test_limit_on_losses_applies_to_their_total(register, production, ivo):
    def declare(*losses):
        return register_deployment(production, by=ivo, version="v1.0", losses=losses).losses

    losses = [f"Table {number}" for number in range(MAX_LOSSES + 1)]
    with pytest.raises(InvalidInputError):
        declare(*losses)
    declare(*losses[:-2])
    with pytest.raises(InvalidInputError) as error:
        declare(*losses[-2:])
    assert (error.value.status, Deployment.objects.get().losses) == (422, losses[:-2])
    assert declare(losses[0], losses[-2], losses[-2]) == losses[:-1]

    Deployment.objects.update(losses=losses)  # as an earlier version could store
    assert declare(*losses) == declare() == losses
    with pytest.raises(InvalidInputError):
        declare("Drafts")


def test_amendment_with_the_original_time_leaves_the_live_release(register):
    register("v1.0")
    deployed_at = Deployment.objects.get().deployed_at.isoformat()
    register("v2.0")

    assert not register("v1.0", migrations=MIGRATIONS, deployed_at=deployed_at)["live"]


def test_moving_name_is_not_a_rollback(register):
    for version in ("nightly", "v2.0", "nightly"):
        register(version, commit="")

    assert list_marked() == ""


def test_imported_history_is_not_a_rollback(production):
    for hours_ago, version in ((3, "v1.0"), (2, "v2.0"), (1, "v1.0")):
        DeploymentFactory(environment=production, version=version, hours_ago=hours_ago)

    assert list_marked() == ""


@pytest.mark.parametrize(("for_incident", "details"), [(True, {}), (True, {"good": True}), (False, {"good": True})])
def test_registering_a_rolled_back_release_keeps_it_blocked(register, production, ivo, for_incident, details):
    good = Deployment.objects.get(pk=register("v1.0")["id"])
    bad = Deployment.objects.get(pk=register("v2.0")["id"])
    mark_rolled_back(bad, good, by="RB-1 because of INC-1", for_incident=for_incident)
    register("v3.0")

    for _ in range(2):
        register("v2.0", **details)

    assert not ask(ivo, production, "v2.0")["pass"]
    assert list_marked() == "v2.0"


@pytest.mark.parametrize(("live_reference", "marked"), [("dpl_1", "v2.0"), ("dpl_2", "")])
def test_rollback_registered_during_a_host_outage(hosting, live_reference, marked):
    for version in ("v1.0", "v2.0"):
        hosting.deploy(version)
        hosting.register(version)
    Environment.objects.update(host_report={})
    hosting.problem = "Timed out."
    hosting.register("v1.0")

    hosting.problem = ""
    hosting.live = live_reference
    hosting.poll()

    assert list_marked() == marked


def test_unconfirmed_image_does_not_unblock_its_version(hosting, ivo):
    hosting.style = "compose"
    for version in ("v1.0", "v2.0"):
        hosting.deploy(version)
        hosting.register(version)
    hosting.live = "release-1"
    hosting.poll()
    digest = get_digest("rebuild")
    assert not ask(ivo, hosting.environment, "v2.0", image_digest=digest)["pass"]

    assert hosting.register("v2.0", commit="", image_digest=digest).confirmed is False

    assert not ask(ivo, hosting.environment, "v2.0", image_digest=digest)["pass"]


def test_refuted_registration_is_not_exempt_from_verification(hosting, ivo):
    staging = EnvironmentFactory(service=hosting.environment.service, name="staging", kind="staging")
    Environment.objects.filter(pk=hosting.environment.pk).update(requires_verification_in=staging)
    hosting.deploy("v1.0")
    hosting.problem = "Timed out."
    assumed_live = hosting.register("v2.0")
    assert assumed_live.served_at

    hosting.problem = ""
    assert hosting.poll().reference == "dpl_1"

    assert ask(ivo, hosting.environment, "v2.0")["required_verification"]["state"] == "never_deployed"


def test_build_that_was_held_back_is_not_exempt_from_verification(production, ivo):
    staging = EnvironmentFactory(service=production.service, name="staging", kind="staging")
    Environment.objects.filter(pk=production.pk).update(requires_verification_in=staging)
    record_went_live(production, DeploymentFactory(environment=production), by=SYSTEM, pinned=True)
    held_back = DeploymentFactory(environment=production)
    record_went_live(production, DeploymentFactory(environment=production), by=SYSTEM, pinned=False)

    assert ask(ivo, production, held_back.version)["required_verification"]["state"] == "never_deployed"


def test_known_bad_reason_survives_a_merge(hosting, ivo):
    hosting.deploy("v1.0")
    survivor = hosting.poll()
    duplicate = hosting.register("v2.0")
    mark_unfit(duplicate, by=ivo, reason="It leaks memory")

    assert merge_deployments(survivor, duplicate)

    assert "It leaks memory" in ask(ivo, hosting.environment, "v2.0")["reasons"][0]


def test_losses_of_both_rows_survive_a_merge(hosting):
    losses = [f"Table {number}" for number in range(MAX_LOSSES + 1)]
    survivor = hosting.register("v1.0", losses=losses[:2])
    duplicate = hosting.register("v2.0", losses=losses[1:])

    assert merge_deployments(survivor, duplicate)

    assert Deployment.objects.get().losses == losses


def test_deployments_keep_their_order_if_the_hosts_clock_is_ahead(hosting):
    hosting.deploy("v1.0", minutes_ago=3)
    older = hosting.entries[0]
    hosting.deploy("v2.0", minutes_ago=-1)
    live = hosting.poll()

    previous = get_or_create_listed(hosting.environment, older, hosting.build_report())

    assert previous.deployed_at < live.deployed_at
