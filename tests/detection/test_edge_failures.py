"""Who is told about a certificate or DNS failure, and what a trigger does during one."""

from datetime import timedelta

import pytest
from django.core import mail
from django.utils import timezone

from apps.communications.releases.unreachable_sites import announce_unreachable_sites
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.recent_changes import list_recent_changes
from tests.checks.support.probing import probe_environment
from tests.checks.support.tls_site import tls_site
from tests.communications.fixtures import lost_signal
from tests.communications.support.worker import deliver_messages
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve

__all__ = ["lost_signal", "tls_site"]


@pytest.mark.usefixtures("lost_signal")
def test_email_and_chat_name_the_cause_once(calm_scenario, tls_site):
    environment = calm_scenario.environment
    environment.public_url = tls_site.url
    tls_site.fail_with("certificate_expired")
    for _ in range(3):
        probe_round = probe_environment(environment)
        announce_unreachable_sites()
    deliver_messages()
    recipients = [email.to[0] for email in mail.outbox if probe_round.detail in email.body]
    assert len(recipients) == len(set(recipients)) > 0
    assert Notification.objects.filter(deduplication_key__startswith="unreachable:", person=None).count() == 1


@pytest.mark.parametrize("cause", ["certificate_expired", "dns"])
def test_user_reports_start_a_rollback_only_once_the_application_fails(calm_scenario, watch, tls_site, cause):
    environment = calm_scenario.environment
    Environment.objects.filter(pk=environment.pk).update(public_url=tls_site.url)
    environment.refresh_from_db()
    pre_approve(calm_scenario, watch)
    tls_site.fail_with(cause)
    file_reports(calm_scenario)
    poll_watch_now(watch)
    assert list_recent_changes(Incident.objects.active().get()).suggestion.action == "fix_tls_or_dns"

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
