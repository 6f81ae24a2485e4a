"""Confirming the roles of a Compose project's services."""

import io
import json
from pathlib import Path

import pytest

from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.roles import Service
from rollback_portal.runner.installer import roles
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError

TABLE = '[compose.shop]\ndirectory = "/srv/shop"  # ours\n'
PROPOSALS = {
    "web": {"role": "application", "reason": "is built from the project", "has_evidence": True},
    "mail.v2": {"role": "other", "reason": "may be a job", "has_evidence": False},
}
REPORT = "Warning: an earlier line\n" + json.dumps({"compose.shop": PROPOSALS})


def confirm(monkeypatch, answers, text=TABLE, report=REPORT):
    monkeypatch.setattr(roles, "open_terminal", lambda: None if answers is None else io.StringIO(answers))
    config = ConfigFile(Path("runner.toml"), text)
    roles.confirm_roles(config, report)
    return config


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        (None, {"web": "application"}),
        ("\n", {"web": "application", "mail.v2": "other"}),
        ("mail=job\nweb=database\nmail.v2 = job\n\n", {"web": "application", "mail.v2": "job"}),
    ],
)
def test_confirmed_roles_are_saved(monkeypatch, capsys, answers, expected):
    config = confirm(monkeypatch, answers)
    assert config.parse_tables()["compose.shop"] == {"directory": "/srv/shop", "roles": expected}
    assert "may be a job" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("definition", "reason"),
    [({"build": {"context": "."}}, "is built from the project"), ({}, "uses an image that the project builds")],
)
def test_only_a_service_with_its_own_build_is_said_to_be_built(definition, reason):
    web = Service("web", {"build": {"context": "."}}, ImageName.parse("shop:1"), True, (), None)
    worker = Service("worker", definition, ImageName.parse("jobs:1"), True, (), None)
    assert worker.describe_relation(web) == reason


def test_end_of_input_does_not_confirm(monkeypatch):
    with pytest.raises(InstallError):
        confirm(monkeypatch, "")


@pytest.mark.parametrize(
    ("text", "report"), [(TABLE + 'roles = { db = "data_store" }\n', REPORT), (TABLE, "Error: not valid TOML")]
)
def test_configuration_is_kept_if_roles_cannot_be_added(monkeypatch, text, report):
    assert confirm(monkeypatch, None, text, report).text == text
