"""Finds or installs Chromium for the browser tests. A missing browser fails them; they are not skipped."""

import fcntl
import os
import shutil
import subprocess
import sys
from functools import cache

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.terminal import LauncherError, print_message

EXECUTABLE_NAMES = (
    "chromium-headless-shell",  # starts and opens pages in half the time
    *("chromium", "chromium-browser", "google-chrome-stable", "google-chrome"),
)
DEBIAN_PACKAGES = ("chromium-headless-shell", "chromium")  # the first one that installs is used
PLAYWRIGHT_PATH_SCRIPT = (
    "from playwright.sync_api import sync_playwright\n"
    "with sync_playwright() as playwright: print(playwright.chromium.executable_path)"
)
LOCK_FILE = ROOT / ".data-test" / "chromium.lock"


def ensure_chromium() -> str:
    """Return the path of a working Chromium, installing one if necessary. Raises LauncherError on failure."""
    #: CHROMIUM [test]: Browser executable for the browser tests.
    if configured_path := os.environ.get("CHROMIUM"):
        if _is_runnable(configured_path):
            return configured_path
        raise LauncherError(f"could not run {configured_path} (set in CHROMIUM).")
    if path := _find_or_install():
        return path
    raise LauncherError(
        'could not install Chromium. Install it with your package manager (on Debian: "apt-get install '
        'chromium-headless-shell") or set CHROMIUM to its path. bin/test without arguments needs no browser.'
    )


@cache
def _find_or_install() -> str | None:
    """Try once per process, and in one process at a time."""
    LOCK_FILE.parent.mkdir(exist_ok=True)
    with LOCK_FILE.open("w") as lock_file:
        fcntl.flock(lock_file, fcntl.LOCK_EX)
        for find_or_install in (_find_on_path, _find_playwright_chromium, _install_with_apt, _install_with_playwright):
            path = find_or_install()
            if path and _is_runnable(path):
                return path
    return None


def _find_on_path() -> str | None:
    return next((path for name in EXECUTABLE_NAMES if (path := shutil.which(name))), None)


def _find_playwright_chromium() -> str | None:
    process = subprocess.run([sys.executable, "-c", PLAYWRIGHT_PATH_SCRIPT], capture_output=True, text=True)
    return process.stdout.strip() or None


def _install_with_apt() -> str | None:
    """Update the package lists, then try each Chromium package in turn. Return the executable's path, or None."""
    apt = shutil.which("apt-get")
    if os.geteuid() != 0 or not apt:
        return None
    print_message("Installing Chromium for the browser tests (apt-get) …")
    env = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    install_commands = [["install", "-y", package] for package in DEBIAN_PACKAGES]
    for command in (["update"], *install_commands):
        process = subprocess.run([apt, *command], env=env, stdin=subprocess.DEVNULL, stdout=sys.stderr)
        if process.returncode != 0:  # even after a failed update, the existing package lists may work
            continue
        if path := _find_on_path():
            return path
    print_message("Could not install Chromium with apt-get.")
    return None


def _install_with_playwright() -> str | None:
    print_message("Installing Chromium for the browser tests (Playwright) …")
    subprocess.run([sys.executable, "-m", "playwright", "install", "chromium"], stdout=sys.stderr)
    return _find_playwright_chromium()


def _is_runnable(path: str) -> bool:
    try:
        return subprocess.run([path, "--version"], capture_output=True, timeout=30).returncode == 0
    except OSError, subprocess.TimeoutExpired:
        return False
