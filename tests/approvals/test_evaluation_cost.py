"""A request can cover hundreds of environments, as the lift of an organisation's freeze does."""

from collections import Counter
from dataclasses import replace
from unittest.mock import MagicMock

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.accounts.baseline_entries import EntryKind
from apps.approvals.rules.configuration import Configuration
from apps.approvals.rules.evaluation import decide_policy
from apps.approvals.rules.matching import EnvironmentScope, Situation
from apps.deployments.freezes.lift_policy import LIFT_KIND
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory


@pytest.fixture
def organisation(db):
    return OrganisationFactory()


@pytest.fixture
def situation(organisation):
    service = ServiceFactory(organisation=organisation)
    connections = {"hosting": ConnectionFactory(organisation=organisation)}
    environments = [EnvironmentFactory(service=service, name=name, connections=connections) for name in ("eu", "us")]
    return Situation(LIFT_KIND, scopes=tuple(map(EnvironmentScope.from_environment, environments)))


def test_further_environments_add_only_their_kind(organisation, situation):
    configuration = Configuration.load(organisation.pk, [situation])

    counts = Counter(entry.kind for entry in configuration.entries)
    assert (counts[EntryKind.ENVIRONMENT], counts[EntryKind.CONNECTION], counts[EntryKind.NAMES]) == (2, 1, 0)


def test_decision_passes_over_the_entries_once(organisation, situation):
    configuration = Configuration.load(organisation.pk, [situation])
    entries = MagicMock()
    entries.__iter__.return_value = configuration.entries

    decide_policy(replace(configuration, entries=entries), situation, None)

    assert entries.__iter__.call_count == 1


def test_many_environments_are_read_with_one_selector(organisation, situation, monkeypatch):
    expected = Configuration.load(organisation.pk, [situation]).entries
    monkeypatch.setattr("apps.approvals.rules.configuration.MAX_SEPARATE_SCOPES", 1)

    with CaptureQueriesContext(connection) as queries:
        assert Configuration.load(organisation.pk, [situation]).entries == expected

    assert sum(query["sql"].count('"kind": "environment"') for query in queries) == 1
