"""`@shared_rows()` gives every test the same rows and objects as running the fixture, and leaves nothing behind."""

import pytest

from apps.accounts.models import Organisation, Person
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows

# Within each mode, the first case builds the rows and the others restore them.
CASES = [
    pytest.param(number, marks=pytest.mark.django_db(transaction=commits), id=f"commits={commits}-{number}")
    for commits in (False, True)
    for number in range(3)
]


@pytest.fixture
@shared_rows()
def organisation() -> Organisation:
    return OrganisationFactory(slug="shared", name="Before")


@pytest.fixture
@shared_rows()
def member(organisation: Organisation) -> Person:
    organisation.name = "After"
    organisation.save()
    return PersonFactory(organisation=organisation, name="Mia", roles=["admin"])


@pytest.fixture
def renamed_organisation(organisation: Organisation, number: int) -> None:
    Organisation.objects.update(slug=f"renamed-{number}")


@pytest.fixture
@shared_rows()
def stored_slug(organisation: Organisation) -> str:
    return Organisation.objects.get().slug


@pytest.fixture
@shared_rows()
def numbered_organisation(number: int) -> Organisation:
    return OrganisationFactory(slug=f"number-{number}")


@pytest.mark.parametrize("number", CASES)
def test_each_test_gets_unchanged_rows_and_objects(organisation: Organisation, member: Person, number: int) -> None:
    assert member.organisation is organisation
    assert organisation.name == Organisation.objects.get().name == "After"
    assert member.name == Person.objects.get().name == "Mia"
    member.name = "Changed"
    member.save()

    PersonFactory(organisation=organisation)
    sequence = list(Event.objects.order_by("seq").values_list("seq", flat=True))
    assert sequence == list(range(1, len(sequence) + 1))


@pytest.mark.parametrize("number", CASES)
def test_rows_of_unrequested_fixtures_are_absent(organisation: Organisation, number: int) -> None:
    assert organisation.name == Organisation.objects.get().name == "Before"
    assert not Person.objects.exists()


@pytest.mark.parametrize("number", CASES)
def test_fixture_runs_again_after_an_unshared_query(renamed_organisation: None, stored_slug: str, number: int) -> None:
    assert stored_slug == f"renamed-{number}"


@pytest.mark.parametrize("number", CASES)
def test_other_arguments_get_other_rows(numbered_organisation: Organisation, number: int) -> None:
    assert Organisation.objects.get().slug == f"number-{number}"


def test_database_is_empty_without_fixtures(db: None) -> None:
    assert not Organisation.objects.exists()
    assert not Event.objects.exists()
