"""Which certificates are trusted, and the warnings before one expires."""

import ssl
from datetime import timedelta
from pathlib import Path

import pytest
from django.utils import timezone

from apps.checks import probe
from apps.checks.certificates import Certificate, get_expiring_certificates
from apps.checks.models import Probe
from apps.checks.monitoring_preview import preview_monitoring
from apps.deployments.models import MonitoringChange
from apps.deployments.services import change_environment
from apps.health.conditions import describe_condition
from apps.health.probes import probe_url
from apps.notifications.models import Notification
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.adapters.sql.client import _ca_bundle_path
from rollback_portal.runner.network import tls
from rollback_portal.runner.network.edge_failures import TLS_CAUSES
from rollback_portal.sdk import http_client
from tests.accounts.factories import PersonFactory
from tests.checks.support.probing import probe_environment
from tests.checks.support.tls_site import HOST, tls_site
from tests.incidents.factories import create_production_environment
from tests.support.clients import sign_in

__all__ = ["tls_site"]

pytestmark = pytest.mark.core


@pytest.fixture
def production(db, tls_site):
    """Production, whose 90-day certificate has two days left."""
    tls_site.context = tls_site.create_context("expiring", start_days=-88, days=90)
    environment = create_production_environment(public_url=tls_site.url)
    Probe.objects.create(organisation=environment.organisation, environment=environment, next_at=timezone.now())
    return environment


@pytest.mark.parametrize(("lifetime_days", "warning_hours"), [(365, 336), (90, 336), (6, 24), (0.5, 2)])
def test_warning_period_shrinks_with_the_lifetime(lifetime_days, warning_hours):
    now = timezone.now()
    certificate = Certificate.from_validity(HOST, tls.Validity(now - timedelta(days=lifetime_days), now))
    assert now - certificate.renew_by == timedelta(hours=warning_hours)


def test_expiring_certificate_is_announced_once_and_shown_until_renewed(production, tls_site):
    admin = PersonFactory(organisation=production.organisation, roles=["admin"])
    browser = sign_in(admin)
    for _ in range(2):
        assert probe_environment(production).failures == 0
        consume_events()

    assert Notification.objects.filter(person=admin, deduplication_key__startswith="certificate-expiry").count() == 1
    assert f"certificate of {HOST}" in browser.get("/").text
    assert 'data-warning="certificate_expiring"' in browser.get(f"/services/{production.service.slug}/").text
    assert preview_monitoring(production, by=admin, change=MonitoringChange()).warnings

    tls_site.repair()  # with a certificate that lasts a week
    probe_environment(production)
    assert not get_expiring_certificates([production.pk])
    assert not preview_monitoring(production, by=admin, change=MonitoringChange()).warnings


def test_warning_ends_with_the_public_url(production):
    probe_environment(production)
    assert get_expiring_certificates([production.pk])
    change_environment(production, by=SYSTEM, public_url="")
    assert not get_expiring_certificates([production.pk])


def test_paused_checks_look_again_when_renewal_is_due(production, tls_site):
    tls_site.repair()
    probe_environment(change_environment(production, by=SYSTEM, monitoring=MonitoringChange(is_continuous=False)))
    renew_by, hour = Probe.objects.get().certificate_renew_by, timedelta(hours=1)

    claims = [probe.claim_due_environments(renew_by + hours * hour, 1) for hours in (-1, 0, 1, 7)]

    assert claims == [[], [production], [], [production]]
    assert not get_expiring_certificates([production.pk])


@pytest.mark.parametrize(
    ("cause", "present", "past"),
    [
        ("certificate_expired", "The certificate of {} has expired.", "The certificate of {} had expired."),
        ("certificate_untrusted", "The certificate of {} is not trusted.", "The certificate of {} was not trusted."),
        ("dns", "The DNS lookup for {} failed.", "The DNS lookup for {} failed."),
    ],
)
def test_condition_names_the_host_and_the_cause(production, tls_site, cause, present, past):
    tls_site.fail_with(cause)
    probe_environment(production)

    condition = production.conditions.get()
    assert describe_condition(condition) == present.format(HOST)
    assert describe_condition(condition, is_current=False) == past.format(HOST)


def test_condition_names_the_host_that_a_redirect_leads_to(production, tls_site):
    tls_site.redirects["/"] = tls_site.url.replace(HOST, f"www.{HOST}")
    probe_environment(production)

    assert describe_condition(production.conditions.get()) == f"The certificate of www.{HOST} is for another host name."


def test_system_store_is_trusted_together_with_ssl_cert_file(tls_site, monkeypatch):
    tls_site.fail_with("certificate_untrusted")
    assert TLS_CAUSES[18] in probe_url(tls_site.url, None).error

    system_bundle = tls_site.trust_store.with_stem("untrusted")
    monkeypatch.setattr(tls, "SYSTEM_BUNDLES", [str(system_bundle)])
    http_client._get_transport.cache_clear()
    assert not probe_url(tls_site.url, None).failed
    tls_site.repair()
    assert not probe_url(tls_site.url, None).failed


@pytest.mark.parametrize("is_set", [True, False])
def test_ssl_cert_file_replaces_the_system_store_for_postgres_and_runners(tls_site, monkeypatch, is_set):
    tls_site.fail_with("certificate_untrusted")
    system_bundle = tls_site.trust_store.with_stem("untrusted")
    monkeypatch.setattr(tls, "SYSTEM_BUNDLES", [str(system_bundle)])
    if not is_set:
        monkeypatch.delenv("SSL_CERT_FILE")

    with _ca_bundle_path("") as path:
        trusted = Path(path).read_bytes()
    added_count = (
        tls.create_context("").cert_store_stats()["x509"] - ssl.create_default_context().cert_store_stats()["x509"]
    )

    assert (trusted == tls_site.trust_store.read_bytes()) is is_set
    assert (system_bundle.read_bytes() in trusted, added_count) == ((False, 0) if is_set else (True, 1))
