"""One deployment at the host is one row, however and whenever it is registered."""

import html
import re
from dataclasses import replace
from datetime import timedelta

import pytest
import time_machine
from django.utils import timezone

from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Deployment, Environment, LivePeriod
from apps.releases.targets import get_by_identifier, identifiers
from apps.releases.tracking import registration
from apps.releases.tracking.live_sync import apply_host_report
from apps.releases.views.service_page import get_traffic_split
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.hosting import LiveRelease
from tests.releases.support.registration import MIGRATIONS, get_commit, get_digest, hosting
from tests.support.clients import make_api_client, sign_in
from tests.support.targets import get_default_target

__all__ = ["hosting"]

LABELLED_STYLES = ["vercel", "kubernetes", "compose", "script"]
STYLES = [*LABELLED_STYLES, "compose latest", "kubernetes latest"]


def list_versions():
    return list(Deployment.objects.order_by("deployed_at").values_list("version", flat=True))


@pytest.mark.parametrize("style", STYLES)
def test_every_order_gives_one_row_per_deployment(hosting, style):
    hosting.style = style
    orders = ["deploy poll register", "deploy register poll", "register deploy poll", "register poll deploy poll"]
    orders += ["register register deploy poll register", "deploy register register", "register deploy register"]
    versions = []
    for number, order in enumerate(orders, start=STYLES.index(style)):
        uses_reference = number % 2 == 1  # each style and each order is tested both ways
        version = f"v1.{len(versions)}.0"
        versions.append(version)
        ids = set()
        for step in order.split():
            if step == "deploy":
                entry = hosting.deploy(version)
            elif step == "poll":
                hosting.poll()
            else:
                reference = version if uses_reference and not ids else ""
                ids.add(hosting.register(version, reference=reference, good=True, migrations=MIGRATIONS).pk)
        live = Deployment.objects.get(pk=hosting.environment.live_id)
        assert (list_versions(), ids) == (versions, {live.pk}), order
        assert (live.commit, live.good, live.migrations[0]["id"]) == (get_commit(version), True, "0042")
        assert (live.confirmed, live.deployed_at) == (True, entry.created_at), order
        assert live.reference == entry.reference
        assert live.image_digest == entry.image_digest
        assert get_by_identifier(hosting.environment, version) == live


@pytest.mark.parametrize("style", LABELLED_STYLES)
def test_late_registration_goes_to_its_own_deployment(hosting, style):
    hosting.style = style
    first = hosting.deploy("v1.0.0")
    hosting.deploy("v1.1.0")
    live = hosting.poll()
    assert Deployment.objects.count() == 2, "the deployment between two polls has a row"
    assert hosting.register("v1.0.0").reference == first.reference
    assert hosting.register("v1.1.0") == live
    assert list_versions() == ["v1.0.0", "v1.1.0"]


@pytest.mark.parametrize("style", STYLES)
def test_registration_is_not_given_to_an_older_unregistered_release(hosting, style):
    hosting.style = style
    hosting.deploy("v1.0.0", minutes_ago=45 if "latest" in style else 0)
    older = hosting.poll()
    early = hosting.register("v1.1.0", good=True)
    assert (early.confirmed, hosting.environment.live) == (False, older)
    assert get_traffic_split(hosting.environment) == []
    hosting.deploy("v1.1.0")
    assert hosting.poll() == early
    assert Deployment.objects.get(pk=older.pk).discovered
    assert Event.objects.filter(kind="deployment.confirmed").count() == 1


@pytest.mark.parametrize("style", ["compose latest", "kubernetes latest"])
@pytest.mark.parametrize("polls_first", [True, False])
def test_second_pipeline_run_registers_the_rebuilt_image(hosting, style, polls_first):
    hosting.style = style
    yesterday = timezone.now() - timedelta(days=1)
    with time_machine.travel(yesterday):
        hosting.deploy("v1.0.0")
        original = hosting.register("v1.0.0")
    rebuild = hosting.deploy("v1.0.0")
    if polls_first:
        hosting.poll()
    registered = hosting.register("v1.0.0", migrations=MIGRATIONS)
    assert (registered.reference, registered.commit) == (rebuild.reference, original.commit)
    assert list_versions() == ["v1.0.0", "v1.0.0"]
    assert Deployment.objects.get(pk=original.pk).migrations == []


@pytest.mark.parametrize("evidence", ["digest", "live again"])
def test_repeat_stays_with_the_earlier_deployment_that_it_identifies(hosting, evidence):
    hosting.style = "compose latest"
    with time_machine.travel(timezone.now() - timedelta(days=1)):
        hosting.deploy("v1.0.0")
        original = hosting.register("v1.0.0")
    hosting.deploy("v1.1.0")
    unregistered = hosting.poll()
    if evidence == "live again":
        hosting.live = original.reference
    assert hosting.register("v1.0.0", image_digest=original.image_digest if evidence == "digest" else "") == original
    assert Deployment.objects.get(pk=unregistered.pk).discovered


def test_registration_during_a_rollout_goes_to_the_incoming_revision(hosting):
    hosting.style = "kubernetes latest"
    old, new = hosting.deploy("v1.0.0"), hosting.deploy("v1.1.0")
    report = replace(hosting.build_report(), live=LiveRelease(old.reference, "its pods", moving_to=new.reference))
    deployment = registration.register_deployment(hosting.environment, by=SYSTEM, version="v1.1.0", report=report)
    assert apply_host_report(hosting.environment, report).desired == deployment


def test_abandoned_registration_does_not_claim_a_later_deployment(hosting):
    hosting.style = "compose latest"
    abandoned = hosting.register("v1.0.0")
    registered = hosting.register("v1.1.0")
    hosting.deploy("v1.1.0")
    assert hosting.poll() == registered
    hosting.deploy("v1.2.0")
    assert hosting.poll().discovered
    assert Deployment.objects.get(pk=abandoned.pk).confirmed is False


@pytest.mark.parametrize("difference", [{"commit": "f" * 40}, {"image_digest": get_digest("other")}])
def test_contradicting_registration_is_unconfirmed_and_not_ambiguous(hosting, difference):
    hosting.style = "compose"
    hosting.deploy("v1.0.0", commit=get_commit("v1.0.0"))
    deployed = hosting.register("v1.0.0", reference="v1.0.0")
    other = hosting.register("v1.0.0", reference="v1.0.0", **difference)
    assert (other.confirmed, hosting.poll()) == (False, deployed)
    assert Deployment.objects.get(pk=deployed.pk).commit == get_commit("v1.0.0")
    assert get_by_identifier(hosting.environment, "v1.0.0") == deployed
    assert get_by_identifier(hosting.environment, str(other.pk)) == other


def test_version_of_two_confirmed_deployments_is_ambiguous(hosting):
    for _ in range(2):
        hosting.deploy("v1.0.0")
        hosting.register("v1.0.0")
    with pytest.raises(InvalidInputError) as error:
        get_by_identifier(hosting.environment, "v1.0.0")
    assert error.value.code == "ambiguous"


@pytest.mark.core
def test_unlisted_provider_id_waits_for_its_deployment(hosting):
    hosting.deploy("v1.0.0")
    first = hosting.poll()
    rebuild = hosting.register("v1.0.0", reference="dpl_2")
    assert (rebuild != first, rebuild.confirmed) == (True, False)
    hosting.deploy("v1.0.0")
    assert hosting.poll() == rebuild


@pytest.mark.core
def test_second_release_cannot_take_a_registered_reference(hosting):
    hosting.deploy("v1.0.0")
    hosting.register("v1.0.0", reference="dpl_1")
    hosting.deploy("v1.1.0")
    with pytest.raises(ApplicationError) as error:
        hosting.register("v1.1.0", reference="dpl_1")
    assert (error.value.code, list_versions()) == ("already_there", ["v1.0.0"])


def test_retry_with_an_alias_returns_the_deployment(hosting):
    hosting.style = "compose"
    hosting.deploy("v1.0.0")
    first = hosting.register("v1.0.0", reference="v1.0.0")
    assert hosting.register("v1.0.0", reference="v1.0.0") == first
    with pytest.raises(ApplicationError):
        hosting.register("v1.0.0", reference=first.reference)


def test_repeat_supplies_only_what_is_missing(hosting):
    hosting.deploy("v1.0.0", author="ana", message="Add search")
    hosting.register("v1.0.0", commit="", flags=["search"])
    deployment = hosting.register("v1.0.0", good=True, flags=["other"])
    assert (deployment.good, deployment.flags) == (True, ["search"])
    assert (deployment.author, deployment.summary, deployment.commit) == ("ana", "Add search", get_commit("v1.0.0"))
    hosting.register("v1.0.0")
    assert Event.objects.filter(kind="deployment.registered").count() == 2


def test_repeat_can_add_a_reference_and_compensating_steps(hosting):
    migration = {"id": "0042", "kind": "destructive", "reversible": False}
    hosting.deploy("v1.0.0")
    hosting.register("v1.0.0", reference="run-1", migrations=[migration])
    assert {"run-1", "run-2"} <= set(hosting.register("v1.0.0", reference="run-2").aliases)
    deployment = hosting.register("v1.0.0", migrations=[migration | {"down": "Restore the table."}])
    assert deployment.migrations == [migration | {"down": "Restore the table."}]


def test_reused_reference_takes_no_details_from_another_commit(production):
    registration.register_deployment(production, by=SYSTEM, reference="main", version="main", commit="a" * 40)
    with pytest.raises(ApplicationError):
        registration.register_deployment(
            production, by=SYSTEM, reference="main", version="main", commit="b" * 40, good=True
        )
    assert Deployment.objects.get().good is None


def test_redeployed_release_can_be_registered_with_its_reference(hosting):
    hosting.style = "compose"
    first = hosting.deploy("v1.0.0")
    deployment = hosting.register("v1.0.0", reference="v1.0.0")
    hosting.deploy("v1.1.0")
    hosting.poll()
    hosting.live = first.reference
    hosting.poll()
    assert hosting.register("v1.0.0", reference="v1.0.0") == deployment


def test_registration_during_an_outage_is_merged_and_keeps_its_id(hosting, ivo):
    hosting.style = "compose latest"
    hosting.deploy("v1.0.0")
    discovered = hosting.poll()
    hosting.problem = "Timed out."
    duplicate = hosting.register("v1.0.0", reference="run-17", good=True, migrations=MIGRATIONS)
    assert (duplicate != discovered, duplicate.confirmed) == (True, None)
    hosting.problem = ""
    live = hosting.poll()
    assert (live, live.version, live.good, list_versions()) == (discovered, "v1.0.0", True, ["v1.0.0"])
    assert set(LivePeriod.objects.values_list("deployment", flat=True)) == {live.pk}
    for name in (str(duplicate.pk), "run-17", discovered.version, get_commit("v1.0.0")):
        assert get_by_identifier(hosting.environment, name) == live
    answer = make_api_client(ivo).get(f"/api/v1/deployments/{duplicate.pk}").json()
    assert (answer["id"], answer["confirmed"], "run-17" in answer["aliases"]) == (str(live.pk), True, True)


@pytest.mark.parametrize("name", ["v1.0.0", "1.0.0", "release-1", get_commit("v1.0.0")[:8], get_digest("build 1")])
def test_listed_release_is_a_target_without_registration(hosting, name):
    hosting.style = "compose"
    entry = hosting.deploy("v1.0.0", minutes_ago=600, commit=get_commit("v1.0.0"))
    hosting.deploy("v1.1.0", minutes_ago=300)
    hosting.poll()
    assert identifiers.list_unstored_releases(hosting.environment) == [entry]
    target = get_by_identifier(hosting.environment, name)
    assert (target.reference, target.deployed_at, target.good) == (entry.reference, entry.created_at, None)
    assert identifiers.list_unstored_releases(hosting.environment) == []


def test_build_that_never_went_live_is_a_target_only_for_rolling_forward(hosting):
    hosting.style = "compose"
    earlier = hosting.deploy("v1.0.0", minutes_ago=600)
    live = hosting.deploy("v1.1.0", minutes_ago=300)
    hosting.deploy("v1.1.1", minutes_ago=20, served_production=False, ready=False)
    hosting.deploy("v1.1.2", minutes_ago=10, served_production=False, never_healthy=True)
    fix = hosting.deploy("v1.1.3", served_production=False)
    hosting.live = live.reference
    hosting.poll()
    assert identifiers.list_unstored_releases(hosting.environment) == [earlier]
    assert identifiers.list_unstored_builds(hosting.environment) == [fix]
    assert get_by_identifier(hosting.environment, fix.reference).version == "v1.1.3"
    assert identifiers.list_unstored_builds(hosting.environment) == []


@pytest.mark.core
@pytest.mark.parametrize("problem", ["", "Timed out."])
def test_unknown_target_is_refused(hosting, problem):
    hosting.deploy("v1.0.0")
    hosting.problem = problem
    with pytest.raises(InvalidInputError) as error:
        get_by_identifier(hosting.environment, "v0.9.0")
    assert (error.value.code, problem in error.value.message) == ("unknown_reference", True)


def test_unconfirmed_registration_is_shown_and_is_no_default_target(hosting, ivo, client):
    hosting.deploy("v1.0.0", minutes_ago=60)
    hosting.register("v1.0.0", good=True)
    body = {"service": "portal", "environment": "production", "version": "v1.1.0", "commit": "f" * 40, "good": True}
    answer = make_api_client(ivo).post("/api/v1/deployments", body, content_type="application/json").json()
    assert (answer["confirmed"], answer["live"]) == (False, False)
    hosting.deploy("v1.2.0")
    hosting.poll()
    assert get_default_target(hosting.environment, query_host=False).version == "v1.0.0"
    client.force_login(ivo.user)
    assert "Not seen live" in client.get("/services/portal/").content.decode()


def test_without_a_host_the_version_stands_in_for_the_reference(production):
    def register(commit):
        return registration.poll_and_register(production, by=SYSTEM, version="main", commit=commit)

    first, repeat, second = register("a" * 40), register("a" * 40), register("b" * 40)
    assert (first == repeat, first.reference, first.confirmed) == (True, "main", None)
    assert Environment.objects.get(pk=production.pk).live == second != first


def test_registration_does_not_inherit_a_rollback_on_the_time_alone(hosting):
    hosting.style = "compose latest"
    good = hosting.deploy("v1.0.0", minutes_ago=600)
    hosting.poll()
    hosting.deploy("v1.1.0", minutes_ago=5)
    bad = hosting.poll()
    hosting.live = good.reference
    hosting.poll()

    fix = hosting.register("v1.1.1")

    assert (fix.confirmed, fix.rolled_back_by) == (False, "")
    assert Deployment.objects.get(pk=bad.pk).rolled_back_by


def test_selecting_an_unregistered_release_fills_in_its_version(hosting, ivo, monkeypatch):
    monkeypatch.setattr("apps.releases.views.services.fetch_host_report", hosting.build_report)
    hosting.style = "compose"
    hosting.deploy("v1.0.0")
    browser = sign_in(ivo)
    url = f"/services/{hosting.environment.service.slug}/{hosting.environment.name}/deployments/new/"
    query = html.unescape(re.search(r'href="(\?reference=[^"]*)"', browser.get(url).text)[1])
    assert browser.get(url + query).context["form"]["version"].value() == "v1.0.0"
