"""An Arm64 Debian in a directory, whose programs run under QEMU's user-mode emulation."""

from __future__ import annotations

import sys
from pathlib import Path

from rollback_portal.instance.data_dir import ROOT
from tests.compose.shell import run
from tests.instance.support.wheel import install_wheel

SUITE = "forky"  # the first with Postgres 18
PACKAGES = (
    *("base-files", "coreutils", "dash", "libc-bin", "netbase", "tzdata"),
    *("python3-venv", "libstdc++6", "postgresql-18", "valkey-server"),
)
# These paths are inside the system.
VENV = "/opt/portal"
PYTHON = f"{VENV}/bin/python"
POSTGRES_BIN_DIR = "/usr/lib/postgresql/18/bin"
HOME = "/var/lib/portal"
ENV = {
    "HOME": HOME,
    "LANG": "C.UTF-8",
    "PATH": "/usr/bin:/bin",
    # As in Graviton 2 and Ampere Altra. QEMU's default has pointer authentication, which is slow to emulate.
    "QEMU_CPU": "neoverse-n1",
    "PORTAL_POSTGRES_BIN_DIR": POSTGRES_BIN_DIR,
    "PORTAL_TIMEOUT_SCALE": "20",
}


class Arm64System:
    """The system and its emulator, both below `directory`."""

    def __init__(self, directory: Path) -> None:
        self.root = directory / "root"
        self.qemu = directory / "qemu/usr/bin/qemu-aarch64"
        self._directory = directory

    def create(self) -> None:
        """Unpack the emulator and the system, and create a virtual environment, unless an earlier run did."""
        created_marker = self._directory / "created"
        if created_marker.exists():
            return
        host_architecture = run(["dpkg", "--print-architecture"]).strip()
        run([ROOT / ".ci/unpack-debian", self._directory / "qemu", SUITE, host_architecture, "qemu-user"])
        run([ROOT / ".ci/unpack-debian", self.root, SUITE, "arm64", *PACKAGES])
        # Unpacking runs no installation script, so these do not exist yet.
        (self.root / "etc/passwd").write_text(f"portal:x:1000:1000::{HOME}:/bin/sh\n")
        (self.root / "etc/group").write_text("portal:x:1000:\n")
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        self.get_host_path(HOME).mkdir(exist_ok=True)
        self.run("python3", "-m", "venv", "--without-pip", VENV)
        created_marker.touch()

    def install(self, wheel: Path) -> tuple[str, ...]:
        """Install the wheel with its Arm64 dependencies, and return the `rollback-portal` command.

        The host's uv installs them, because pip needs several minutes under emulation.
        """
        (site_packages,) = self.get_host_path(VENV).glob("lib/python3.*/site-packages")
        install_wheel(
            wheel,
            f"--python={sys.executable}",
            f"--python-version={site_packages.parent.name.removeprefix('python')}",
            "--python-platform=aarch64-manylinux_2_28",
            f"--target={site_packages}",
        )
        # The script's first line names the host's Python.
        return (PYTHON, f"/{site_packages.relative_to(self.root)}/bin/rollback-portal")

    def get_host_path(self, path: str) -> Path:
        return self.root / path.removeprefix("/")

    def build_command(self, *command: str) -> list[str | Path]:
        """Return the command line that runs `command` in the system. Run it with ENV."""
        enter_script = Path(__file__).with_name("enter.sh")
        return ["unshare", "--user", "--map-root-user", "--mount", enter_script, self.qemu, self.root, *command]

    def run(self, *command: str) -> str:
        """Run a command in the system and return its stdout. Raises LauncherError if it fails."""
        return run(self.build_command(*command), env=ENV).strip()
