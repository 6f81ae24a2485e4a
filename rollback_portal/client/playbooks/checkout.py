"""Detects the repository and commit of playbook files, from Git or from GitHub Actions and GitLab variables."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

from rollback_portal.client.api_client import UsageError
from rollback_portal.client.playbooks.files import LocalFile, decode, hash_text, is_same_text
from rollback_portal.client.playbooks.resources import Source

GIT_TIMEOUT_SECONDS = 30
MAX_SEARCHED_COMMITS = 50
COMMIT_RE = re.compile(r"[0-9a-f]{7,64}")
SCP_REMOTE_RE = re.compile(r"(?:[^/]{0,500}@)?([\w.-]{2,255}):/?([^@]{1,500})")


@dataclass(frozen=True)
class Checkout:
    """Where files come from. `root` is the base of their paths, and `has_git` whether Git can be queried there."""

    root: Path
    repository: str = ""
    commit: str = ""
    committed_at: str | None = None
    has_git: bool = False

    def get_path(self, path: Path) -> str:
        """Return the path relative to the root, with forward slashes."""
        return _locate(path).relative_to(self.root).as_posix()

    def is_repository_of(self, source: Source) -> bool:
        """Compare repositories without their hosts, as the portal does."""
        return urlsplit(self.repository).path.casefold() == urlsplit(source["repository"] or "").path.casefold()

    def has_uncommitted_changes(self, file: LocalFile) -> bool:
        if not self.has_git:
            return False
        target = Path(os.path.realpath(file.path))  # Git stores a symbolic link as the path of its target
        committed_text = (
            self._read_committed("HEAD", self.get_path(target)) if target.is_relative_to(self.root) else None
        )
        return committed_text is None or not is_same_text(committed_text, file.text)

    def contains_push(self, source: Source) -> bool | None:
        """Return whether the history includes a playbook's last push, or None if that is unknown."""
        commit = source["commit"] or ""
        if not (self.has_git and self.commit and COMMIT_RE.fullmatch(commit)):
            return None
        if _run_git(self.root, "merge-base", "--is-ancestor", commit, "HEAD") is not None:
            return True
        if (
            _query_git(self.root, "rev-parse", "--is-shallow-repository") != "false"
            or source["has_uncommitted_changes"]
        ):
            return None
        if _run_git(self.root, "merge-base", "--is-ancestor", "HEAD", commit) is not None:
            return False
        # A squash or rebase keeps the pushed text under another commit.
        log = _query_git(self.root, "log", "--format=%H", f"-{MAX_SEARCHED_COMMITS}", "HEAD", "--", source["path"])
        texts = (self._read_committed(earlier_commit, source["path"]) for earlier_commit in log.split())
        return any(text is not None and hash_text(text) == source["text_hash"] for text in texts)

    def _read_committed(self, commit: str, path: str) -> str | None:
        data = _run_git(self.root, "cat-file", "blob", f"{commit}:{path}")
        return None if data is None else decode(data).text


def detect_checkout(paths: Sequence[Path]) -> Checkout:
    """Return the checkout that contains the paths. Git's HEAD takes precedence: a job can check out any commit."""
    try:
        folder = Path(os.path.commonpath([_locate(path) if path.is_dir() else _locate(path).parent for path in paths]))
    except ValueError:
        raise UsageError("The files must be on the same drive.") from None
    existing_folder = next(candidate for candidate in (folder, *folder.parents) if candidate.is_dir())
    ci_checkout = _detect_ci_checkout(folder)
    top_level = _query_git(existing_folder, "rev-parse", "--show-toplevel")
    root = Path(top_level).resolve()
    if not top_level or not folder.is_relative_to(root):
        return ci_checkout or Checkout(folder)
    head = _query_git(root, "log", "-1", "--no-show-signature", "--format=%H %cI", "HEAD")
    commit, _, committed_at = head.partition(" ")
    repository = ci_checkout.repository if ci_checkout and root.is_relative_to(ci_checkout.root) else ""
    if ci_checkout and root != ci_checkout.root:  # a job can check out another repository into a subfolder
        repository = _read_remote_url(root) or repository
    return Checkout(root, repository or _read_remote_url(root), commit, _clean_time(committed_at), has_git=True)


def to_web_url(remote: str) -> str:
    """Return the web URL of a Git remote without credentials, or "" if it has none, as with a local path."""
    if "://" not in remote and (match := SCP_REMOTE_RE.fullmatch(remote)):
        remote = f"ssh://{match[1]}/{match[2]}"
    try:
        parts = urlsplit(remote)
        port = f":{parts.port}" if parts.port else ""
    except ValueError:
        return ""
    # An @ in the path means a password with an unescaped slash, which must not be sent.
    if not parts.hostname or "@" in parts.path + parts.query + parts.fragment:
        return ""
    host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
    path = parts.path.rstrip("/").removesuffix(".git")
    if parts.scheme in {"http", "https"}:
        return f"{parts.scheme}://{host}{port}{path}"
    if host == "ssh.dev.azure.com" and path.count("/") == 4:  # /v3/organisation/project/repository
        project, _, name = path.removeprefix("/v3").rpartition("/")
        return f"https://dev.azure.com{project}/_git/{name}"
    return f"https://{host}{path}" if parts.scheme in {"ssh", "git", "git+ssh"} else ""


def _locate(path: Path) -> Path:
    """Return the absolute path. A file that is a symbolic link keeps its own location."""
    return path.resolve() if path.is_dir() else path.absolute().parent.resolve() / path.name


def _detect_ci_checkout(folder: Path) -> Checkout | None:
    if os.environ.get("GITHUB_REPOSITORY"):
        url = f"{os.environ.get('GITHUB_SERVER_URL') or 'https://github.com'}/{os.environ['GITHUB_REPOSITORY']}"
        workspace, commit, committed_at = os.environ.get("GITHUB_WORKSPACE"), os.environ.get("GITHUB_SHA", ""), ""
    elif os.environ.get("CI_PROJECT_URL"):
        url, workspace = os.environ["CI_PROJECT_URL"], os.environ.get("CI_PROJECT_DIR")
        commit, committed_at = os.environ.get("CI_COMMIT_SHA", ""), os.environ.get("CI_COMMIT_TIMESTAMP", "")
    else:
        return None
    root = Path(workspace or ".").resolve()
    if not folder.is_relative_to(root):
        if workspace:
            return None
        root = folder
    return Checkout(root, to_web_url(url), commit if COMMIT_RE.fullmatch(commit) else "", _clean_time(committed_at))


def _read_remote_url(root: Path) -> str:
    names = _query_git(root, "remote").split()
    if not names:
        return ""
    return to_web_url(_query_git(root, "remote", "get-url", "--", "origin" if "origin" in names else names[0]))


def _clean_time(timestamp: str) -> str | None:
    """Return the timestamp if the portal accepts it. Reproducible builds date their commits to 1970."""
    try:
        parsed = datetime.fromisoformat(timestamp)
    except ValueError:
        return None
    return parsed.isoformat() if parsed.tzinfo and 2000 <= parsed.year < 2100 else None


def _query_git(directory: Path, *arguments: str) -> str:
    return os.fsdecode(_run_git(directory, *arguments) or b"").strip()


def _run_git(directory: Path, *arguments: str) -> bytes | None:
    """Return the output of a read-only Git command, or None if it fails or Git is not installed."""
    command = ["git", "--literal-pathspecs", "-C", str(directory), *arguments]
    try:
        process = subprocess.run(command, capture_output=True, timeout=GIT_TIMEOUT_SECONDS, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return None
    return process.stdout if process.returncode == 0 else None
