"""Helpers shared by `test_release_verdicts.py` and related tests."""

from __future__ import annotations

import pytest

from apps.accounts import grants
from apps.accounts.models import Person
from apps.accounts.permission_codes import REGISTER_DEPLOYMENTS, SEE
from apps.deployments.models import Environment
from apps.readiness.deploy_gate import evaluate_gate
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory


@pytest.fixture(autouse=True)
def _every_release_has_a_plan(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("apps.readiness.deploy_gate.has_rollback_playbook", lambda *_: True)


@pytest.fixture
@shared_rows()
def eu(production: Environment) -> Environment:
    return EnvironmentFactory(service=production.service, name="eu")


@pytest.fixture
@shared_rows()
def us(production: Environment) -> Environment:
    return EnvironmentFactory(service=production.service, name="us")


@pytest.fixture
@shared_rows()
def staging(production: Environment) -> Environment:
    return EnvironmentFactory(service=production.service, name="staging", kind="staging")


@pytest.fixture
def tess(production: Environment) -> Person:
    return PersonFactory(organisation=production.organisation, roles=["technical-lead"])


def check_gate(environment: Environment, version: str = "v1.2.0", commit: str = "") -> str:
    """Return the gate's reasons, which are empty if the release passes."""
    return " ".join(evaluate_gate(environment.service, environment, version, commit).reasons)


def create_scoped_user(environment: Environment) -> Person:
    role = RoleFactory(organisation=environment.organisation, slug="crew", name="Crew")
    role.group = grants.create_group(role)
    role.save()
    grant(role, SEE, REGISTER_DEPLOYMENTS, environment=environment)
    return PersonFactory(organisation=environment.organisation, roles=["crew"])
