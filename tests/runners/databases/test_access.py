"""What a Compose target lets the portal read."""

from pathlib import PurePosixPath

import pytest

from rollback_portal.runner.compose.project import ProjectConfig
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.databases.containers import Mount, ServiceContainer
from rollback_portal.runner.databases.discovery import _list_external_variables
from rollback_portal.runner.protocol import Job, JobKind
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError

DATABASE = {"engine": "postgres", "service": "db", "name": "shop"}


def prepare(databases, arguments):
    target = parse_target("shop", {"directory": "/srv/shop", "databases": databases})
    return target.prepare(Job(JobKind.COMPOSE, "shop", "catalogue", arguments))


def test_job_can_only_name_an_allowed_database():
    assert prepare([DATABASE], {"database": "db:shop"}).read_only
    with pytest.raises(JobRejectedError):
        prepare([], {"database": "db:shop"})
    for arguments in ({}, {"database": "db:other"}, {"database": []}, {"database": "db:shop", "sql": "SELECT 1"}):
        with pytest.raises(JobRejectedError):
            prepare([DATABASE], arguments)


@pytest.mark.parametrize(
    "databases",
    [True, ["db"], [{**DATABASE, "engine": "oracle"}], [{**DATABASE, "engine": "sqlite"}], [{**DATABASE, "name": ""}]],
)
def test_invalid_databases_are_configuration_errors(databases):
    with pytest.raises(ConfigurationError):
        prepare(databases, {})


def test_path_stays_in_its_innermost_mount(tmp_path):
    code, volume = tmp_path / "code", tmp_path / "volume"
    volume.mkdir()
    (volume / "current.db").symlink_to("shop.db")
    (volume / "other").symlink_to(tmp_path)
    mounts = (Mount(code, PurePosixPath("/app"), True), Mount(volume, PurePosixPath("/app/data"), True))
    container = ServiceContainer("id", "web", True, frozenset(), mounts)
    assert container.find_host_path(PurePosixPath("/app/data/current.db")) == volume / "shop.db"
    for path in ("/app/data/other/blog.db", "/app/../blog.db", "/application/shop.db"):
        assert container.find_host_path(PurePosixPath(path)) is None


@pytest.mark.parametrize(
    ("name", "value", "is_external"),
    [
        ("DATABASE_URL", "postgres://shop:p@ss@db:5432/shop", False),
        ("DATABASE_URL", "postgresql:///shop", False),
        ("DATABASE_URL", "mysql2://shop:dummy@db.example.com/shop", True),
        ("SPRING_DATASOURCE_URL", "jdbc:postgresql://db.example.com/shop", True),
        ("WORDPRESS_DB_HOST", "primary:3306", False),
        ("PGHOST", "/run/postgresql", False),
        ("DB_HOST", "db.example.com", True),
        ("DB_HOST", None, False),
        ("SMTP_HOST", "mail.example.com", False),
    ],
)
def test_database_outside_the_project_is_noticed(name, value, is_external):
    services = {"web": {"environment": {name: value}}, "db": {"networks": {"default": {"aliases": ["primary"]}}}}
    assert _list_external_variables(ProjectConfig("shop", services), "web") == [name] * is_external
