"""The fields of the API's responses about on-call schedules, business days, users and roles."""

from __future__ import annotations

from datetime import timedelta

from django.utils import timezone

from apps.accounts.models import Person
from tests.accounts.factories import PersonFactory
from tests.support.clients import make_api_client

JSON = "application/json"
PERSON_FIELDS = {"id", "email", "name", "active", "membership", "roles", "phone", "erased", "html_url"}


def test_on_call_schedule_includes_its_overrides(ada: Person) -> None:
    substitute = PersonFactory(organisation=ada.organisation, name="Tom")
    client = make_api_client(ada)
    page = client.put("/api/v1/on-call/primary", {"people": [str(ada.pk)]}, content_type=JSON).json()
    (rotation,) = page["items"]
    assert rotation["person"] == {"id": str(ada.pk), "name": ada.name, "email": ada.email, "phone": ada.phone}

    starts_at = timezone.now() + timedelta(hours=1)
    body = {"person": str(substitute.pk), "starts_at": starts_at, "ends_at": starts_at + timedelta(hours=1)}
    override = client.post("/api/v1/on-call/primary/overrides", body, content_type=JSON).json()
    assert override.keys() == {"id", "person", "starts_at", "ends_at", "reason"}

    (rotation,) = client.get("/api/v1/on-call").json()["items"]
    assert rotation["overrides"] == [override]
    shift = next(shift for shift in rotation["next"] if shift["replaces"])
    assert (shift["person"]["name"], shift["replaces"]["name"]) == ("Tom", ada.name)


def test_business_calendar_lists_custom_days_off(ada: Person) -> None:
    today = timezone.localdate()
    next_monday = (today + timedelta(days=7 - today.weekday())).isoformat()
    body = {"extra_days_off": [{"day": next_monday, "name": "Retreat"}]}
    response = make_api_client(ada).put("/api/v1/business-days", body, content_type=JSON)
    assert response.json() == {
        "region": "",
        "days_off": [{"day": next_monday, "name": "Retreat", "custom": True}],
        "extra_working_days": [],
    }


def test_user_is_returned_without_pending_changes(ada: Person) -> None:
    client = make_api_client(ada)
    person = client.get(f"/api/v1/people/{ada.pk}").json()
    assert person.keys() == PERSON_FIELDS
    assert client.post(f"/api/v1/people/{ada.pk}/invitation").json() == person


def test_erasure_returns_the_placeholder_user(ada: Person) -> None:
    leaver = PersonFactory(organisation=ada.organisation, name="Tom")
    person = make_api_client(ada).post(f"/api/v1/people/{leaver.pk}/erasure").json()
    assert person.keys() == PERSON_FIELDS | {"waits_for"}
    assert person["erased"] is True


def test_role_lists_its_members(ada: Person) -> None:
    role = make_api_client(ada).get("/api/v1/roles/admin").json()
    assert (role["people"], role["backup_approvers"], role["grants"]) == ([str(ada.pk)], [], [])
