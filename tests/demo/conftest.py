"""Fixtures that make the test instance a demo."""

from pathlib import Path
from typing import Any

import pytest
from django.contrib.auth.hashers import make_password

from apps.accounts import lifecycle
from apps.accounts.models import Person
from apps.demo.seed import MAIN_TEAM, get_or_create_password
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory


@pytest.fixture
def demo_password(settings: Any, tmp_path: Path) -> str:
    """Switch to demo mode and return the shared password."""
    settings.MODE, settings.DATA_DIR, settings.ROOT_URLCONF = "demo", tmp_path, "tests.demo.urls"
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
    settings.ALLOWED_HOSTS = ["*"]
    return get_or_create_password(tmp_path)


@pytest.fixture
def demo_people(db: None, demo_password: str) -> dict[str, Person]:
    """Some of the main team's seeded people, by role."""
    organisation = OrganisationFactory(slug=MAIN_TEAM.slug, name=MAIN_TEAM.name)
    return {
        role: lifecycle.add_person(
            organisation,
            email=f"{role}@{MAIN_TEAM.slug}.example",
            name=MAIN_TEAM.people[role],
            roles=[role],
            password_hash=make_password(demo_password),
            by=SYSTEM,
        )
        for role in ("incident-commander", "stakeholder", "founder")
    }
