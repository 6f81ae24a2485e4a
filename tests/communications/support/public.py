"""Helpers shared by `test_public_page.py` and related tests."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.status_pages.status_page import public_page
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import shared_rows
from tests.health.support.rounds import save_round

PAGE = "/status/motion/"


def create_probe_round(environment, *, failures=0, seconds_ago=0):
    save_round(environment, requests=4, failures=failures, at=timezone.now() - timedelta(seconds=seconds_ago))


@pytest.fixture
@shared_rows()
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")


@pytest.fixture
def open_status_page(environment, amy):
    return public_page.configure(
        environment.organisation, by=amy, open=True, intro="Hello", names={environment.pk: "The portal"}
    )
