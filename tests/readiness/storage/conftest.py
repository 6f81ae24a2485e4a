"""Fixtures for storing and scheduling readiness. The evaluation is replaced, so that a test chooses its results."""

from datetime import timedelta

import pytest
from django.db.models import F

from apps.readiness import checking, evaluation
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory

PASSED = CheckResult(CheckName.TARGET, ReadinessState.READY, "The target is v1.")
REJECTED_TOKEN = CheckResult(
    CheckName.CREDENTIALS,
    ReadinessState.NOT_READY,
    "Vercel rejected the token of “Billing”.",
    "credentials:1",
    Fix("Replace the token.", "/connections/", FixAction.VIEW_DETAILS),
)
TIMESTAMP_FIELDS = (
    "checked_at",
    "inputs_checked_at",
    "due_at",
    "first_requested_at",
    "last_requested_at",
    "throttled_until",
    "lease_expires_at",
)


class FakeEvaluation:
    """Returns `results`, after calling `side_effect` with the environment."""

    def __init__(self):
        self.results = [PASSED]
        self.side_effect = lambda environment: None
        self.environments = []

    def __call__(self, environment, **options):
        self.environments.append(environment)
        results = self.results
        self.side_effect(environment)
        return results


@pytest.fixture
def evaluate(monkeypatch):
    fake = FakeEvaluation()
    monkeypatch.setattr(evaluation, "evaluate", fake)
    return fake


@pytest.fixture
@shared_rows()
def environment(db):
    return EnvironmentFactory(service__slug="shop")


@pytest.fixture
@shared_rows()
def admin(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"])


def get_row(environment):
    return EnvironmentReadiness.objects.get(environment=environment)


def advance_time(**duration):
    """Move the timestamps of every readiness row into the past."""
    EnvironmentReadiness.objects.update(**{name: F(name) - timedelta(**duration) for name in TIMESTAMP_FIELDS})


def settle(*environments):
    """Leave the environments checked, with no unread event and no pending request."""
    consume_events()
    for environment in environments:
        checking.run_check(environment)
    consume_events()


def list_requested():
    return {row.environment for row in EnvironmentReadiness.objects.exclude(first_requested_at=None)}
