"""Postgres services that refuse functions, have their own storage or need `options` in the URL."""

import psycopg
import pytest
from django.db import DatabaseError, connection

from apps.portal.database.pooler_check import detect_pooler
from apps.portal.monitoring import doctor
from apps.rollbacks.engine import cluster_identity, restore_guard
from rollback_portal import environment as env
from tests.accounts.factories import OrganisationFactory

pytestmark = [pytest.mark.core, pytest.mark.django_db]


def fail_query(monkeypatch, name, sqlstate="55000"):
    monkeypatch.setattr(cluster_identity, name, f"DO $$ BEGIN RAISE SQLSTATE '{sqlstate}'; END $$")


@pytest.mark.parametrize("query", ["TIMELINE_SQL", "SYSTEM_IDENTIFIER_SQL"])
@pytest.mark.parametrize("sqlstate", ["55000", "0A000", "42501"])
def test_refused_function_is_reported_and_freezes_only_when_that_changes(monkeypatch, query, sqlstate):
    OrganisationFactory()
    with monkeypatch.context() as patch:
        fail_query(patch, query, sqlstate)
        restore_guard.ConnectionGuard().verify(connection)
        assert restore_guard.halt_if_restored()
        assert not restore_guard.get_restore_freezes().exists()
        assert [finding.level for finding in doctor.database.check_restore_detection()] == [doctor.WARNING]
    assert list(doctor.database.check_restore_detection()) == []
    assert restore_guard.halt_if_restored()
    assert restore_guard.get_restore_freezes().exists()


@pytest.mark.parametrize(("is_standby", "sqlstate"), [(True, "55000"), (False, "57014")], ids=["standby", "timeout"])
def test_temporary_error_is_not_a_refusal(monkeypatch, is_standby, sqlstate):
    monkeypatch.setattr(cluster_identity, "IS_STANDBY_SQL", f"SELECT {is_standby}")
    fail_query(monkeypatch, "TIMELINE_SQL", sqlstate)
    with pytest.raises(DatabaseError):
        restore_guard.halt_if_restored()


def test_neon_needs_synchronous_commit_but_not_fsync():
    def list_levels():
        return [finding.level for finding in doctor.database.check_durability()]

    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL synchronous_commit = on")
        assert doctor.ERROR in list_levels()  # the test server has fsync off
        cursor.execute("SET LOCAL neon.timeline_id = 'a454c1a8'")
        assert list_levels() == [doctor.OK]
        assert [finding.level for finding in doctor.database.check_restore_detection()] == [doctor.WARNING]
        cursor.execute("SET LOCAL synchronous_commit = off")
        assert list_levels() == [doctor.OK, doctor.ERROR]


def test_url_options_override_only_the_defaults_that_they_name(monkeypatch):
    options = env.build_database_config("postgresql:///portal?pool=false&options=-c+lock_timeout=0")["OPTIONS"]
    env.apply_request_timeouts(options)
    with psycopg.connect(env.build_conninfo({**connection.settings_dict, "OPTIONS": options})) as session:
        timeouts = session.execute("SELECT current_setting('statement_timeout'), current_setting('lock_timeout')")
        assert timeouts.fetchone() == ("25s", "0")
    monkeypatch.setitem(connection.settings_dict["OPTIONS"], "options", options["options"])
    assert detect_pooler() == ""
