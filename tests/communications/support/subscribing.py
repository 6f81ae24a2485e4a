"""Helpers shared by `test_subscriptions.py` and related tests."""

from __future__ import annotations

import pytest

from apps.status_pages.status_page import public_page
from apps.status_pages.subscribers import subscriptions
from tests.accounts.factories import PersonFactory
from tests.communications.support.worker import deliver_messages
from tests.db_snapshots import shared_rows
from tests.incidents.factories import create_production_environment
from tests.providers.factories import ConnectionFactory

ADA = "ada@agency.example"


@pytest.fixture
@shared_rows()
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")


@pytest.fixture
@shared_rows()
def mail(environment, provider_simulators):
    return ConnectionFactory(
        organisation=environment.organisation, simulators=provider_simulators, provider="resend", name="Mail"
    )


@pytest.fixture
@shared_rows()
def api_environment(environment):
    """Another component of the same status page."""
    return create_production_environment(environment.organisation, slug="api")


@pytest.fixture
def organisation(environment, api_environment, amy, mail):
    """An organisation with a public, two-component status page that accepts subscriptions."""
    names = {environment.pk: "The portal", api_environment.pk: "The API"}
    public_page.configure(environment.organisation, by=amy, open=True, intro="", names=names, email_connection=mail)
    return environment.organisation


def create_subscriptions(organisation, *addresses, **kwargs):
    return [
        subscriptions.confirm(subscriptions.request_subscription(organisation, email, **kwargs)) for email in addresses
    ]


def list_emails(simulators, to=ADA):
    """Return the emails sent to a recipient, oldest first."""
    stored_emails = simulators.state("resend")["mails"].values()
    return [email["sent"] for email in stored_emails if email["sent"]["to"] == [to]]


def deliver():
    while deliver_messages():
        pass
