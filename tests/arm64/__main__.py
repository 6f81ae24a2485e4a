"""`bin/test-arm64 [--work-dir DIR]`."""

from __future__ import annotations

import argparse
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from rollback_portal.instance.terminal import LauncherError, exit_with_error, print_message, timed_step
from tests.acceptance.client import PortalApi
from tests.acceptance.instance import build_token_command
from tests.arm64.system import ENV, HOME, POSTGRES_BIN_DIR, PYTHON, Arm64System
from tests.compose.shell import run
from tests.free_ports import find_free_port
from tests.instance.support.wheel import build_wheel, running_launcher

DATA_DIR = f"{HOME}/demo"
ORGANISATION = "motion-mavericks"
COMMANDER_EMAIL = f"incident-commander@{ORGANISATION}.example"
START_TIMEOUT_SECONDS = 3600
ROLLBACK_TIMEOUT_SECONDS = 900
REQUEST_TIMEOUT_SECONDS = 300


def main() -> int:
    """Run the test and return the exit code."""
    parser = argparse.ArgumentParser(
        prog="bin/test-arm64",
        description="Install the wheel in an emulated Arm64 Debian, start the demo and complete a rollback.",
    )
    parser.add_argument(
        "--work-dir",
        type=Path,
        metavar="DIR",
        help="keep the system and the portal's logs in this directory, and reuse the system if it is there",
    )
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up as after Ctrl-C
    try:
        if not shutil.which("apt-get"):
            raise LauncherError("apt-get is not installed. Run this test on Debian.")
        with tempfile.TemporaryDirectory(prefix="portal-arm64-") as temp_dir:
            system = Arm64System(Path(options.work_dir or temp_dir).resolve())
            _run_test(system, build_wheel(Path(temp_dir)))
    except LauncherError as error:
        exit_with_error("test-arm64", error)
    except KeyboardInterrupt:
        return 130
    return 0


def _run_test(system: Arm64System, wheel: Path) -> None:
    with timed_step("Unpacking QEMU and an Arm64 Debian"):
        system.create()
    with timed_step(f"Installing {wheel.name}"):
        portal_command = system.install(wheel)
    _print_versions(system)

    port = find_free_port()
    demo_command = system.build_command(*portal_command, "demo", "--fresh", f"--port={port}", f"--data-dir={DATA_DIR}")
    with running_launcher(demo_command, ENV, timeout=START_TIMEOUT_SECONDS):
        with timed_step("Creating an API token"):
            arguments = build_token_command(COMMANDER_EMAIL, ORGANISATION, ["read", "write", "approve"])
            token = system.run(*portal_command, *arguments, f"--data-dir={DATA_DIR}")
        with timed_step("Approving the demo's rollback and waiting for it to succeed"):
            steps = _complete_rollback(PortalApi(f"http://127.0.0.1:{port}", token, COMMANDER_EMAIL))
        for step in steps:
            print_message(f"    {step['name']}: {step['state']}")
    print_message("Passed under emulation.")


def _print_versions(system: Arm64System) -> None:
    print_message(run([system.qemu, "--version"]).splitlines()[0])
    print_message(f"Machine: {system.run('uname', '--machine')}")
    for program in (PYTHON, f"{POSTGRES_BIN_DIR}/postgres", "valkey-server"):
        print_message(system.run(program, "--version"))


def _complete_rollback(api: PortalApi) -> list[dict[str, object]]:
    """Approve the rollback that the demo proposes, and return its steps once it has succeeded."""
    api.http.timeout = REQUEST_TIMEOUT_SECONDS
    (rollback_id,) = (item["id"] for item in api.list_all("/rollbacks") if item["state"] == "awaiting_approval")
    ballot = {"decision": "approve", "plan_hash": api.get_rollback(rollback_id)["plan_hash"]}
    api.post(f"/rollbacks/{rollback_id}/approvals", ballot).expect_status(201)
    return api.wait_for_rollback(rollback_id, "succeeded", timeout=ROLLBACK_TIMEOUT_SECONDS)["steps"]


if __name__ == "__main__":
    sys.exit(main())
