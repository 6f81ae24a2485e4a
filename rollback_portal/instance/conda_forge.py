"""Installs the conda-forge builds listed in a lock file, and regenerates lock files.

Each line has a platform, a build's path in the channel (`folder/name-version-build.conda`, or `.tar.bz2` for older
ones) and its SHA-256. The requirements are in pyproject.toml under `tool.rollback-portal`, keyed by the lock file's
name.
"""

import asyncio
import os
import sys
import tomllib
from pathlib import Path

from rattler import (
    BuildString,
    Channel,
    GenericVirtualPackage,
    PackageName,
    PackageRecord,
    RepoDataRecord,
    Subdir,
    Version,
    VirtualPackage,
    install,
    solve,
)
from rattler.exceptions import GatewayError, InstallerError, SolverError

from rollback_portal.instance.data_dir import ROOT

CHANNEL = Channel("conda-forge")
# The platforms to lock, each with the oldest system version that the builds must support.
PLATFORMS = {
    "linux-64": ("__glibc", "2.28"),
    "linux-aarch64": ("__glibc", "2.28"),
    "osx-64": ("__osx", "13.0"),
    "osx-arm64": ("__osx", "13.0"),
}


async def install_lock(lock: Path, staging_dir: Path, final_prefix: Path) -> None:
    """Install this platform's builds from `lock` into `staging_dir`, configured to run from `final_prefix`.

    If the lock file has no entries for this platform, the latest compatible builds are resolved instead, which can
    raise GatewayError or SolverError. A failed installation or a checksum mismatch raises InstallerError.
    """
    records = []
    for line in lock.read_text().splitlines():
        platform, build, sha256 = line.split()
        if platform == str(Subdir.current()):
            records.append(_build_repo_record(build, sha256))
    if not records:
        records = await solve([CHANNEL], _read_requirements(lock), virtual_packages=VirtualPackage.detect())
    await install(records, staging_dir, show_progress=False, alternative_target_prefix=final_prefix)


async def update_lock(lock: Path) -> None:
    """Rewrite the lock file with the latest conda builds for each platform, skipping any that cannot be solved."""
    lines: list[str] = []
    for platform, (system, version) in PLATFORMS.items():
        # Solve for the oldest supported glibc or macOS version, so that the builds run there too.
        oldest_system = GenericVirtualPackage(PackageName(system), Version(version), BuildString("0"))
        platforms = [Subdir(platform), Subdir("noarch")]
        try:
            records = await solve(
                [CHANNEL], _read_requirements(lock), platforms=platforms, virtual_packages=[oldest_system]
            )
        except SolverError as error:
            print(f"{lock.name}: skipping {platform}: {error}", file=sys.stderr)
            continue
        platform_lines = []
        for record in records:
            sha256 = record.sha256.hex() if record.sha256 else ""
            platform_lines.append(f"{platform} {record.subdir}/{record.file_name} {sha256}\n")
        lines += sorted(platform_lines)
    lock.write_text("".join(lines))


def _read_requirements(lock: Path) -> list[str]:
    requirements: list[str] = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["rollback-portal"][lock.stem]
    return requirements


def _build_repo_record(build: str, sha256: str) -> RepoDataRecord:
    """Build rattler's record for a lock file entry, whose `build` is `subdir/name-version-variant.conda`."""
    subdir, file_name = build.split("/")
    stem = file_name.removesuffix(".conda").removesuffix(".tar.bz2")
    name, version, variant = stem.rsplit("-", 2)
    _, _, variant_suffix = variant.rpartition("_")  # a variant usually ends with its build number, as in h1a2b3c_4
    build_number = int(variant_suffix) if variant_suffix.isdigit() else 0
    package_record = PackageRecord(
        name,
        version,
        BuildString(variant),
        build_number,
        subdir,
        sha256=bytes.fromhex(sha256),
    )
    return RepoDataRecord(package_record, file_name, f"{CHANNEL.base_url}{build}", CHANNEL.base_url)


def main(arguments: list[str]) -> None:
    """Install with the arguments LOCK STAGING_DIR FINAL_PREFIX, or update the lock file with LOCK alone."""
    lock, *directories = map(Path, arguments)
    asyncio.run(install_lock(lock, *directories) if directories else update_lock(lock))


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except (GatewayError, InstallerError, SolverError) as error:
        print(error, file=sys.stderr, flush=True)
        os._exit(1)
    os._exit(0)  # rattler's threads outlive its work and would crash during interpreter shutdown
