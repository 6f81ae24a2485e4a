"""When the database has to be prepared again."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
from django.core.management import CommandError
from django.db.migrations.recorder import MigrationRecorder

from apps.portal.database.pooler_check import open_raw_connection
from apps.portal.management.commands.prepare import hold_prepare_lock, require_upgradable_schema
from rollback_portal.instance import preparation
from tests.simulators.fixtures import send_request
from tests.stories.demo import Instance, running_instance
from tests.support.waiting import wait_until

WAITING_LOCKS_SQL = """SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted
                AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"""


@pytest.fixture
def project_root(tmp_path: Path) -> Path:
    """A minimal project tree with one migration and one playbook."""
    (tmp_path / "apps" / "timeline" / "migrations").mkdir(parents=True)
    (tmp_path / "apps" / "timeline" / "migrations" / "0001_initial.py").write_text("first")
    (tmp_path / "playbooks").mkdir()
    (tmp_path / "playbooks" / "release.yaml").write_text("version: 1")
    return tmp_path


@pytest.mark.django_db
def test_concurrent_preparations_are_serialized_by_advisory_lock() -> None:
    with ThreadPoolExecutor(1) as executor, closing(open_raw_connection("default")) as observer:
        with hold_prepare_lock("default"):
            future = executor.submit(_acquire_preparation_lock)
            wait_until(
                lambda: observer.execute(WAITING_LOCKS_SQL).fetchone() == (1,),
                description="the second process to block on the lock",
            )
            assert not future.done()
        future.result(60)


def _acquire_preparation_lock() -> None:
    with hold_prepare_lock("default"):
        pass


def test_unchanged_project_is_not_prepared_again(project_root: Path) -> None:
    fingerprint = preparation.compute_fingerprint(["demo"], [project_root])
    preparation.save_fingerprint(project_root / "prepared.json", fingerprint)
    assert preparation.is_up_to_date(
        project_root / "prepared.json", preparation.compute_fingerprint(["demo"], [project_root])
    )


@pytest.mark.parametrize("changed_path", ["apps/timeline/migrations/0001_initial.py", "playbooks/release.yaml"])
def test_changed_file_changes_fingerprint(project_root: Path, changed_path: str) -> None:
    before = preparation.compute_fingerprint(["demo"], [project_root])
    (project_root / changed_path).write_text("changed")
    assert preparation.compute_fingerprint(["demo"], [project_root]) != before


def test_new_migration_changes_fingerprint(project_root: Path) -> None:
    before = preparation.compute_fingerprint(["demo"], [project_root])
    (project_root / "apps" / "timeline" / "migrations" / "0002_more.py").write_text("second")
    assert preparation.compute_fingerprint(["demo"], [project_root]) != before


def test_different_mode_changes_fingerprint(project_root: Path) -> None:
    assert preparation.compute_fingerprint(["demo"], [project_root]) != preparation.compute_fingerprint(
        ["up"], [project_root]
    )


def test_interrupted_preparation_does_not_count_as_done(project_root: Path) -> None:
    # The fingerprint file is first missing, then truncated.
    assert not preparation.is_up_to_date(
        project_root / "prepared.json", preparation.compute_fingerprint(["demo"], [project_root])
    )
    (project_root / "prepared.json").write_text("{")
    assert not preparation.is_up_to_date(
        project_root / "prepared.json", preparation.compute_fingerprint(["demo"], [project_root])
    )


def test_database_from_intermediate_version_is_rejected(db: None) -> None:
    require_upgradable_schema("default")
    # Make the database look as if an earlier version stopped before this migration.
    MigrationRecorder.Migration.objects.filter(app="incidents", name="0008_what_an_organisation_says").delete()
    with pytest.raises(CommandError, match=r"Nothing was changed\. Start the previous version first"):
        require_upgradable_schema("default")


def read_setup_url(portal: Instance) -> str:
    """Wait for the launcher's ready message and return the setup link in it."""
    wait_until(lambda: "Ctrl-C" in portal.output_path.read_text(), description="the ready message")
    (url,) = re.findall(r"http://\S+/set-up/\S+", portal.output_path.read_text())
    return str(url)


@pytest.mark.slow
def test_every_start_before_setup_prints_a_new_link() -> None:
    with running_instance(partial(Instance, "up")) as portal:
        first_url = read_setup_url(portal)
        assert send_request(first_url).status == 200
        portal.stop()
        portal.start()  # skips `prepare`
        assert [send_request(url).status for url in (read_setup_url(portal), first_url)] == [200, 404]
