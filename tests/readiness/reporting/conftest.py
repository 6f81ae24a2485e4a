"""Fixtures for testing how check results are reported, whichever check produced them."""

from __future__ import annotations

import pytest

from apps.accounts import grants
from apps.readiness import checking
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.conftest import _fast_password_hasher, ada, ivo, mallory, mavericks, production, sam

__all__ = ["_fast_password_hasher", "ada", "ivo", "mallory", "mavericks", "production", "sam"]

PASSING = CheckResult(CheckName.TARGET, ReadinessState.READY, "The target is available.")


def build_failure(name=CheckName.CREDENTIALS, state=ReadinessState.NOT_READY, cause="token", message="Token rejected."):
    return CheckResult(name, state, message, cause, Fix("Replace the token.", "/connections/", FixAction.VIEW_DETAILS))


def create_scoped_person(environment, *permissions):
    role = RoleFactory(organisation=environment.organisation, slug="crew", name="Crew")
    role.group = grants.create_group(role)
    role.save()
    grant(role, *permissions, environment=environment)
    return PersonFactory(organisation=environment.organisation, roles=["crew"])


@pytest.fixture
def store_check(monkeypatch):
    """Return a function that stores a check with these failures."""

    def run(environment, *failures):
        with monkeypatch.context() as patch:
            patch.setattr("apps.readiness.evaluation.evaluate", lambda *args, **kwargs: [PASSING, *failures])
            checking.run_check(environment)

    return run
