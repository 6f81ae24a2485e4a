"""The jobs in pipelines/ download the CLI from the portal and call it with valid arguments.

Both files were validated against the SchemaStore and GitLab schemas when they were written.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from django.test import Client

from rollback_portal.instance.data_dir import ROOT

ACTION = yaml.safe_load((ROOT / "pipelines" / "github" / "action.yml").read_text())["runs"]["steps"][0]
JOBS = yaml.safe_load((ROOT / "pipelines" / "gitlab.yml").read_text())
GATE, REGISTER, SMOKE_TEST, VERIFY = (
    "\n".join([*JOBS[".portal"]["before_script"], *JOBS[name]["script"]]) for name in JOBS if "-" in name
)
COMMANDS = ("gate", "register", "smoke-test", "verify")
# Stub for curl and wget: copies the portal's response to the output path.
FAKE_DOWNLOADER = (
    '#!/bin/sh\nwhile [ "$1" != --output ] && [ "$1" != -O ]; do shift; done\ncp "$(dirname "$0")/download" "$2"\n'
)


@pytest.mark.parametrize(
    ("shell", "script", "action"),
    [
        *(("bash", ACTION["run"], action) for action in COMMANDS),
        *(("sh", script, "") for script in (GATE, REGISTER, SMOKE_TEST, VERIFY)),
    ],
    ids=[f"{platform}-{command}" for platform in ("github", "gitlab") for command in COMMANDS],
)
def test_job_runs_downloaded_cli(tmp_path: Path, shell: str, script: str, action: str) -> None:
    (tmp_path / "download").write_bytes(Client().get("/rollback-portal.pyz").content)
    for name in ("curl", "wget"):
        (tmp_path / name).write_text(FAKE_DOWNLOADER)
        (tmp_path / name).chmod(0o755)
    for name in ("python", "python3"):
        (tmp_path / name).symlink_to(sys.executable)
    # Values with spaces and a version that starts with a dash check the script's quoting.
    names = dict.fromkeys(("SERVICE", "ENVIRONMENT", "REFERENCE", "COMMIT", "AUTHOR", "IMAGE_DIGEST"), "two words")
    env = {**names, **{f"PORTAL_{name}": value for name, value in names.items()}, "DO": action, "VERSION": "-1"}
    env |= {"PORTAL_VERSION": "-1", "PORTAL_URL": "https://portal.example/", "RUNNER_TEMP": str(tmp_path)}
    env |= {"IF_UNREACHABLE": "continue", "PORTAL_IF_UNREACHABLE": "continue", "PORTAL_SMOKE_TEST": "npm test -- smoke"}
    env["PATH"] = f"{tmp_path}:{os.environ['PATH']}"
    script = script.replace("/tmp/", f"{tmp_path}/")
    process = subprocess.run([shell, "-e", "-c", script], env=env, cwd=tmp_path, capture_output=True, text=True)
    assert "Set PORTAL_TOKEN. PORTAL_URL is" in process.stderr, (
        "all arguments must parse, leaving only the missing token"
    )
