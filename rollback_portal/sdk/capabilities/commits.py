"""Optional capability of code hosts: list the commits and pull requests between two commits."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import ConnectionConfig, ProviderError

MAX_COMMITS = 100  # listed per range


class UnknownCommitError(ProviderError):
    """The repository is readable, but does not contain one of the commits."""


@dataclass(frozen=True)
class Commit:
    """A commit. `title` is the first line of its message, and `url` its web page.

    The deploy gate needs the whole `message` and the hashes of its `parents` to recognise a revert.
    """

    sha: str
    title: str
    author: str
    url: str = ""
    message: str = ""
    parents: tuple[str, ...] = ()


@dataclass(frozen=True)
class PullRequest:
    """A merged pull request. `reference` is its number as the code host writes it, such as #47 or !47."""

    reference: str
    title: str
    author: str
    url: str = ""


@dataclass(frozen=True)
class CommitRange:
    """The commits that are reachable from one commit but not from another, newest first.

    - `total` counts all of them, and `commits` lists at most `MAX_COMMITS`.
    - `pull_requests` are those that merged the listed commits. `pull_request_error` explains why some may be missing.
    - `url` is the comparison's web page.
    """

    total: int = 0
    commits: tuple[Commit, ...] = ()
    pull_requests: tuple[PullRequest, ...] = ()
    pull_request_error: str = ""
    url: str = ""


@dataclass(frozen=True)
class CommitComparison:
    """What replacing the live commit with the target removes and adds. Diverged histories have both.

    `pull_request_noun` is the code host's term for a pull request.
    """

    removed: CommitRange
    added: CommitRange
    pull_request_noun: str = "pull request"


@runtime_checkable
class SupportsCommitComparison(Protocol):
    """Optional read-only capability to compare two commits. Test for it with `isinstance`."""

    def compare_commits(self, access: ConnectionConfig, live: str, target: str) -> CommitComparison:
        """Compare two commits, given as 7 to 64 hex digits. Raises `UnknownCommitError` or another `ProviderError`.

        Text and URLs may be returned as the code host sent them; the portal sanitises both.
        """
