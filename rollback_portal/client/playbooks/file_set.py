"""The files given to `check`, `diff` or `push`, as a request to the portal."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.client.api_client import PortalClient, UsageError
from rollback_portal.client.playbooks import files, state
from rollback_portal.client.playbooks.checkout import Checkout, detect_checkout
from rollback_portal.client.playbooks.files import LocalFile, is_same_text
from rollback_portal.client.playbooks.merge import merge
from rollback_portal.client.playbooks.resources import FileEntry, Finding, RemoteFile, Source

MAX_FILES = 200
MAX_REQUEST_BYTES = 1_000_000  # leaves room for the options within the portal's 1 MB limit


@dataclass(frozen=True)
class FileSet:
    """Playbook files by their path in the repository, and the portal's playbooks by slug."""

    folders: Sequence[Path]
    checkout: Checkout
    files: Mapping[str, LocalFile]
    skipped: Sequence[Path]
    remotes: Mapping[str, RemoteFile]

    def build_request(self) -> dict[str, object]:
        """Return the request body, without the files that cannot be read. Raises UsageError if it is too large."""
        checkout = self.checkout
        entries = [self._build_file(path, file) for path, file in self.files.items() if not file.error]
        if len(entries) > MAX_FILES or len(json.dumps(entries)) > MAX_REQUEST_BYTES:
            raise UsageError(
                f"One run handles at most {MAX_FILES} playbooks and 1 MB. Run the command for each subfolder. Nothing "
                "was changed."
            )
        origin = {"repository": checkout.repository, "commit": checkout.commit, "committed_at": checkout.committed_at}
        return {"files": entries, **origin}

    def complete(self, response_entries: Sequence[FileEntry]) -> list[FileEntry]:
        """Return the portal's result for each file in local order, adding its local path as `file`."""
        entries_by_path = {entry["path"]: entry for entry in response_entries}
        entries: list[FileEntry] = []
        for path, file in self.files.items():
            result = entries_by_path.get(path)
            if file.error:  # an unreadable file was never sent, so build its result here
                error = file.error
                finding = Finding(
                    level="error",
                    code=error.code,
                    message=error.message,
                    line=error.line,
                    advice="",
                    path="",
                    justified=False,
                )
                result = FileEntry(path=path, slug=file.slug, status="invalid", findings=[finding], conflict=None)
            if result is not None:
                entries.append({"file": str(file.path), **result})
        return entries

    def list_missing(self) -> list[dict[str, str]]:
        """Return the playbooks that were pushed from these folders and no longer have a file."""
        if not (self.checkout.repository or self.checkout.commit):  # not a Git checkout
            return []
        local_slugs = {file.slug for file in self.files.values()}
        # A file whose slug cannot be read may still be the playbook that was pushed from its path.
        unidentified_paths = {path for path, file in self.files.items() if not file.slug}
        missing = []
        for slug, remote in self.remotes.items():
            last_push = remote["source"]
            if last_push is None:
                continue
            if remote["retired_at"] or slug in local_slugs:
                continue
            if last_push["path"] in unidentified_paths:
                continue
            if self._is_in_folders(last_push):
                missing.append({"slug": slug, "path": last_push["path"]})
        return missing

    def list_deleted_slugs(self) -> list[str]:
        """Return the missing playbooks whose deletion is committed, and not yet known to the portal."""
        slugs = []
        for missing in self.list_missing():
            source = self.remotes[missing["slug"]]["source"]
            if source is None:
                continue
            if not source["deleted_at"] and self._is_deletion_committed(source):
                slugs.append(missing["slug"])
        return slugs[:MAX_FILES]

    def _is_deletion_committed(self, source: Source) -> bool:
        if self.checkout.contains_push(source) is False:  # this branch may never have had the file
            return False
        if file := self.files.get(source["path"]):  # it now has another slug
            return not self.checkout.has_uncommitted_changes(file)
        return self.checkout.has_deleted(source)

    def _is_in_folders(self, source: Source) -> bool:
        path = self.checkout.root / source["path"]
        is_inside = any(path.is_relative_to(folder.resolve()) for folder in self.folders)
        return is_inside and self.checkout.is_repository_of(source)

    def _build_file(self, path: str, file: LocalFile) -> dict[str, object]:
        """Return a file's entry in the request, including the fields that the portal uses to detect conflicts."""
        entry: dict[str, object] = {
            "path": path,
            "content": file.text,
            "has_uncommitted_changes": self.checkout.has_uncommitted_changes(file),
        }
        if file.slug is None:
            return entry

        entry.update(base_version=None, last_push_hash="", contains_last_push=None)  # all unknown so far
        remote = self.remotes.get(file.slug)
        if remote is None:  # the playbook is new
            return entry
        entry["base_version"] = _find_base_version(file, remote)
        if last_push := remote["source"]:  # None if the playbook was never pushed
            entry["last_push_hash"] = last_push["text_hash"]
            if not is_same_text(remote["content"], file.text):  # identical text cannot conflict
                # Whether the local Git history includes the text that was last pushed to the portal.
                entry["contains_last_push"] = self.checkout.contains_push(last_push)
        return entry


def load_file_set(portal: PortalClient, paths: Sequence[Path]) -> FileSet:
    """Read the files and the portal's playbooks. Raises UsageError if there is no playbook file."""
    local_files, skipped = files.read_paths(paths)
    if not local_files:
        path_list = ", ".join(map(str, paths))
        raise UsageError(
            f"No playbook files in {path_list}. A playbook is a .yaml or .yml file with version, "
            "slug and steps. Nothing was changed."
        )
    checkout = detect_checkout(paths)
    files_by_path = {checkout.get_path(file.path): file for file in local_files}
    for path in files_by_path:
        if not path.isprintable():
            raise UsageError(f"The file name {path!a} has unprintable characters. Rename the file.")

    remotes = fetch_remotes(portal)
    state.require_same_organisation((file.path for file in local_files), get_organisation(remotes))
    folders = [path for path in paths if path.is_dir()]
    return FileSet(folders, checkout, files_by_path, skipped, remotes)


def fetch_remotes(portal: PortalClient) -> dict[str, RemoteFile]:
    """Return the portal's playbooks by slug."""
    return {remote["slug"]: remote for remote in portal.paginate("/playbook-files")}


def get_organisation(remotes: Mapping[str, RemoteFile]) -> str:
    """Return the slug of the token's organisation, or "" if it has no playbooks."""
    return next((remote["organisation"] for remote in remotes.values()), "")


def _find_base_version(file: LocalFile, remote: RemoteFile) -> str | None:
    """Return the version of the portal's playbook that the local file was edited from, or None if it is unknown."""
    last_push = remote["source"]
    if last_push and last_push["edited_in_portal"]:
        is_unchanged_since_push = is_same_text(file.text, last_push["content"])
        if is_unchanged_since_push:
            return None  # the file lacks the edits made in the portal, whichever version its last pull recorded
        merged = merge(last_push["content"], file.text, remote["content"])
        includes_portal_edits = not merged.has_conflicts and is_same_text(merged.text, file.text)
        if includes_portal_edits:
            return remote["version"]
    last_pull = state.read_state(file.path)
    return last_pull.version if last_pull else None
