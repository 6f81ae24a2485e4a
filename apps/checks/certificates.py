"""Tracks when the certificates of monitored sites expire.

A certificate is expiring only once it has been seen after it was due for renewal. Time alone proves nothing, because
it may have been renewed since the last check.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple
from urllib.parse import urlsplit
from uuid import UUID

from django.db import transaction
from django.db.models import F, Q
from django.db.models.functions import Now
from django.utils import timezone

from apps.checks import events
from apps.checks.models import Probe
from apps.core.array_lookups import match_ids
from apps.deployments.models import Environment
from apps.health.probes import PathResult
from apps.timeline.audit_log import SYSTEM, record_event
from rollback_portal.runner.network.tls import Validity
from rollback_portal.sdk.check_support import EXPIRY_WARNING_PERIOD

WARNING_SHARE = 1 / 6  # of the lifetime; ACME clients typically renew with a third left
RECHECK_INTERVAL = timedelta(hours=6)  # while checks are paused
RENEWAL_ADVICE = "Renew it, or repair its automatic renewal."
HAS_CURRENT_URL = Q(certificate_public_url=F("environment__public_url"))
WAS_WARNED = Q(certificate_warned_at__gte=F("certificate_renew_by"))


class Certificate(NamedTuple):
    host: str
    expires_at: datetime
    renew_by: datetime

    @classmethod
    def from_validity(cls, host: str, validity: Validity) -> Certificate:
        warning_period = min(EXPIRY_WARNING_PERIOD, (validity.expires_at - validity.starts_at) * WARNING_SHARE)
        return cls(host, validity.expires_at, validity.expires_at - warning_period)

    @classmethod
    def from_probe(cls, probe: Probe) -> Certificate | None:
        if probe.certificate_expires_at is None or probe.certificate_renew_by is None:
            return None
        return cls(probe.certificate_host, probe.certificate_expires_at, probe.certificate_renew_by)

    @property
    def summary(self) -> str:
        if self.expires_at <= timezone.now():
            return f"The certificate last seen at {self.host} expired on {format_time(self.expires_at)}."
        return f"The certificate of {self.host} expires on {format_time(self.expires_at)}."


class CertificateReading(NamedTuple):
    environment: Environment
    certificate: Certificate
    at: datetime


def format_time(at: datetime) -> str:
    return f"{at:%-d %B %Y at %H:%M} UTC"


def find_certificate(results: Iterable[PathResult]) -> Certificate | None:
    """Return the certificate that is first due for renewal. A redirect can lead to a second one."""
    certificates = [
        Certificate.from_validity(urlsplit(hop.url).hostname or "", hop.response.certificate)
        for result in results
        for hop in result.chain.hops
        if hop.response and hop.response.certificate
    ]
    return min(certificates, key=lambda certificate: certificate.renew_by, default=None)


def match_due_recheck(now: datetime | None) -> Q:
    """Match the probes that need a round even if checks are paused, to see whether the certificate was renewed."""
    is_unchecked = Q(next_at__lte=F("certificate_renew_by")) | Q(next_at__lte=(now or Now()) - RECHECK_INTERVAL)
    return Q(certificate_renew_by__lte=now or Now()) & is_unchecked & HAS_CURRENT_URL


def record_certificates(readings: Sequence[CertificateReading]) -> None:
    """Store each new certificate, and record one event if it is expiring. One query unless something has changed."""
    readings_by_id = {reading.environment.pk: reading for reading in readings}
    for probe in Probe.objects.filter(environment__in=list(readings_by_id)):
        environment, certificate, at = reading = readings_by_id[probe.environment_id]
        if Certificate.from_probe(probe) != certificate or probe.certificate_public_url != environment.public_url:
            Probe.objects.filter(pk=probe.pk).update(
                certificate_public_url=environment.public_url,
                certificate_host=certificate.host,
                certificate_expires_at=certificate.expires_at,
                certificate_renew_by=certificate.renew_by,
            )
        was_warned = probe.certificate_warned_at and probe.certificate_warned_at >= certificate.renew_by
        if at >= certificate.renew_by and not was_warned:
            _record_expiry(probe, reading)


@transaction.atomic
def _record_expiry(probe: Probe, reading: CertificateReading) -> None:
    unchanged = Probe.objects.filter(pk=probe.pk, certificate_warned_at=probe.certificate_warned_at)
    claimed_count = unchanged.update(certificate_warned_at=reading.at)
    if claimed_count:  # otherwise another worker was first
        record_event(
            events.CERTIFICATE_EXPIRY_DETECTED,
            reading.environment,
            by=SYSTEM,
            environment=str(reading.environment),
            host=reading.certificate.host,
            date=format_time(reading.certificate.expires_at),
        )


def get_expiring_certificates(environment_ids: Collection[UUID]) -> dict[UUID, Certificate]:
    """Return the certificates that are overdue for renewal, by environment. One query."""
    probes = Probe.objects.filter(
        match_ids("environment_id", environment_ids), WAS_WARNED, HAS_CURRENT_URL, environment__archived_at=None
    )
    return {probe.environment_id: certificate for probe in probes if (certificate := Certificate.from_probe(probe))}
