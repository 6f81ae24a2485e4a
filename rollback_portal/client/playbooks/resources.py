"""The fields of the playbook file operations that the client reads."""

from __future__ import annotations

from typing import NotRequired, TypedDict


class Source(TypedDict):
    """The file in Git that a playbook was last pushed from."""

    repository: str | None
    path: str
    commit: str | None
    content: str
    text_hash: str
    has_uncommitted_changes: bool
    edited_in_portal: bool
    deleted_at: str | None


class RemoteFile(TypedDict):
    """An item of GET /playbook-files."""

    organisation: str
    slug: str
    revision: int
    state: str
    version: str
    content: str
    retired_at: str | None
    source: Source | None
    html_url: str


class Finding(TypedDict):
    level: str
    code: str
    message: str
    advice: str
    path: str
    line: int | None
    justified: bool


class Conflict(TypedDict):
    code: str
    message: str
    changes: list[str]


class Review(TypedDict):
    state: str
    html_url: NotRequired[str]  # while it is awaiting review


class ExternalDraft(TypedDict):
    saved_by: str


class FileEntry(TypedDict, total=False):
    """One file in the response to a comparison or a push. The client adds `file` and `diff`."""

    file: str
    diff: str
    path: str
    slug: str | None
    status: str
    findings: list[Finding]
    conflict: Conflict | None
    # The remaining fields are absent for a file that the client could not read.
    revision: int
    version: str
    state: str
    html_url: str
    changes: list[str]
    publication_changes: list[str]
    external_draft: ExternalDraft | None
    review: Review | None
