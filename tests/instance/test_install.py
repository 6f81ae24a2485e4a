"""Bootstrap before installation: finding a Python and detecting a complete .venv."""

import json
import os
import re
import shutil
import subprocess
import sys
import venv
from importlib.util import cache_from_source
from pathlib import Path

import pytest

from rollback_portal.instance import install
from rollback_portal.instance.data_dir import ROOT

PINNED_REQUIREMENT_RE = re.compile(r"^([\w.-]+)==(\S+)", re.MULTILINE)


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    """A minimal checkout without .venv, in a path that contains a space."""
    folder = tmp_path / "a clone"
    (folder / "rollback_portal" / "instance").mkdir(parents=True)
    shutil.copytree(ROOT / "bin", folder / "bin")
    for name in ("start.sh", "install.py"):
        shutil.copy(ROOT / "rollback_portal" / "instance" / name, folder / "rollback_portal" / "instance")
    shutil.copytree(install.LOCKS_DIR, folder / "locks")
    return folder


def fake_python_env(folder: Path, **scripts: str) -> dict[str, str]:
    """Return an environment whose only Pythons are these shell scripts.

    The keyword `python3_14` creates `python3.14`.
    """
    folder.mkdir()
    for name, text in scripts.items():
        (folder / name.replace("_", ".")).write_text(f"#!/bin/sh\n{text}\n")
        (folder / name.replace("_", ".")).chmod(0o755)
    for name in ("dirname", "readlink"):
        (folder / name).symlink_to(shutil.which(name) or name)
    return {"PATH": str(folder)}


def run_demo(clone: Path, env: dict[str, str], *arguments: str) -> "subprocess.CompletedProcess[str]":
    """Run the clone's bin/demo from outside the checkout and capture its output."""
    command = [str(clone / "bin" / "demo"), *arguments]
    return subprocess.run(command, env=env, capture_output=True, text=True, cwd="/")


def test_missing_python_gives_clear_error(clone: Path, tmp_path: Path) -> None:
    result = run_demo(clone, fake_python_env(tmp_path / "path"))
    assert result.returncode == 1
    assert result.stderr == (
        "bin/demo requires Python 3.14 or later (found: none). Nothing was changed. Install it or "
        "set PYTHON to its path, then try again.\n"
    )


def test_outdated_python_error_names_its_version(clone: Path, tmp_path: Path) -> None:
    old_python = 'if [ "$1" = --version ]; then echo "Python 3.9.2"; else exit 1; fi'
    result = run_demo(clone, fake_python_env(tmp_path / "path", python3=old_python))
    assert result.returncode == 1
    assert "(found: Python 3.9.2). Nothing was changed." in result.stderr


def fake_python(minor: int) -> str:
    """Return a script that passes the checks that Python 3.`minor` would, and prints its version otherwise."""
    setup = f"import sys; sys.version_info = (3, {minor}, 0)"
    version_check = f'exec "{sys.executable}" -I -S -c "{setup}; $2"'
    return f'case "$2" in *version_info*) {version_check} ;; *) echo "Python 3.{minor}.0" ;; esac'


def test_outdated_virtual_environment_is_not_used(clone: Path, tmp_path: Path) -> None:
    (clone / ".venv").mkdir()
    fake_python_env(clone / ".venv" / "bin", python=fake_python(13))
    assert run_demo(clone, fake_python_env(tmp_path / "path", python3=fake_python(15))).stdout == "Python 3.15.0\n"


def test_newest_supported_python_is_preferred_to_a_newer_default(clone: Path, tmp_path: Path) -> None:
    env = fake_python_env(tmp_path / "path", python3=fake_python(15), python3_14=fake_python(14))
    assert run_demo(clone, env).stdout == "Python 3.14.0\n"


def test_python_without_venv_error_names_package_to_install(clone: Path, tmp_path: Path) -> None:
    python_without_venv = 'case "$2" in *ensurepip*) exit 1 ;; *) exit 0 ;; esac'
    result = run_demo(clone, fake_python_env(tmp_path / "path", python3_14=python_without_venv))
    assert result.returncode == 1
    assert "python3.14 cannot create virtual environments. Nothing was changed." in result.stderr
    assert 'run "apt-get install python3-venv" as root' in result.stderr
    assert not (clone / ".venv").exists()


def test_first_suitable_python_runs_installer(clone: Path, tmp_path: Path) -> None:
    # Passes the `-c` suitability checks; otherwise prints its arguments, each followed by "|".
    working_python = 'case "$1" in -c) exit 0 ;; *) printf "%s|" "$@" ;; esac'
    link = tmp_path / "demo link"
    link.symlink_to(clone / "bin" / "demo")
    env = fake_python_env(tmp_path / "path", python3_14="exit 1", python3=working_python)
    result = subprocess.run([str(link), "--data-dir", "a b"], env=env, capture_output=True, text=True, cwd="/")
    script = clone / "rollback_portal" / "instance" / "install.py"
    assert result.stdout == f"{script}|demo|--data-dir|a b|"


def test_installed_environment_is_tracked_by_lock_file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(install, "INSTALLED_FILE", tmp_path / "installed.json")
    assert not install.is_satisfied(install.RUNTIME_LOCK)
    install._record_installed(install.RUNTIME_LOCK)
    assert install.is_satisfied(install.RUNTIME_LOCK)
    assert not install.is_satisfied(install.DEVELOPMENT_LOCK)
    install._record_installed(install.DEVELOPMENT_LOCK)
    assert install.is_satisfied(install.RUNTIME_LOCK), "the development lock includes the runtime lock"
    # A digest that does not match the lock file means that the lock changed after installation.
    (tmp_path / "installed.json").write_text(json.dumps({install.RUNTIME_LOCK: "another"}))
    assert not install.is_satisfied(install.RUNTIME_LOCK)


def test_development_lock_includes_runtime_lock() -> None:
    runtime, development = (
        dict(PINNED_REQUIREMENT_RE.findall((install.LOCKS_DIR / name).read_text()))
        for name in (install.RUNTIME_LOCK, install.DEVELOPMENT_LOCK)
    )
    assert runtime.items() <= development.items()


def test_progress_counts_fetched_packages(capsys: pytest.CaptureFixture[str]) -> None:
    clock = iter(range(0, 1000, 10))
    progress = install.Progress(3, now=lambda: float(next(clock)))
    progress.show("Collecting django==5.2\nIgnoring tzdata: markers\nCollecting celery==5.7\n", 0)
    # The total drops from 3 to 2 because pip ignored tzdata.
    assert "fetching 2 of 2 (celery==5.7)" in capsys.readouterr().err
    progress.show("Processing /a folder/django-5.2-py3-none-any.whl (from -r x)\nProcessing /b/nh3-0.3.whl\n", 0)
    assert "fetching 2 of 3 (nh3-0.3.whl)" in capsys.readouterr().err


def test_unwritable_checkout_gives_clear_error(clone: Path, tmp_path: Path) -> None:
    if os.geteuid() == 0:
        pytest.skip("root may write anywhere")
    clone.chmod(0o500)
    result = run_demo(clone, {"PATH": os.environ["PATH"], "PYTHON": sys.executable})
    assert result.returncode == 1
    assert f"cannot create .venv: {clone} is not writable" in result.stderr


def test_checkout_has_current_bytecode_although_the_caller_disables_it(clone: Path) -> None:
    venv.create(clone / ".venv", symlinks=True)
    digests = {install.RUNTIME_LOCK: install._hash_lock_file(install.RUNTIME_LOCK)}
    (clone / ".venv" / install.INSTALLED_FILE.name).write_text(json.dumps(digests))
    unused_module = clone / "apps" / "unused.py"
    command_module = clone / "rollback_portal" / "instance" / "commands" / "portal.py"
    for module in (unused_module, command_module):
        module.parent.mkdir()
        module.write_text("print('first')")
    env = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1"}
    assert subprocess.check_output([clone / "bin" / "portal"], env=env) == b"first\n"
    assert Path(cache_from_source(str(unused_module))).exists()

    command_module.write_text("print('changed')")
    assert subprocess.check_output([clone / "bin" / "portal"], env=env) == b"changed\n"
    assert b"changed" in Path(cache_from_source(str(command_module))).read_bytes()
