"""Who is told about a certificate or DNS failure, and what a trigger does during one."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.core import mail
from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment
from apps.detection.monitors.measurement import FAILED_CHECKS_SIGNAL
from apps.detection.response.cases import TriggerCase
from apps.detection.response.state import Evidence
from apps.health.conditions import describe_condition
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.playbooks.definition import Trigger
from apps.rollbacks.models import Rollback
from apps.status_pages.updates.fact_check import validate_text
from tests.checks.support.probing import probe_environment
from tests.checks.support.tls_site import tls_site
from tests.communications.fixtures import lost_signal
from tests.communications.support.worker import deliver_messages
from tests.detection.response.states import TRIGGER
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.detection.support.response import respond
from tests.incidents.support.suspects import get_recent_changes

__all__ = ["lost_signal", "tls_site"]


@pytest.mark.usefixtures("lost_signal")
def test_email_and_chat_name_the_cause_once(calm_scenario, tls_site):
    environment = calm_scenario.environment
    Environment.objects.filter(pk=environment.pk).update(public_url=tls_site.url)
    environment.refresh_from_db()
    tls_site.fail_with("certificate_expired")
    for _ in range(3):
        probe_environment(environment)
        respond(environment)
    deliver_messages()
    cause = describe_condition(environment.conditions.get(kind="certificate"))
    recipients = [email.to[0] for email in mail.outbox if cause in email.body]
    assert len(recipients) == len(set(recipients)) > 0
    assert Notification.objects.filter(deduplication_key__startswith="unreachable:", person=None).count() == 1


@pytest.fixture
def environment(calm_scenario, watch, tls_site):
    environment = calm_scenario.environment
    Environment.objects.filter(pk=environment.pk).update(public_url=tls_site.url)
    environment.refresh_from_db()
    pre_approve(calm_scenario, watch)
    return environment


@pytest.mark.usefixtures("environment")
def test_rollback_waits_for_approval_during_a_dns_failure(calm_scenario, watch, tls_site):
    tls_site.fail_with("dns")
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "awaiting_approval"


def test_update_cannot_claim_recovery_until_the_renewal(calm_scenario, watch, environment, tls_site):
    tls_site.fail_with("certificate_expired")
    file_reports(calm_scenario)
    poll_watch_now(watch)
    incident = Incident.objects.active().get()
    with pytest.raises(InvalidInputError) as raised:
        validate_text(incident, "public", "The site has recovered.")
    assert raised.value.code == "untrue"

    tls_site.repair()
    probe_environment(environment)
    validate_text(incident, "public", "The site has recovered.")


def test_user_reports_start_a_rollback_only_once_the_application_fails(calm_scenario, watch, environment, tls_site):
    tls_site.fail_with("certificate_expired")
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert get_recent_changes(Incident.objects.active().get()).caution.concern == "fix_tls_or_dns"

    tls_site.repair()
    environment.probe_rounds.update(at=timezone.now() - timedelta(minutes=30))  # the trigger still counts the reports
    probe_environment(environment)
    poll_watch_now(watch)
    assert not Rollback.objects.exists()

    tls_site.status = 502
    for _ in range(2):
        probe_environment(environment)
    poll_watch_now(watch)
    assert Rollback.objects.get().state == "queued"


def test_confirmed_errors_are_not_held_by_an_earlier_outage(watch, environment, tls_site):
    tls_site.fail_with("origin_certificate")
    probe_environment(environment)
    tls_site.status = 500
    watch.environment = environment
    case = TriggerCase(
        watch, replace(TRIGGER, since=timezone.now()), Trigger(signal=FAILED_CHECKS_SIGNAL, text="Checks fail")
    )
    incident = case.raise_alarm()
    assert (case.confirm(), case.check_edge(incident)) == (Evidence(), Evidence(incident_id=incident.pk))
