"""What the runner could not look at is reported as unseen, and only what it has searched as absent."""

import errno
import os
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from rollback_portal.runner.compose import mounts
from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.databases import discovery
from rollback_portal.runner.databases.reading import read_catalogue
from rollback_portal.runner.databases.settings import Database
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.runner.targets.access import get_directory_problem
from rollback_portal.runner.targets.base import JobRejectedError
from tests.runners.support.compose_layouts import GOOD, SELECTIONS, TAG, Supply, Team
from tests.runners.support.fake_engine import find_compose

pytestmark = pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed.")

DATABASE = Database(DatabaseEngine.SQLITE, "web", "/data/shop.db")
UNSEEN = "The runner cannot see this mount: /data in web."


@pytest.fixture
def team(tmp_path):
    team = Team(tmp_path, SELECTIONS["plain"], Supply(TAG, "TAG=<version>\n"))
    team.ship(GOOD)
    state = team.engine.containers["web"]["State"]
    state |= {"Status": "exited", "FinishedAt": state["StartedAt"]}  # so that it is not searched for a server
    return team


@pytest.fixture
def volume(tmp_path):
    (tmp_path / "volume").mkdir()
    return tmp_path / "volume"


def mount(team, **sources):
    """Give the web service a volume at `/NAME` for each keyword, and return the project."""
    team.engine.containers["web"]["Mounts"] = [
        {"Type": "volume", "Source": str(source), "Destination": f"/{name}", "RW": True}
        for name, source in sources.items()
    ]
    table = {"directory": str(team.engine.directory), "roles": {"web": "application"}}
    return Project(parse_target("shop", table).settings, team.engine)


def create_database(path):
    with closing(sqlite3.connect(path)) as connection:
        connection.execute("CREATE TABLE orders (id INTEGER)")


def deny(monkeypatch, function_name, denied_path):
    """Refuse one path, because file modes do not stop a test that runs as root."""
    function = getattr(os, function_name)

    def refuse(path, *args, **kwargs):
        if str(path) == str(denied_path):
            raise PermissionError(errno.EACCES, "Permission denied", str(path))
        return function(path, *args, **kwargs)

    monkeypatch.setattr(os, function_name, refuse)


def test_empty_mount_has_no_database_and_no_problem(team, volume):
    assert discovery.discover_databases(mount(team, data=volume)) == discovery.Discovery()


@pytest.mark.parametrize(
    ("source", "remedy"),
    [("/var/tmp/no-such-volume", "has its own /var/tmp. Move it to /srv."), ("/no-such-volume", "Restore it")],
)
def test_unseen_mount_is_reported_and_other_mounts_are_searched(team, volume, source, remedy):
    create_database(volume / "queue.db")
    result = discovery.discover_databases(mount(team, data=source, queue=volume))
    (problem,) = result.problems
    assert problem.startswith(UNSEEN)
    assert remedy in problem
    assert [database.id for database in result.databases] == ["web:/queue/queue.db"]


def test_unreadable_directory_is_reported(team, volume, monkeypatch):
    (volume / "private").mkdir()
    deny(monkeypatch, "scandir", volume / "private")
    (problem,) = discovery.discover_databases(mount(team, data=volume)).problems
    assert problem.startswith(UNSEEN)
    assert f"may not read {volume}/private" in problem


def test_single_file_mount_is_searched(team, volume):
    create_database(volume / "shop.db")
    result = discovery.discover_databases(mount(team, data=volume / "shop.db"))
    assert ([database.id for database in result.databases], result.problems) == (["web:/data"], [])


@pytest.mark.parametrize(("limit", "value"), [("MAX_ENTRIES_PER_DIRECTORY", 2), ("MAX_ENTRIES_PER_MOUNT", 3)])
def test_partial_search_is_reported_unless_a_database_is_found(team, volume, tmp_path, monkeypatch, limit, value):
    monkeypatch.setattr(discovery, limit, value)
    (volume / "a").touch()
    (volume / "b").touch()
    assert not discovery.discover_databases(mount(team, uploads=volume)).problems
    (volume / "c").touch()
    (problem,) = discovery.discover_databases(mount(team, uploads=volume)).problems
    assert "too many files to search all of /uploads in web" in problem
    create_database(tmp_path / "shop.db")
    assert not discovery.discover_databases(mount(team, uploads=volume, data=tmp_path / "shop.db")).problems


def test_reading_tells_a_deleted_file_from_an_unseen_one(team, volume, monkeypatch):
    with pytest.raises(JobRejectedError, match=UNSEEN):
        read_catalogue(mount(team, data=volume / "hidden"), DATABASE)
    with pytest.raises(JobRejectedError, match="does not exist"):
        read_catalogue(mount(team, data=volume), DATABASE)
    create_database(volume / "shop.db")
    assert read_catalogue(mount(team, data=volume), DATABASE).data["records"]
    deny(monkeypatch, "stat", volume / "shop.db")
    with pytest.raises(JobRejectedError, match="may not read"):
        read_catalogue(mount(team, data=volume), DATABASE)


def test_unseen_bind_mount_does_not_count_as_unchanged(volume, monkeypatch):
    (volume / "private").mkdir()
    assert len(list(mounts.iter_change_times(str(volume)))) == 2
    with pytest.raises(FileNotFoundError):
        list(mounts.iter_change_times(str(volume / "hidden")))
    deny(monkeypatch, "scandir", volume / "private")
    with pytest.raises(PermissionError):
        list(mounts.iter_change_times(str(volume)))


def test_unseen_project_is_not_said_to_lack_a_compose_file(team, volume):
    assert get_directory_problem(volume) == ""
    for directory, message in [(volume, "There is no Compose file"), (Path("/no-such-project"), "missing or hidden")]:
        project = Project(parse_target("shop", {"directory": str(directory)}).settings, team.engine)
        with pytest.raises(JobRejectedError, match=message):
            project.list_files()
