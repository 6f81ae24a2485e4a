"""While a restore replaces the schema, the requests that it breaks get 503."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from django.contrib.auth.decorators import login_not_required
from django.core.management import CommandError
from django.db import connection, transaction
from django.http import HttpRequest, HttpResponse
from django.test import Client
from django.urls import path

from apps.portal import urls
from apps.portal.backup import restore_lock
from apps.portal.database.pooler_check import open_raw_connection
from tests.support.waiting import wait_until

# What a request gets outside a restore: undefined_table, insufficient_privilege, lock_not_available, deadlock_detected.
STATUS_BY_SQLSTATE = {"42P01": 500, "42501": 500, "55P03": 409, "40P01": 409}


@login_not_required
def raise_sqlstate(request: HttpRequest, sqlstate: str) -> HttpResponse:
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute(f"DO $$ BEGIN RAISE EXCEPTION USING ERRCODE = '{sqlstate}'; END $$")
    return HttpResponse()


urlpatterns = [
    path("fail/<sqlstate>", raise_sqlstate),
    path("api/v1/fail/<sqlstate>", raise_sqlstate),
    *urls.urlpatterns,
]
handler500 = urls.handler500
pytestmark = [pytest.mark.django_db, pytest.mark.urls(__name__)]


@pytest.fixture
def running_restore() -> Iterator[None]:
    with restore_lock.hold_restore_lock():
        yield


@pytest.mark.parametrize("sqlstate", STATUS_BY_SQLSTATE)
def test_database_errors_are_503_only_during_a_restore(sqlstate: str) -> None:
    client = Client(raise_request_exception=False)
    with restore_lock.hold_restore_lock():
        page, api_response = client.get(f"/fail/{sqlstate}"), client.get(f"/api/v1/fail/{sqlstate}")
    assert (page.status_code, page["Retry-After"]) == (503, "2")
    assert (api_response.status_code, api_response.json()["code"]) == (503, "database_restoring")
    # This comes last, because a check that finds no restore holds a shared lock until the test's transaction ends.
    wait_until(lambda: not restore_lock.is_restore_running(), description="Postgres to release the lock")
    assert client.get(f"/api/v1/fail/{sqlstate}").status_code == STATUS_BY_SQLSTATE[sqlstate]


def test_other_responses_are_unchanged_during_a_restore(running_restore: None, client: Client) -> None:
    assert client.get("/api/v1/people").status_code == 401


def test_second_restore_is_rejected(running_restore: None, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(open_raw_connection("default")) as impatient_connection:
        impatient_connection.execute("SET lock_timeout = 1")
        monkeypatch.setattr(restore_lock, "open_raw_connection", lambda _alias: impatient_connection)
        with pytest.raises(CommandError, match="Another restore is running"), restore_lock.hold_restore_lock():
            pass
