"""No command crashes in a terminal that is not UTF-8, and documents keep every character."""

import io
import sys

import pytest
from django.core.management import call_command

from rollback_portal import command
from rollback_portal.client import command_line as client
from rollback_portal.distribution import ROOT
from rollback_portal.instance.commands import portal
from rollback_portal.runner import command_line as runner


def use_ascii_terminal(monkeypatch):
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), encoding="ascii", write_through=True))
    return sys.stdout.buffer


@pytest.mark.parametrize("main", [runner.main, client.main, portal.main, lambda _: command.main()])
def test_entry_point_replaces_missing_characters(monkeypatch, main):
    output = use_ascii_terminal(monkeypatch)
    monkeypatch.setattr(sys, "argv", ["rollback-portal", "--version"])
    monkeypatch.setattr(sys, "dont_write_bytecode", sys.dont_write_bytecode)
    monkeypatch.setattr("os.environ", {})

    with pytest.raises(SystemExit):
        sys.exit(main(["--version"]))
    sys.stdout.write("1.1 → 1.0")

    assert output.getvalue().endswith(b"1.1 ? 1.0")


def test_example_is_printed_as_it_is_stored(monkeypatch):
    stored = (ROOT / "pipelines/github/action.yml").read_bytes()
    assert not stored.isascii()
    output = use_ascii_terminal(monkeypatch)

    call_command("examples", "github/action.yml")

    assert output.getvalue() == stored
