"""Concurrent requests, with real transactions and threads."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier
from typing import Any
from urllib.parse import urlsplit

import pytest
from django.db import connection
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, Person, Role, RoleAssignment
from apps.core.exceptions import ApplicationError
from apps.people.sign_in.first_administrator import create_link
from tests.accounts.factories import PersonFactory
from tests.accounts.support.scim import USER_SCHEMA, IdentityProvider
from tests.accounts.support.set_up import FORM
from tests.support.clients import make_api_client

pytestmark = pytest.mark.django_db(transaction=True)
NEW_PERSON_JSON = json.dumps({"email": "kim@harbour.example", "name": "Kim"})


def run_concurrently(*actions: Callable[[], Any]) -> list[Any]:
    """Run each action in a thread with its own database connection and return the results."""
    barrier = Barrier(len(actions))

    def run(action: Callable[[], Any]) -> Any:
        try:
            barrier.wait(10)
            return action()
        finally:
            connection.close()

    with ThreadPoolExecutor(len(actions)) as threads:
        return list(threads.map(run, actions))


def test_concurrent_requests_with_same_idempotency_key_create_once(ada: Person) -> None:
    client = make_api_client(ada)

    def send() -> int:
        headers = {"Idempotency-Key": "k1"}
        return client.post(
            "/api/v1/people", NEW_PERSON_JSON, content_type="application/json", headers=headers
        ).status_code

    status_counts = Counter(run_concurrently(*[send] * 8))
    assert status_counts[201] >= 1
    assert status_counts.keys() <= {201, 409}
    assert Person.objects.filter(email="kim@harbour.example").count() == 1


def test_concurrent_requests_with_same_email_create_one_person(ada: Person) -> None:
    client = make_api_client(ada)

    def send() -> int:
        return client.post("/api/v1/people", NEW_PERSON_JSON, content_type="application/json").status_code

    status_counts = Counter(run_concurrently(*[send] * 8))
    assert status_counts[201] == 1
    assert status_counts.keys() <= {201, 409, 422}
    assert Person.objects.filter(email="kim@harbour.example").count() == 1


def test_setup_link_accepts_only_one_concurrent_request() -> None:
    path = urlsplit(create_link()).path

    def send(number: int) -> Callable[[], int]:
        form = {**FORM, "slug": f"team-{number}", "email": f"a{number}@harbour.example"}
        return lambda: Client().post(path, form).status_code

    status_counts = Counter(run_concurrently(send(1), send(2), send(3)))
    assert status_counts == {302: 1, 404: 2}
    assert Organisation.objects.count() == 1


def test_two_admins_cannot_concurrently_demote_each_other(ada: Person) -> None:
    bea = PersonFactory(organisation=ada.organisation, roles=["admin"])
    admin = Role.objects.get(organisation=ada.organisation, slug="admin")

    def demote(person: Person, by: Person) -> Callable[[], str]:
        def action() -> str:
            try:
                lifecycle.revoke_role(person, admin, by=by)
            except ApplicationError:
                return "denied"
            return "revoked"

        return action

    assert sorted(run_concurrently(demote(bea, by=ada), demote(ada, by=bea))) == ["denied", "revoked"]
    assert RoleAssignment.objects.filter(role=admin).count() == 1


def test_concurrent_scim_requests_reassign_an_address_once(ada: Person, sam: Person) -> None:
    idp = IdentityProvider(ada)
    idp.send("delete", f"Users/{sam.pk}", status=204)

    def create_user(external_id: str) -> int:
        client = Client(headers={"Authorization": f"Bearer {idp.secret}"})
        body = {"schemas": [USER_SCHEMA], "userName": sam.email, "externalId": external_id}
        return client.post("/scim/v2/Users", body, content_type="application/scim+json").status_code

    assert sorted(run_concurrently(lambda: create_user("id-2"), lambda: create_user("id-3"))) == [201, 409]
    assert Person.objects.get(email=sam.email).user_id not in {None, sam.user_id}
