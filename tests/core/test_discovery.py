"""A process imports the apps' declarations when it first needs them, and never sees only some of them."""

import os
import subprocess
import sys

import pytest

from apps.core import discovery
from apps.core.discovery import Registry
from rollback_portal.instance.data_dir import ROOT

pytestmark = pytest.mark.core

DISCOVERED_SUFFIXES = (".registrations", ".pages", ".tasks")


def run_in_new_process(script):
    source = f"import sys, django\ndjango.setup()\n{script}"
    env = {**os.environ, "DJANGO_SETTINGS_MODULE": "rollback_portal.settings"}
    return subprocess.check_output([sys.executable, "-c", source], cwd=ROOT, env=env, text=True).split()


def test_token_command_imports_only_what_it_uses():
    modules = run_in_new_process("import apps.people.management.commands.token\nprint(*sys.modules)")

    own_modules = [name for name in modules if name.startswith("apps.")]
    assert "apps.people.access.tokens" in own_modules
    assert [name for name in own_modules if name.endswith(DISCOVERED_SUFFIXES)] == []
    assert {"celery", "httpx", "ninja", "pydantic", "rollback_portal.sdk", "apps.portal.urls"} & set(modules) == set()


def test_first_use_of_a_guard_loads_every_app_but_no_task_or_page():
    output = run_in_new_process(
        "from apps.incidents.lifecycle import merging\n"
        "print(*(f'blocker:{check.describe.__module__}' for check in merging._checks), *sys.modules)"
    )

    blocking_apps = [word.split(".")[1] for word in output if word.startswith("blocker:")]
    assert blocking_apps == ["rollbacks", "status_pages", "postmortems", "drills"]
    assert {"apps.rollbacks.tasks", "apps.rollbacks.pages"} & set(output) == set()


def test_every_read_raises_while_a_module_fails_to_import(monkeypatch):
    def fail(module_name):
        raise ImportError(module_name)

    monkeypatch.setattr(discovery, "autodiscover_modules", fail)
    registry = Registry("broken")
    registry.register("registered before the failure", 1)

    for read in (lambda: registry.get("guard"), lambda: "guard" in registry, lambda: list(registry)):
        with pytest.raises(ImportError):
            read()


def test_name_cannot_be_registered_twice():
    registry = Registry("registrations")
    registry.register("name", 1)

    with pytest.raises(ValueError):
        registry.register("name", 2)
    assert dict(registry) == {"name": 1}
