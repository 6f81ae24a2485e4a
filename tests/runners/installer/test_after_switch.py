"""The question about a command after the switch, and the options that answer it."""

import io
import json
from pathlib import Path

import pytest

from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.installer import after_switch
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.planning import InstallRequest

TABLE = '[compose.shop]\ndirectory = "/srv/shop"\n'
DECLARED = TABLE + 'after_switch = ["/srv/shop/old.sh"]\nafter_switch_changes_data = false\n'
NEEDED = {
    "reasons": ["The job assets fills static."],
    "commands": ["refill", "reload"],
    "warnings": ["It runs it all."],
}
REPORT = json.dumps(NEEDED)
SUGGESTED = ("/bin/sh", "-c", "refill && reload")


@pytest.fixture
def install(monkeypatch):
    def install(answers=None, *, text=TABLE, report=REPORT, **options):
        """Return the command and whether it may change data, as the runner reads them."""
        monkeypatch.setattr(after_switch, "open_terminal", lambda: None if answers is None else io.StringIO(answers))
        config = ConfigFile(Path("runner.toml"), text)
        after_switch.configure_after_switch(config, InstallRequest(b"", **options), lambda label: report)
        install.text = config.text
        command = parse_target("shop", config.parse_tables()["compose.shop"]).after_switch
        return command and (command.argv, command.changes_data)

    return install


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        ("\ny\n", (SUGGESTED, False)),
        ("Y\n\n", (SUGGESTED, True)),
        ("\n", (SUGGESTED, True)),
        ("./deploy/after.sh --quick\nn\n", (("/srv/shop/deploy/after.sh", "--quick"), True)),
        ('echo "$X" > y\nyes\n', (("/bin/sh", "-c", 'echo "$X" > y'), False)),
        ("n\n", None),
        ("", None),
    ],
)
def test_answers_are_saved(install, capsys, answers, expected):
    assert install(answers) == expected
    assert "Warning: It runs it all." in capsys.readouterr().out


def test_enter_does_not_accept_a_migration(install):
    report = json.dumps({**NEEDED, "runs_migrations": True})
    assert install("\n\n", report=report) is None
    assert install("\ny\n\n", report=report) == (SUGGESTED, True)


def test_question_is_asked_only_where_needed_and_only_once(install, capsys):
    assert install("y\ny\n", report="{}") is None
    assert capsys.readouterr().out == ""
    install("n\n")
    assert install("y\ny\n", text=install.text) is None
    assert install("y\nn\n", text=DECLARED) == (("/srv/shop/old.sh",), False)
    assert install.text == DECLARED


def test_without_a_terminal_only_the_option_sets_a_command(install, capsys):
    assert install() is None
    assert "install --compose /srv/shop --after-switch suggested" in capsys.readouterr().out
    assert install(after_switch="suggested") == (SUGGESTED, True)
    assert install(text=install.text, after_switch_changes_data=False) == (SUGGESTED, False)
    assert install(text=install.text, after_switch="suggested") == (SUGGESTED, False)
    assert install(text=install.text, after_switch="none") is None


def test_declaration_does_not_pass_to_another_command(install):
    assert install(text=DECLARED, after_switch="suggested") == (SUGGESTED, True)


def test_failed_inspection_is_reported(install, capsys):
    assert install("y\n", report="Docker is down.") is None
    assert "Docker is down." in capsys.readouterr().out
    with pytest.raises(InstallError, match="no command to suggest"):
        install(report="Docker is down.", after_switch="suggested")


def test_option_needs_one_project(install):
    with pytest.raises(InstallError, match="Add --compose DIR"):
        install(text=TABLE + '[compose.blog]\ndirectory = "/srv/blog"\n', after_switch="none")
