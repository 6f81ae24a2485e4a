"""The question about reading a project's databases, and the options that answer it."""

import io
import json
from pathlib import Path

import pytest

from rollback_portal.runner.installer import schema_consent
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.planning import InstallRequest

pytestmark = pytest.mark.core

TABLE = '[compose.shop]\ndirectory = "/srv/shop"\n'
ALLOWED = TABLE + 'databases = [  # ours\n  { engine = "postgres", service = "db", name = "shop" },\n]\n'
SERVER = {"engine": "postgres", "service": "db", "name": "shop"}
FILE = {"engine": "sqlite", "service": "web", "name": '/data/"é" #1.db'}


@pytest.fixture
def install(monkeypatch):
    def install(answers=None, *, text=TABLE, databases=(SERVER, FILE), problems=(), **options):
        monkeypatch.setattr(schema_consent, "open_terminal", lambda: None if answers is None else io.StringIO(answers))
        config = ConfigFile(Path("runner.toml"), text)
        report = json.dumps({"databases": databases, "problems": problems})
        schema_consent.record_consent(config, InstallRequest(b"", **options), lambda label: report)
        return config.parse_tables()["compose.shop"].get("databases")

    return install


@pytest.mark.parametrize(
    ("answers", "expected"),
    [(None, None), ("", None), ("\n", []), ("no\n", []), (" Y\r\n", [SERVER, FILE]), ("ok\n3\n2\n", [FILE])],
)
def test_only_an_explicit_answer_is_consent(install, answers, expected):
    assert install(answers) == expected


def test_question_is_asked_once_there_is_a_database_and_then_never_again(install):
    assert install("n\n", databases=[]) is None
    assert install("y\n", text=TABLE + "databases = []\n") == []
    assert install("y\n", text=ALLOWED) == [SERVER]


@pytest.mark.parametrize(("answer", "expected"), [("y\n", [SERVER, FILE]), ("2\n", [FILE])])
def test_incomplete_list_is_pointed_out_before_the_question(install, capsys, answer, expected):
    assert install(answer, problems=["The runner cannot see this mount."]) == expected
    output = capsys.readouterr().out
    assert output.index("may be incomplete") < output.index("[y/N]")


def test_options_replace_the_stored_answer(install):
    assert install(text=ALLOWED, schema_databases=[]) == [SERVER, FILE]
    assert install(text=ALLOWED, forbids_schema=True) == []
    assert install(schema_databases=["db:shop"], problems=["Another server is stopped."]) == [SERVER]


@pytest.mark.parametrize(
    "case",
    [
        {"databases": []},
        {"databases": [{**SERVER, "name": f"tenant{number}"} for number in range(11)]},
        {"problems": ["Another server is stopped."]},
        {"schema_databases": ["db:other"]},
    ],
)
def test_unattended_install_does_not_guess(install, case):
    with pytest.raises(InstallError):
        install(**{"schema_databases": [], **case})


def test_consent_covers_one_project(install):
    text = TABLE + '[compose.blog]\ndirectory = "/srv/blog"\n'
    assert install(text=text, schema_databases=[], compose_directory=Path("/srv/blog")) is None
    with pytest.raises(InstallError):
        install(text=text, schema_databases=[])
