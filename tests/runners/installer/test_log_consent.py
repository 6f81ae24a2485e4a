"""The question about reading a project's container logs, and the options that answer it."""

import io
from pathlib import Path

import pytest

from rollback_portal.runner.installer import consent
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.planning import InstallRequest

pytestmark = pytest.mark.core

TABLE = '[compose.shop]\ndirectory = "/srv/shop"\n'
ALLOWED = TABLE + "read_logs = true\n"


@pytest.fixture
def install(monkeypatch):
    def install(answers=None, *, text=TABLE, **options):
        monkeypatch.setattr(consent, "open_terminal", lambda: None if answers is None else io.StringIO(answers))
        config = ConfigFile(Path("runner.toml"), text)
        request = InstallRequest(b"", **options)
        consent.record_answer(config, request, consent.LOGS, request.allows_logs)
        return config.parse_tables()["compose.shop"].get("read_logs")

    return install


@pytest.mark.parametrize(
    ("answers", "expected"), [(None, None), ("", None), ("\n", False), ("no\n", False), ("ok\n Y\r\n", True)]
)
def test_only_an_explicit_answer_is_consent(install, answers, expected):
    assert install(answers) is expected


@pytest.mark.parametrize("options", [{"answers": "y\n"}, {"allows_logs": True}])
def test_consent_comes_with_the_warning(install, capsys, options):
    assert install(**options) is True
    assert "secrets and personal data" in capsys.readouterr().out


def test_stored_answer_changes_only_with_an_option(install):
    assert install("y\n", text=TABLE + "read_logs = false\n") is False
    assert install("n\n", text=ALLOWED) is True
    assert install(text=ALLOWED, allows_logs=False) is False


def test_consent_covers_one_project_and_withdrawal_may_cover_all(install):
    blog = '[compose.blog]\ndirectory = "/srv/blog"\n'
    assert install(text=TABLE + blog, allows_logs=True, compose_directory=Path("/srv/blog")) is None
    assert install(text=ALLOWED + blog, allows_logs=False) is False
    with pytest.raises(InstallError):
        install(text=TABLE + blog, allows_logs=True)
