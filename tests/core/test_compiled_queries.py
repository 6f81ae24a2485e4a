"""A compiled query returns what its queryset would, and reuses nothing but its SQL."""

from uuid import UUID

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import transaction
from django.db.models.functions import Upper
from django.utils import timezone

from apps.accounts.models import Organisation, Role
from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.timeline.isolation import row_security
from tests.accounts.factories import OrganisationFactory

pytestmark = pytest.mark.core


def filter_roles(organisation_id: UUID, slug: str):
    roles = Role.objects.filter(slug=slug, organisation=organisation_id).annotate(heading=Upper("name"))
    return roles.select_related("organisation").prefetch_related("group")


fetch_roles = compiled_query(filter_roles)


def test_instances_equal_those_of_the_queryset(db, django_assert_num_queries):
    organisation = OrganisationFactory()
    (expected,), (role,) = filter_roles(organisation.pk, "admin"), fetch_roles(organisation.pk, "admin")

    with django_assert_num_queries(0):
        for pair in ((role, expected), (role.organisation, expected.organisation), (role.group, expected.group)):
            actual_values, expected_values = (vars(row) | {"_state": row._state.adding} for row in pair)
            assert actual_values == expected_values


def test_each_call_reads_the_present_rows_of_its_tenant(db):
    own, foreign = OrganisationFactory(), OrganisationFactory()
    assert fetch_roles(own.pk, "admin") != fetch_roles(foreign.pk, "admin")
    Role.objects.filter(slug="admin").update(name="Owner")

    row_security.set_tenant(own.pk)
    try:
        assert [role.heading for role in fetch_roles(own.pk, "admin")] == ["OWNER"]
        assert fetch_roles(foreign.pk, "admin") == []
    finally:
        row_security.clear_tenant()


def test_queryset_is_built_once_for_each_keyword_value(db):
    builds = []

    @compiled_query
    def fetch_slugs(slugs: list[str], *, flat: bool):
        builds.append(flat)
        return Role.objects.filter(EqualsAny("slug", slugs)).order_by("name").distinct().values_list("slug", flat=flat)

    OrganisationFactory()
    assert fetch_slugs([], flat=True) == []
    assert fetch_slugs(["admin", "%s'"], flat=True) == ["admin"]
    assert fetch_slugs(["admin"], flat=False) == [("admin",)]
    assert builds == [True, False]


def test_queryset_that_cannot_be_reused_is_rejected(db):
    def format_argument(slug: str):
        return Organisation.objects.filter(slug=f"{slug}-eu")

    def read_clock(slug: str):
        return Organisation.objects.filter(slug=slug, created_at__lt=timezone.now())

    def return_dictionaries(slug: str):
        return Organisation.objects.filter(slug=slug).values("name")

    for build in (format_argument, read_clock, return_dictionaries):
        with pytest.raises(ImproperlyConfigured):
            compiled_query(build)("shop")


def test_lock_needs_a_transaction_on_every_call(transactional_db):
    lock_roles = compiled_query(lambda: Role.objects.all().select_for_update())
    with transaction.atomic():
        assert lock_roles() == []
    with pytest.raises(transaction.TransactionManagementError):
        lock_roles()
