"""A deployment that a Compose hold would block is reported at the gate, on registration, on the page and by email."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.communications.email_retries import is_outdated
from apps.deployments.events import DEPLOYMENT_BLOCKED
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.personal_messages import RecipientChannels
from apps.providers.registry import get_provider
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.api.schemas import DeploymentResponse
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_sync import apply_host_report
from apps.releases.tracking.registration import register_deployment
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from rollback_portal.client.releases import format_registration
from rollback_portal.sdk.shared import runner_jobs
from tests.rollbacks.conftest import scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

__all__ = ["scenario"]

REASON = "To lift the hold, run rm /srv/shop/compose.override.yaml."


@pytest.fixture
def poll(scenario, monkeypatch):
    """Apply a runner's report in which the good release is live, with a hold if it has any details."""
    monkeypatch.setattr(RecipientChannels, "can_email", lambda *_: True)
    monkeypatch.setattr(runner_jobs, "get_runner", Mock())
    monkeypatch.setattr(runner_jobs.get_runner().get_status(), "name", "web-1")
    since = timezone.now().isoformat()

    def apply(**details):
        current = scenario.good.reference
        releases = [
            {"reference": current, "available": True},
            {"reference": "pulled", "version": "v8", "available": True, "served": False},
        ]
        hold = {"since": since, "reason": REASON, "blocked_release": "", **details} if details else None
        status = {"current": current, "detail": "", "releases": releases, "hold": hold}
        monkeypatch.setattr(runner_jobs, "read_from_runner", lambda *_: status)
        live, pin = get_provider("compose").live_and_pinned(Mock(settings={"target": "shop"}))
        deployments = {deployment.reference: deployment for deployment in live.deployments}
        scenario.environment.refresh_from_db()
        report = HostReport("Docker Compose", timezone.now(), deployments, live, pin)
        return apply_host_report(scenario.environment, report)

    return apply


def count_new_notices() -> int:
    notices = Notification.objects.filter(deduplication_key__startswith="deployment-blocked:")
    earlier_count = notices.count()
    consume_events()
    return notices.count() - earlier_count


def list_blocked_versions() -> list[str]:
    return [event.details["version"] for event in Event.objects.filter(kind=DEPLOYMENT_BLOCKED.name).order_by("pk")]


def test_gate_and_page_give_the_step_until_the_hold_is_lifted(scenario, poll):
    client = sign_in(scenario.rae)
    for details in ({"blocked_images": ""}, {}):
        environment = poll(**details)
        for version, is_warned in (("v9", bool(details)), (scenario.good.version, False)):
            warnings = evaluate_gate(environment.service, environment, version).warnings
            assert any(REASON in warning for warning in warnings) == is_warned
        page = client.get(reverse("releases:service", args=[environment.service.slug]))
        assert (REASON in page.text) == bool(details)
    assert (list_blocked_versions(), count_new_notices()) == ([], 0)


def test_delayed_email_is_dropped_once_the_pin_is_lifted(scenario, poll):
    environment = poll(blocked_images="")
    register_deployment(environment, by=scenario.rae, version="v9")
    poll(blocked_images="")
    consume_events()
    email = Notification.objects.get(deduplication_key__startswith="deployment-blocked:", person=scenario.rae)
    email.last_error = "554 5.7.1 No"
    assert not is_outdated(email)
    environment.pins.update(lifted_at=timezone.now())
    assert is_outdated(email)


def test_registration_and_new_image_cause_one_email(scenario, poll):
    environment = poll(blocked_images="")
    deployment = register_deployment(environment, by=scenario.rae, version="v9")
    deployment.environment = poll(blocked_images="")
    response = DeploymentResponse.from_model(deployment, scenario.rae)
    assert REASON in response.verification.reason
    assert REASON in format_registration(response.model_dump())
    assert count_new_notices() > 0

    poll(blocked_images="shop:v9")
    poll(blocked_images="shop:v9")

    assert (list_blocked_versions(), count_new_notices()) == (["v9", "shop:v9"], 0)
    email = Notification.objects.get(person=scenario.rae, delivery_channel=PersonalChannel.MAIL)
    assert REASON in email.text


def test_archived_environment_is_not_announced(poll):
    environment = poll(blocked_images="shop:v9")
    environment.archived_at = timezone.now()
    environment.save(update_fields=["archived_at"])
    assert (list_blocked_versions(), count_new_notices()) == (["shop:v9"], 0)


def test_registration_says_nothing_about_a_host_that_was_not_asked():
    assert format_registration({"version": "v2", "reference": "job-2", "confirmed": None}) == "Registered v2 as job-2."
