"""A statement works however long its lists are."""

from uuid import uuid4

import pytest
from django.db import connection
from django.utils import timezone

from apps.portal.database import parameter_limit
from apps.portal.database.parameter_limit import MAX_BOUND_PARAMETERS
from apps.status_pages.models import Subscription
from tests.accounts.factories import PersonFactory

pytestmark = pytest.mark.django_db
SQL_SYNTAX = "o'brien\\%s%%$1'); --@example.com"


def test_long_list_is_read_updated_and_deleted() -> None:
    organisation = PersonFactory().organisation
    listed, other = (
        Subscription.objects.create(organisation=organisation, email=email, requested_at=timezone.now())
        for email in (SQL_SYNTAX, "other@example.com")
    )
    matches = Subscription.objects.filter(email__in=[*map(str, range(MAX_BOUND_PARAMETERS)), SQL_SYNTAX])
    assert list(matches.iterator()) == [listed]
    assert matches.update(paused_at=timezone.now(), muted_incident_ids=[other.pk]) == 1
    assert Subscription.objects.get(muted_incident_ids=[other.pk]) == listed
    matches.delete()
    assert list(Subscription.objects.all()) == [other]


def test_large_batch_is_inserted() -> None:
    organisation, now, incident_id = PersonFactory().organisation, timezone.now(), uuid4()
    rows = [
        Subscription(organisation=organisation, email=str(number), requested_at=now, muted_incident_ids=[incident_id])
        for number in range(MAX_BOUND_PARAMETERS // len(Subscription._meta.concrete_fields) + 1)
    ]
    Subscription.objects.bulk_create(rows)
    assert Subscription.objects.filter(requested_at=now, muted_incident_ids=[incident_id]).count() == len(rows)


@pytest.mark.parametrize(("count", "is_bound"), [(MAX_BOUND_PARAMETERS, True), (MAX_BOUND_PARAMETERS + 1, False)])
def test_only_a_statement_over_the_limit_is_bound_by_the_client(count: int, is_bound: bool) -> None:
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT current_query(), cardinality(ARRAY[{', '.join(['%s'] * count)}])", [7] * count)
        statement, length = cursor.fetchone()
    assert ("$1" in statement, length) == (is_bound, count)


def test_connecting_inside_another_wrapper_keeps_the_fallback() -> None:
    other = connection.copy()
    with other.execute_wrapper(print):
        parameter_limit.install(other)
        parameter_limit.install(other)
    assert other.execute_wrappers == [parameter_limit._execute]
