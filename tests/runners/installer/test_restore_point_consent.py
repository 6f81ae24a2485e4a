"""The question about restore points, and the line for the deploy script."""

import io
import json
import subprocess
from pathlib import Path

import pytest

from rollback_portal.runner.installer import consent
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import Host, InstallError
from rollback_portal.runner.installer.planning import InstallRequest
from rollback_portal.runner.installer.restore_point_consent import describe_deployment, record_restore_point_consent

TABLE = '[compose.shop]\ndirectory = "/srv/shop"\nroles.web = "application"\n'
ALLOWED = TABLE + 'restore_points = { service = "db", name = "shop", max_megabytes = 9 }\n'
SHOP, STATS = {"service": "db", "name": "shop"}, {"service": "db", "name": "stats"}
UNSUPPORTED = [{"service": "web", "name": "shop"}, {"service": "blog", "name": "blog", "engine": "mysql"}]


@pytest.fixture
def install(monkeypatch):
    def install(databases, answers=None, *, text=TABLE, **options):
        monkeypatch.setattr(consent, "open_terminal", lambda: None if answers is None else io.StringIO(answers))
        report = {"databases": [{"engine": "postgres", **database} for database in databases], "problems": []}
        config = ConfigFile(Path("runner.toml"), text)
        record_restore_point_consent(config, InstallRequest(b"", **options), lambda _: json.dumps(report))
        return config.parse_tables()["compose.shop"].get("restore_points")

    return install


@pytest.mark.parametrize(
    ("answers", "expected"), [(None, None), ("n\n", None), ("\n\n", False), ("y\n", SHOP), ("n\ny\n", STATS)]
)
def test_each_postgres_database_in_a_data_store_is_offered(install, answers, expected):
    assert install([*UNSUPPORTED, SHOP, STATS], answers) == expected


def test_project_without_such_a_database_is_not_asked(install):
    assert install(UNSUPPORTED, "y\n") is None


@pytest.mark.parametrize(("databases", "selection"), [([STATS], ""), ([SHOP, STATS], "db:stats"), ([], "db:stats")])
def test_option_selects_one_database_even_before_the_first_deployment(install, databases, selection):
    assert install(databases, allows_restore_points=True, restore_point_database=selection) == STATS


@pytest.mark.parametrize(("databases", "selection"), [([], ""), ([], "shop"), ([SHOP, STATS], ""), ([SHOP], "db:x")])
def test_option_never_guesses(install, databases, selection):
    with pytest.raises(InstallError):
        install(databases, allows_restore_points=True, restore_point_database=selection)


def test_stored_answer_changes_only_with_an_option(install):
    assert install([SHOP], "y\n", text=TABLE + "restore_points = false\n") is False
    assert install([SHOP, STATS], text=ALLOWED, allows_restore_points=True) == {**SHOP, "max_megabytes": 9}
    assert install([SHOP], text=ALLOWED, allows_restore_points=False) is False


@pytest.mark.parametrize(("exit_code", "override", "deploys"), [(0, "", True), (1, "", False), (1, "1", True)])
def test_line_stops_the_deployment_unless_it_is_overridden(exit_code, override, deploys):
    config = ConfigFile(Path("runner.toml"), ALLOWED + '[compose.blog]\ndirectory = "/srv/blog"\n')
    _, line, _, rule, *_ = describe_deployment(Host(), config, "compose.shop").splitlines()
    script = f'set -u; sudo() {{ echo "$*"; return {exit_code}; }}\n{line}\necho deployed'
    variables = {"ALLOW_NO_RESTORE_POINT": override} if override else {}
    command, *later = subprocess.run(
        ["/bin/sh", "-c", script], env=variables, capture_output=True, text=True
    ).stdout.splitlines()
    assert bool(later) is deploys
    assert command.endswith("restore-point --target compose.shop")
    assert rule.endswith(f"/{command}")
