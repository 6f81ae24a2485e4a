"""A server older than the minimum version is rejected. The tests raise the minimum above the test server."""

from __future__ import annotations

from io import StringIO
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.test import Client

from apps.portal.database import version
from apps.portal.monitoring import doctor


@pytest.fixture(autouse=True)
def unsupported_server(db: None, monkeypatch: pytest.MonkeyPatch) -> None:
    """Raise the minimum supported Postgres version above that of the test server."""
    monkeypatch.setattr(version, "MIN_POSTGRES_VERSION", version.major_version() + 1)


@pytest.mark.parametrize("command", [["prepare"], ["migrate", "--skip-checks"], ["restore", "--yes", "backup.tar"]])
def test_commands_fail_before_their_first_query(command: list[str], django_assert_num_queries: Any) -> None:
    with django_assert_num_queries(0), pytest.raises(CommandError) as exc_info:
        call_command(*command)
    assert str(exc_info.value) == version.version_error(version.major_version())


def test_readyz_is_503(client: Client) -> None:
    response = client.get("/readyz?for=pages")
    assert (response.status_code, response.json()["database"]) == (503, "unsupported")


def test_doctor_reports_an_error() -> None:
    message = version.version_error(version.major_version())
    assert doctor.Finding(doctor.ERROR, message) in list(doctor.run_checks())
    with pytest.raises((CommandError, SystemExit)):
        call_command("doctor", stdout=StringIO())
