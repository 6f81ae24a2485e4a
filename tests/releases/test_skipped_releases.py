"""A release that a rollback only passed over is described as skipped, and is blocked like the one that it replaced."""

import pytest
from django.db import transaction
from django.utils import timezone

from apps.accounts.permissions import Visibility
from apps.deployments.services import lock_environment
from apps.releases.marking import mark_good
from apps.releases.targets import get_eligibility
from apps.releases.tracking.live_release import mark_rolled_back, set_live
from apps.releases.verdicts import get_verdict
from rollback_portal.client.verification import format_result
from tests.deployments.factories import DeploymentFactory
from tests.html import compact_html
from tests.releases.support.release_verdicts import _every_release_has_a_plan, check_gate, eu
from tests.support.clients import make_api_client, sign_in

__all__ = ["_every_release_has_a_plan", "eu"]


def deploy(environment, number, hours_ago):
    return DeploymentFactory(
        environment=environment, version=f"v{number}", commit=str(number) * 40, hours_ago=hours_ago
    )


@transaction.atomic
def roll_back(replaced, target, reference="RB-4"):
    set_live(lock_environment(target.environment), target, since=timezone.now(), source="host")
    mark_rolled_back(replaced, target, by=f"{reference} because of INC-2", for_incident=True)


def get_label(deployment):
    deployment.refresh_from_db()
    label = get_verdict(deployment).label
    assert get_eligibility(deployment).label == label
    return label


@pytest.fixture
def releases(production):
    return [deploy(production, number, hours_ago=5 - number) for number in (1, 2, 3)]


def test_skipped_release_is_named_so_on_the_page_at_the_gate_and_in_the_cli(production, releases, ivo):
    target, skipped, replaced = releases
    production.deployments.update(verification_state="verified")
    roll_back(replaced, target)

    assert (get_label(skipped), get_label(replaced)) == ("Skipped by RB-4", "Rolled back")
    assert check_gate(production, "v2").startswith("v2 was skipped by RB-4")
    assert check_gate(production, "v3").startswith("v3 was rolled back by RB-4")
    page = compact_html(sign_in(ivo).get("/services/portal/"))
    assert (page.count(">Skipped by RB-4<"), page.count(">Rolled back<")) == (2, 2)  # the matrix and the history

    query = {"service": "portal", "environment": "production", "version": "v2"}
    deployment = make_api_client(ivo).get("/api/v1/verification", query).json()
    assert (deployment["target_status"]["state"], deployment["target_status"]["eligible"]) == ("rolled_back", False)
    assert "Skipped by RB-4" in format_result(deployment)


def test_label_stays_when_the_replaced_release_is_cleared(releases, ivo):
    target, skipped, replaced = releases
    roll_back(replaced, target)
    mark_good(replaced, by=ivo, reason="The fault was in a dependency.")
    assert get_label(skipped) == "Skipped by RB-4"


def test_rollbacks_in_two_steps_skip_nothing(releases):
    first, second, third = releases
    roll_back(third, second)
    roll_back(second, first, "RB-5")
    assert (get_label(second), get_label(third)) == ("Rolled back", "Rolled back")


def test_earlier_deployment_of_the_replaced_release_was_not_skipped(production, releases):
    target, _skipped, replaced = releases
    roll_back(deploy(production, 3, hours_ago=1), target)
    assert get_label(replaced) == "Rolled back"


def test_other_environment_is_told_that_the_release_was_skipped(releases, eu, ivo):
    target, _skipped, replaced = releases
    elsewhere = deploy(eu, 2, hours_ago=1)
    roll_back(replaced, target)

    assert check_gate(eu, "v2").startswith("v2 was skipped in production by RB-4")
    assert "v2 was skipped by a rollback in production" in compact_html(sign_in(ivo).get("/services/portal/"))
    elsewhere.refresh_from_db()
    redacted = get_verdict(elsewhere).redact(Visibility(environments=frozenset({eu.pk})))
    assert redacted.describe() == "skipped by a rollback in another environment"
    assert redacted.label == get_eligibility(elsewhere).label == "Skipped by a rollback"


def test_skipped_release_that_is_live_elsewhere_is_not_called_known_bad(releases, eu, ivo):
    target, _skipped, replaced = releases
    deploy(eu, 2, hours_ago=1)
    eu.deployments.update(verification_state="verified")
    roll_back(replaced, target)

    assert ">Known bad<" not in compact_html(sign_in(ivo).get("/services/portal/"))
