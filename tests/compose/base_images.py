"""Builds stand-ins for the official base images from Debian and conda-forge packages."""

from __future__ import annotations

import hashlib
import os
import shutil
import ssl
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import certifi

from rollback_portal.instance.binaries import INSTALL_COMMAND, RUNTIME_LOCK
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.terminal import LauncherError, timed_step
from tests.compose.shell import require_binaries, run

STAGES = ("python", "postgres", "valkey", "caddy")  # of stand_ins/Dockerfile
DEBOOTSTRAP_ARGUMENTS = (
    "--variant=minbase",
    "--include=ca-certificates",
    "bookworm",
)
CACHE_DIR = ROOT / ".data-compose"


@contextmanager
def build_stand_ins(project: str) -> Iterator[dict[str, str]]:
    """Yield each stand-in's tag by stage, and remove the tags on exit. Official tags are never overwritten."""
    tags = {stage: f"{project}-{stage}" for stage in STAGES}
    debian_archive = ensure_debian_archive()
    with ExitStack() as cleanup:
        with timed_step("Building the stand-in base images"), tempfile.TemporaryDirectory() as temp_dir:
            context = shutil.copytree(Path(__file__).with_name("stand_ins"), Path(temp_dir) / "context")
            shutil.copyfile(debian_archive, context / "debian.tar")
            shutil.copyfile(ssl.get_default_verify_paths().cafile or certifi.where(), context / "ca-certificates.crt")
            run([*INSTALL_COMMAND, RUNTIME_LOCK, context / "programs", "/opt/programs"])
            run([*INSTALL_COMMAND, ROOT / "locks/programs-python314.lock", context / "python", "/usr/local"])
            for stage, tag in tags.items():
                run(["docker", "build", "--target", stage, "--tag", tag, context])
                cleanup.callback(run, ["docker", "image", "rm", tag])
        yield tags


def ensure_debian_archive() -> Path:
    """Return a tar archive of a minimal Debian system, creating it on first use. Raises LauncherError."""
    archive = CACHE_DIR / f"debian-{hashlib.sha256(' '.join(DEBOOTSTRAP_ARGUMENTS).encode()).hexdigest()[:12]}.tar"
    if archive.exists():
        return archive
    if os.geteuid() != 0:
        raise LauncherError("--stand-ins requires root for debootstrap.")
    require_binaries("debootstrap", "unshare")
    CACHE_DIR.mkdir(exist_ok=True)
    with timed_step("Bootstrapping Debian"), tempfile.TemporaryDirectory(dir=CACHE_DIR) as temp_dir:
        root, partial_archive = Path(temp_dir) / "root", Path(temp_dir) / archive.name
        # In a mount namespace, so that an interrupted debootstrap leaves nothing mounted in the directory.
        run(["unshare", "--mount", "debootstrap", *DEBOOTSTRAP_ARGUMENTS, root])
        run(["tar", "--create", "--exclude=*.deb", "--file", partial_archive, "--directory", root, "."])
        partial_archive.replace(archive)
    return archive
