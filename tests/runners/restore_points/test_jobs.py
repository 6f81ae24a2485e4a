"""The consent for restore points and restarts, and the arguments of their jobs."""

import pytest

from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.databases.settings import RESTORE_DATABASE_PATTERN, SAFETY_COPY_LABEL, Database
from rollback_portal.runner.protocol import DatabaseEngine, Job, JobKind
from rollback_portal.runner.restore_points.server import build_database_name
from rollback_portal.runner.restore_points.store import INDEX_FILE
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError
from tests.runners.support.shop import Shop

POINTS = {"service": "db", "name": "shop"}
CONSENT = {"restore_points": POINTS, "allow_restart": True}
RESTORE = {"release": "1.0", "point": "1", "checksum": "0", "live_release": "", "previous_restore": ""}
JOBS = [
    ("take_restore_point", {}, False),
    ("keep_restore_points", {"good_release": "", "points": []}, True),
    ("restore_point_catalogue", {"point": "1"}, True),
    ("preflight", {"release": "1.0", "point": "1"}, True),
    ("restore", RESTORE, False),
    ("start_service", {"service": "db"}, False),
    ("restart_service", {"service": "db"}, False),
]


def parse(**values):
    return parse_target("shop", {"directory": "/srv/shop", **values})


def prepare(operation, arguments, **values):
    return parse(**values).prepare(Job(JobKind.COMPOSE, "shop", operation, arguments))


@pytest.mark.parametrize(("operation", "arguments", "is_read_only"), JOBS)
def test_job_needs_its_own_consent_and_accepts_no_other_argument(operation, arguments, is_read_only):
    assert prepare(operation, arguments, **CONSENT).read_only is is_read_only
    with pytest.raises(JobRejectedError):
        prepare(operation, {**arguments, "path": "/etc"}, **CONSENT)
    with pytest.raises(JobRejectedError):
        prepare(
            operation, arguments, **CONSENT | {"allow_restart" if "service" in arguments else "restore_points": False}
        )


@pytest.mark.parametrize(
    ("operation", "arguments"),
    [
        ("rollback", {"release": "1.0", "point": "1"}),
        ("delete_safety_copy", {"point": "1"}),
        *(("restore", {**RESTORE, key: None}) for key in RESTORE),
    ],
)
def test_only_a_fully_approved_restore_changes_the_database(operation, arguments):
    with pytest.raises(JobRejectedError):
        prepare(operation, arguments, **CONSENT)


def test_description_has_both_consents():
    assert (parse().describe()["restore_points"], parse().describe()["allow_restart"]) == (None, False)
    assert parse(**CONSENT).describe()["restore_points"] == {"database": "db:shop", "timeout_seconds": 1200}


@pytest.mark.parametrize(
    "value",
    [True, "db:shop", {"service": "db"}, {**POINTS, "name": "postgres://a:b@c"}, {**POINTS, "max_megabytes": 0}],
)
def test_invalid_consent_is_a_configuration_error(value):
    with pytest.raises(ConfigurationError):
        parse(restore_points=value)


def test_catalogue_of_a_point_needs_the_consent_for_the_structure():
    with pytest.raises(JobRejectedError, match="--read-schema"):
        prepare("restore_point_catalogue", {"point": "1"}, **CONSENT).execute(None)


def test_damaged_index_does_not_prevent_a_rollback(tmp_path):
    shop = Shop(tmp_path)
    shop.deploy("1.0", {})
    (shop.engine.state_directory / INDEX_FILE).write_text("{")
    status = shop.deploy("2.0", {})
    assert status.keys().isdisjoint(CONSENT)
    assert INDEX_FILE in status["warnings"][-1]
    shop.roll_back()


@pytest.mark.parametrize("name", ["shop", "Shop's =data", "ü" * 31, "x" * 63])
def test_safety_copy_has_a_valid_name_that_discovery_skips(name):
    copy = build_database_name(Database(DatabaseEngine.POSTGRES, "db", name), SAFETY_COPY_LABEL, "20270108-140211-0a1b")
    assert len(copy.encode()) <= 63
    assert RESTORE_DATABASE_PATTERN.fullmatch(copy)
    assert not RESTORE_DATABASE_PATTERN.fullmatch(name)
