"""One ranking decides which of a rollback target's risks is shown."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from apps.chat.proposal_form import build_proposal_form
from apps.deployments.models import Deployment, Environment, ImageReport, ImageState
from apps.health.path_types import PathState
from apps.releases.targets import Trial, list_targets, store_mismatches
from apps.releases.targets.trial_results import PathComparison, PathOutcome
from apps.rollbacks.planning import RiskCode, find_worst_risks
from apps.rollbacks.planning.target_risk import TargetRisk
from apps.rollbacks.views.proposal_panel import list_target_risks
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.html import compact_html
from tests.releases.support.release_verdicts import create_scoped_user
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.rolled_back_releases import get_form_html
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.django_db

DROP_COLUMN = {"id": "0042_drop_note", "kind": "breaking", "reversible": False}


def deploy_releases(later_count, *, hours_ago=48, good=True):
    """Return v1, which is followed by `later_count` releases."""
    environment = EnvironmentFactory()
    target = DeploymentFactory(environment=environment, version="v1", hours_ago=hours_ago, good=good)
    for index in range(later_count):
        DeploymentFactory(environment=environment, version=f"v{index + 2}", hours_ago=later_count - index)
    return target


def load_target(deployment):
    environment = Environment.objects.get(pk=deployment.environment_id)
    targets = list_targets(environment, query_host=False)
    return environment, next(target for target in targets if target.deployment == deployment)


def find_risk(deployment):
    environment, target = load_target(deployment)
    return find_worst_risks(environment, [target])[deployment.pk]


def store_failed_trial(target):
    failing = PathOutcome(state=PathState.FAILING, status=500, detail="It returned HTTP 500.")
    paths = [PathComparison(path="/", live=PathOutcome(state=PathState.PASSING), target=failing)]
    trial = Trial(checked_at=timezone.now(), live_version="v6", target_version="v1", paths=paths)
    Deployment.objects.filter(pk=target.pk).update(stored_trial=trial.model_dump(mode="json"))
    Environment.objects.filter(pk=target.environment_id).update(tries_target=True)


def test_each_worse_risk_replaces_the_one_before():
    target = deploy_releases(5)
    stored = Deployment.objects.filter(pk=target.pk)
    assert find_risk(target).message == "v1 is 5 releases behind the live one."

    report = ImageReport(ImageState.TAG_MOVED, image="shop:v1", checked_at=timezone.now())
    stored.update(images=[{"name": "shop:v1"}], stored_image_report=report.to_json())
    assert find_risk(target).code == RiskCode.IMAGE_AT_RISK
    store_failed_trial(target)
    assert find_risk(target).code == RiskCode.TRIAL_FAILED

    Deployment.objects.filter(version="v4").update(migrations=[DROP_COLUMN])
    risk = find_risk(target)
    assert risk.code == RiskCode.SCHEMA_INCOMPATIBLE
    assert "0042_drop_note" in risk.message

    stored.update(usable=False, usable_reason="The host deleted it.", checked_at=timezone.now())
    assert find_risk(target).code == RiskCode.UNAVAILABLE


@pytest.mark.parametrize(("days", "code"), [(1, None), (30, None), (91, RiskCode.STALE)])
def test_previous_release_may_be_older(days, code):
    risk = find_risk(deploy_releases(1, hours_ago=days * 24))
    assert (risk and risk.code) == code


def test_target_that_every_later_release_was_rolled_back_to_is_not_stale():
    target = deploy_releases(5)
    between = Deployment.objects.exclude(version__in=["v1", "v6"])
    between.update(rolled_back_by="RB-1", rolled_back_to=target)
    assert find_risk(target) is None
    between.filter(version="v3").update(rolled_back_by="", rolled_back_to=None)
    assert find_risk(target).code == RiskCode.STALE


def test_trial_against_an_earlier_live_release_is_ignored():
    target = deploy_releases(1)
    store_failed_trial(target)
    assert find_risk(target).code == RiskCode.TRIAL_FAILED
    DeploymentFactory(environment=target.environment, version="v3")
    assert find_risk(target) is None


def test_mismatch_with_an_earlier_live_release_is_ignored():
    target = deploy_releases(1)
    store_mismatches(Environment.objects.get(pk=target.environment_id), target, ["The port has moved."])
    assert find_risk(target).code == RiskCode.MISMATCH
    DeploymentFactory(environment=target.environment, version="v3")
    assert find_risk(target) is None


@pytest.mark.parametrize(("plan", "codes"), [(None, [RiskCode.MISMATCH]), ({"steps": []}, [])])
def test_form_does_not_repeat_the_mismatches_of_its_plan(plan, codes):
    risk = TargetRisk(RiskCode.MISMATCH, "The port has moved.")
    assert [row.code for row in list_target_risks(SimpleNamespace(plan=plan), risk)] == codes


def test_missing_migration_reports_are_a_risk_only_with_a_sign_of_a_database():
    target = deploy_releases(2)
    assert find_risk(target) is None
    Deployment.objects.filter(version="v2").update(migrations=[{**DROP_COLUMN, "kind": "additive"}])
    assert find_risk(target).code == RiskCode.SCHEMA_UNKNOWN


def test_target_without_a_database_or_a_history_needs_no_query(django_assert_num_queries):
    environment, target = load_target(deploy_releases(5))
    assert not environment.connected_roles
    with django_assert_num_queries(0):
        assert find_worst_risks(environment, [target])[target.deployment.pk].code == RiskCode.STALE


def test_pages_and_forms_show_the_worst_risk_and_only_internal_users_see_its_details(scenario):
    scenario.publish(ONLY_HOSTING)
    Deployment.objects.filter(pk=scenario.good.pk).update(deployed_at=F("deployed_at") - timedelta(days=100))
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[DROP_COLUMN])
    message = find_risk(scenario.good).message
    assert "0042_drop_note" in message

    browser = sign_in(scenario.rae)
    service_url = reverse("releases:service", args=[scenario.environment.service.slug])
    advice_url = reverse("rollbacks:advice", args=[scenario.incident.pk])
    pages = [compact_html(browser.get(url)) for url in (service_url, scenario.incident.get_absolute_url(), advice_url)]
    assert message in pages.pop(1)  # the incident page recommends a fix, so it shows no target
    for page in pages:
        assert message in page.split('data-target-risk="schema_incompatible"')[1][:600]
    assert message.rstrip(".") in get_form_html(scenario).split('data-part="risks"')[1]
    advice = make_api_client(scenario.rae).get(f"/api/v1/incidents/{scenario.incident.pk}/advice").json()
    assert advice["target"]["risk"] == {"code": "schema_incompatible", "message": message}
    form = build_proposal_form(scenario.rae, scenario.incident, {})
    field = next(field for field in form.fields if field.name == "target")
    assert field.help.startswith(message)
    assert dict(field.options)[str(scenario.good.pk)].startswith("(Database at risk)")

    page = compact_html(sign_in(create_scoped_user(scenario.environment)).get(service_url))
    assert 'data-target-risk="schema_incompatible">Database at risk.<' in page
