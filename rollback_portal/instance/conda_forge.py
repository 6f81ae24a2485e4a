"""Installs what a lock file of programs names, and writes these files anew.

A line is a platform, a build as the channel keeps it (`folder/name-version-build.conda`, older ones `.tar.bz2`), and
its SHA-256. What is asked for stands in pyproject.toml under `tool.rollback-portal`, by the name of the lock.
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
# What the locks are written for, with the oldest system there that the builds must run on.
PLATFORMS = {
    "linux-64": ("__glibc", "2.28"),
    "linux-aarch64": ("__glibc", "2.28"),
    "osx-64": ("__osx", "13.0"),
    "osx-arm64": ("__osx", "13.0"),
}


async def put(lock: Path, into: Path, final: Path) -> None:
    """Install what `lock` names for this machine into `into`, which will be moved to `final` and knows it already.

    A platform that the lock leaves out gets the newest builds that fit. Raises rattler's InstallerError, for other
    bytes than the lock names too, and for such a platform its GatewayError and SolverError.
    """
    lines = [line.split() for line in lock.read_text().splitlines()]
    records = [_record(build, sha256) for platform, build, sha256 in lines if platform == str(Subdir.current())]
    if not records:
        records = await solve([CHANNEL], _wanted(lock), virtual_packages=VirtualPackage.detect())
    await install(records, into, show_progress=False, alternative_target_prefix=final)


async def renew(lock: Path) -> None:
    """Write `lock` anew with the newest builds. A platform for which nothing fits is left out, and named."""
    lines: list[str] = []
    for platform, (system, version) in PLATFORMS.items():
        oldest = GenericVirtualPackage(PackageName(system), Version(version), BuildString("0"))
        platforms = [Subdir(platform), Subdir("noarch")]
        try:
            records = await solve([CHANNEL], _wanted(lock), platforms=platforms, virtual_packages=[oldest])
        except SolverError as error:
            print(f"{lock.name} leaves out {platform}: {error}", file=sys.stderr)
            continue
        found = [(f"{record.subdir}/{record.file_name}", (record.sha256 or b"").hex()) for record in records]
        lines += [f"{platform} {build} {sha256}\n" for build, sha256 in sorted(found)]
    lock.write_text("".join(lines))


def _wanted(lock: Path) -> list[str]:
    asked: list[str] = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["rollback-portal"][lock.stem]
    return asked


def _record(build: str, sha256: str) -> RepoDataRecord:
    folder, file = build.split("/")
    name, version, variant = file.removesuffix(".conda").removesuffix(".tar.bz2").rsplit("-", 2)
    number = variant.rpartition("_")[2]
    about = PackageRecord(
        name,
        version,
        BuildString(variant),
        int(number) if number.isdigit() else 0,
        folder,
        sha256=bytes.fromhex(sha256),
    )
    return RepoDataRecord(about, file, f"{CHANNEL.base_url}{build}", CHANNEL.base_url)


def main(arguments: list[str]) -> None:
    """LOCK INTO FINAL installs; LOCK alone is written anew."""
    lock, *places = map(Path, arguments)
    asyncio.run(put(lock, *places) if places else renew(lock))


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except (GatewayError, InstallerError, SolverError) as error:
        print(error, file=sys.stderr, flush=True)
        os._exit(1)
    os._exit(0)  # rattler's threads outlive its work, and would fall over a Python that is taking itself down
