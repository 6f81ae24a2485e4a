"""The audit log page: per-organisation verification status, and pagination."""

from __future__ import annotations

from django.test import Client

from apps.accounts.models import Organisation
from apps.people.audit_log import views
from apps.timeline.anchors.writer import write_due_anchors
from apps.timeline.audit import daily_check
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.timeline import forging


def get_audit_page(organisation: Organisation) -> str:
    """Return the audit log page as seen by an authorised member of the organisation."""
    person = PersonFactory(organisation=organisation, roles=["incident-commander"])
    client = Client()
    client.force_login(person.user, backend="django.contrib.auth.backends.ModelBackend")
    return client.get("/audit/").content.decode()


def test_page_shows_verified_after_daily_check(audited_org: Organisation) -> None:
    assert "Last verified" not in get_audit_page(audited_org)
    daily_check.run_if_due()
    assert "Last verified" in get_audit_page(audited_org)


def test_tampering_warning_is_shown_only_to_affected_organisation(audited_org: Organisation) -> None:
    other_org = OrganisationFactory()
    forging.record_events(other_org, 3)
    write_due_anchors()
    forging.rewrite(audited_org, 3, "nothing happened")
    daily_check.run_if_due()
    assert "Audit log verification failed" in get_audit_page(audited_org)
    assert "Last verified" not in get_audit_page(audited_org)
    assert "Audit log verification failed" not in get_audit_page(other_org)
    assert "Last verified" in get_audit_page(other_org)


def test_long_audit_log_links_to_earlier_events(audited_org: Organisation) -> None:
    forging.record_events(audited_org, views.PAGE_SIZE + 1)
    assert "Show older" in get_audit_page(audited_org)
