"""Approval fixtures: a requester, approvers, a possible substitute and an environment."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import pytest
from django.test import Client

from apps.accounts.models import Organisation, Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle
from apps.deployments.models import Environment
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory

TWO_APPROVER_RULE: Mapping[str, Any] = {"all_of": ["founder", "client-success-lead"]}


@dataclass
class Team:
    """`rae` requests, `ava` (founder) and `cleo` (client success) approve, `ada` is a technical lead."""

    organisation: Organisation
    environment: Environment
    rae: Person
    ava: Person
    cleo: Person
    ada: Person

    def request_approval(self, rule: Mapping[str, Any] = TWO_APPROVER_RULE, **overrides: Any) -> ApprovalRequest:
        """Create an approval request as Rae, titled "Do it". By default Ava and Cleo must both approve."""
        defaults = {
            "organisation": self.organisation,
            "kind": "test.question",
            "title": "Do it",
            "url": "/",
            "requester": self.rae,
            "subject": self.environment,
            "environment": self.environment,
            "content": {"do": "it"},
            "rule": rule,
        }
        return lifecycle.request_approval(**{**defaults, **overrides})


def expire_recent_sign_in(browser: Client) -> None:
    """Backdate the sign-in by ten minutes."""
    session = browser.session
    session["account_authentication_methods"] = [
        {**method, "at": method["at"] - 600} for method in session["account_authentication_methods"]
    ]
    session.save()


@pytest.fixture
@shared_rows(max_age_seconds=300)
def team(transactional_db: None) -> Team:
    """The team, with committed permissions."""
    organisation = OrganisationFactory(slug="mavericks")
    people = {
        name: PersonFactory(organisation=organisation, name=name.capitalize(), roles=[role])
        for name, role in {
            "rae": "incident-commander",
            "ava": "founder",
            "cleo": "client-success-lead",
            "ada": "technical-lead",
        }.items()
    }
    environment = EnvironmentFactory(service=ServiceFactory(organisation=organisation, slug="portal"))
    return Team(organisation=organisation, environment=environment, **people)
