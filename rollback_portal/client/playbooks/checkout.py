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
        local_path = urlsplit(self.repository).path
        source_path = urlsplit(source["repository"] or "").path
        return local_path.casefold() == source_path.casefold()

    def has_uncommitted_changes(self, file: LocalFile) -> bool:
        if not self.has_git:
            return False
        target = Path(os.path.realpath(file.path))  # follow symlinks, since Git stores only their target's path
        if not target.is_relative_to(self.root):  # outside the repository, so it cannot have been committed
            return True
        committed_text = self._read_committed("HEAD", self.get_path(target))
        return committed_text is None or not is_same_text(committed_text, file.text)

    def contains_push(self, source: Source) -> bool | None:
        """Return whether HEAD's Git history includes the playbook text last pushed to the portal, or None if unknown.

        `source` records the commit, path and text of that push.
        """
        pushed_commit = source["commit"] or ""
        has_history = self.has_git and self.commit
        if not has_history or not COMMIT_RE.fullmatch(pushed_commit):
            return None
        if self._is_ancestor(pushed_commit, of="HEAD"):
            return True

        # The commit's absence proves nothing if the clone is shallow or the pushed text was never committed.
        has_full_history = _query_git(self.root, "rev-parse", "--is-shallow-repository") == "false"
        if not has_full_history or source["has_uncommitted_changes"]:
            return None
        if self._is_ancestor("HEAD", of=pushed_commit):  # the checkout is behind
            return False

        # A squash or rebase keeps the pushed text under another commit.
        log = _query_git(self.root, "log", "--format=%H", f"-{MAX_SEARCHED_COMMITS}", "HEAD", "--", source["path"])
        for commit in log.split():
            text = self._read_committed(commit, source["path"])
            if text is not None and hash_text(text) == source["text_hash"]:
                return True
        return False

    def has_deleted(self, source: Source) -> bool:
        """Return True if the playbook file that was last pushed to the portal has since been deleted in Git."""
        path = source["path"]
        was_pushed_uncommitted = source["has_uncommitted_changes"]
        if was_pushed_uncommitted and not _query_git(self.root, "rev-list", "-1", "HEAD", "--", path):
            return False  # no commit is known to have contained the file
        if not self.has_git:
            return not (self.root / path).exists()
        # Look in the commit, because a sparse checkout or an uncommitted deletion also removes the file from disk.
        return _run_git(self.root, "ls-tree", "HEAD", "--", path) == b""

    def _is_ancestor(self, commit: str, *, of: str) -> bool:
        return _run_git(self.root, "merge-base", "--is-ancestor", commit, of) is not None

    def _read_committed(self, commit: str, path: str) -> str | None:
        data = _run_git(self.root, "cat-file", "blob", f"{commit}:{path}")
        return None if data is None else decode(data).text


def detect_checkout(paths: Sequence[Path]) -> Checkout:
    """Return the checkout that contains the paths.

    Git's HEAD takes precedence over the CI variables, because a job can check out any commit.
    """
    folder = _find_common_folder(paths)
    # The folder may not exist yet, so run Git in its nearest existing ancestor.
    existing_folder = next(candidate for candidate in (folder, *folder.parents) if candidate.is_dir())
    ci_checkout = _detect_ci_checkout(folder)
    top_level = _query_git(existing_folder, "rev-parse", "--show-toplevel")
    root = Path(top_level).resolve()
    if not top_level or not folder.is_relative_to(root):  # not in a Git repository
        return ci_checkout or Checkout(folder)
    head = _query_git(root, "log", "-1", "--no-show-signature", "--format=%H %cI", "HEAD")
    commit, _, committed_at = head.partition(" ")
    repository = _find_repository_url(root, ci_checkout)
    return Checkout(root, repository, commit, _clean_time(committed_at), has_git=True)


def _find_common_folder(paths: Sequence[Path]) -> Path:
    """Return the deepest folder that contains all the paths. Raises UsageError if there is none."""
    try:
        folders = [_locate(path) if path.is_dir() else _locate(path).parent for path in paths]
        return Path(os.path.commonpath(folders))
    except ValueError:
        raise UsageError("The files must be on the same drive.") from None


def _find_repository_url(root: Path, ci_checkout: Checkout | None) -> str:
    """Return the web URL of the Git repository at `root`, from its remote or the CI variables, or ""."""
    if ci_checkout is None or not root.is_relative_to(ci_checkout.root):
        return _read_remote_url(root)
    if root == ci_checkout.root:
        return ci_checkout.repository or _read_remote_url(root)
    # A job can check out another repository into a subfolder, so prefer that folder's own remote.
    return _read_remote_url(root) or ci_checkout.repository


def to_web_url(remote: str) -> str:
    """Return the web URL of a Git remote without credentials, or "" if it has none, as with a local path."""
    scp_match = SCP_REMOTE_RE.fullmatch(remote)  # such as git@host:owner/name.git
    if scp_match and "://" not in remote:
        scp_host, scp_path = scp_match.groups()
        remote = f"ssh://{scp_host}/{scp_path}"
    try:
        parts = urlsplit(remote)
        port = f":{parts.port}" if parts.port else ""
    except ValueError:
        return ""
    # In `https://user:/secret@host`, the unescaped slash puts the password in the path. Never return such a URL.
    after_host = parts.path + parts.query + parts.fragment
    if not parts.hostname or "@" in after_host:
        return ""

    is_ipv6 = ":" in parts.hostname
    host = f"[{parts.hostname}]" if is_ipv6 else parts.hostname
    path = parts.path.rstrip("/").removesuffix(".git")
    if parts.scheme in {"http", "https"}:
        return f"{parts.scheme}://{host}{port}{path}"
    if host == "ssh.dev.azure.com" and path.count("/") == 4:  # /v3/organisation/project/repository
        project_path, _, repository = path.removeprefix("/v3").rpartition("/")
        return f"https://dev.azure.com{project_path}/_git/{repository}"
    return f"https://{host}{path}" if parts.scheme in {"ssh", "git", "git+ssh"} else ""


def _locate(path: Path) -> Path:
    """Return the absolute path. A file that is a symbolic link keeps its own location."""
    return path.resolve() if path.is_dir() else path.absolute().parent.resolve() / path.name


def _detect_ci_checkout(folder: Path) -> Checkout | None:
    """Return the checkout described by GitHub Actions or GitLab CI variables, or None if `folder` is not in one."""
    #: GITHUB_REPOSITORY, GITHUB_SERVER_URL, GITHUB_SHA, GITHUB_WORKSPACE [cli]: Set by GitHub Actions. They identify
    #: the source of a pushed playbook.
    if os.environ.get("GITHUB_REPOSITORY"):
        server_url = os.environ.get("GITHUB_SERVER_URL") or "https://github.com"
        url = f"{server_url}/{os.environ['GITHUB_REPOSITORY']}"
        workspace = os.environ.get("GITHUB_WORKSPACE")
        commit = os.environ.get("GITHUB_SHA", "")
        committed_at = ""
    elif os.environ.get("CI_PROJECT_URL"):
        #: CI_PROJECT_URL, CI_PROJECT_DIR, CI_COMMIT_SHA, CI_COMMIT_TIMESTAMP [cli]: Set by GitLab CI/CD. They identify
        #: the source of a pushed playbook.
        url = os.environ["CI_PROJECT_URL"]
        workspace = os.environ.get("CI_PROJECT_DIR")
        commit = os.environ.get("CI_COMMIT_SHA", "")
        committed_at = os.environ.get("CI_COMMIT_TIMESTAMP", "")
    else:
        return None

    root = Path(workspace or ".").resolve()  # without a workspace variable, assume the working directory
    if not folder.is_relative_to(root):
        if workspace:  # the files are outside the CI job's checkout
            return None
        root = folder  # the assumption was wrong
    if not COMMIT_RE.fullmatch(commit):
        commit = ""
    return Checkout(root, to_web_url(url), commit, _clean_time(committed_at))


def _read_remote_url(root: Path) -> str:
    names = _query_git(root, "remote").split()
    if not names:
        return ""
    remote_name = "origin" if "origin" in names else names[0]
    remote_url = _query_git(root, "remote", "get-url", "--", remote_name)
    return to_web_url(remote_url)


def _clean_time(timestamp: str) -> str | None:
    """Return the timestamp in ISO format, or None if the portal would reject it."""
    try:
        parsed = datetime.fromisoformat(timestamp)
    except ValueError:
        return None
    has_plausible_year = 2000 <= parsed.year < 2100  # reproducible builds date their commits to 1970
    if parsed.tzinfo and has_plausible_year:
        return parsed.isoformat()
    return None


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
