"""`playbook pull`: writes the portal's playbooks to files, and keeps local changes."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from rollback_portal.client.api_client import PortalClient, RejectedError, UsageError
from rollback_portal.client.exit_codes import EXIT_CONFLICT, EXIT_OK
from rollback_portal.client.playbooks import files, state
from rollback_portal.client.playbooks.checkout import Checkout, detect_checkout
from rollback_portal.client.playbooks.file_set import fetch_remotes, get_organisation
from rollback_portal.client.playbooks.files import LocalFile, hash_text, is_same_text
from rollback_portal.client.playbooks.merge import merge
from rollback_portal.client.playbooks.report import Report, summarise
from rollback_portal.client.playbooks.resources import RemoteFile, Source

FORCE_ADVICE = "To discard the file's changes, run pull with --force."


@dataclass(frozen=True)
class Outcome:
    """What to do with a file. `text` is written unless it is None."""

    status: str
    detail: str = ""
    text: str | None = None
    includes_remote: bool = False  # whether the file then has the portal's changes


@dataclass(frozen=True)
class FilePlan:
    path: Path
    remote: RemoteFile
    outcome: Outcome


STALE_CHECKOUT = Outcome("conflict", "This checkout does not include the playbook's last push. Run git pull first.")


def pull(portal: PortalClient, args: Namespace) -> Report:
    """Create or update one file per playbook. Everything is decided before the first file is written."""
    remotes = fetch_remotes(portal)
    if unknown := [slug for slug in args.playbook if slug not in remotes]:
        raise UsageError(f"The portal has no playbook with the slug “{unknown[0]}”. Nothing was changed.")
    target: Path = args.path
    checkout = detect_checkout([target])
    local_files = files.read_paths([target]).playbooks if target.exists() else []
    state.require_same_organisation((file.path for file in local_files), get_organisation(remotes))
    is_single_file = target.is_file() or (target.suffix.lower() in files.YAML_SUFFIXES and not target.exists())
    slugs = [_get_file_slug(target, local_files, args, remotes)] if is_single_file else args.playbook or remotes
    plans = []
    for slug in sorted(set(slugs)):
        remote = remotes[slug]
        new_path = target if is_single_file else target / Path(f"{slug}.yaml").name
        matches = [file for file in local_files if file.slug == slug or (file.path == new_path and not file.slug)]
        if len(matches) > 1:
            outcome = Outcome("conflict", f"{matches[1].path} has the same slug. Delete one of the files.")
        elif matches:
            outcome = _plan_update(portal, remote, matches[0], checkout, force=args.force)
        else:
            outcome = _plan_creation(remote, new_path, checkout, is_requested=is_single_file or bool(args.playbook))
        plans.append(FilePlan(matches[0].path if matches else new_path, remote, outcome))
    has_written = _write_files(plans)
    return _build_report(plans, has_written=has_written)


def _write_files(plans: Sequence[FilePlan]) -> bool:
    """Write the files and their state as planned. Return True if anything changed."""
    # A needless change to the state file would block the `git pull` that a stale checkout needs.
    is_stale = any(plan.outcome is STALE_CHECKOUT for plan in plans)
    has_written = False
    for plan in plans:
        if plan.outcome.text is not None:
            state.write_file(plan.path, plan.outcome.text)
            has_written = True
        elif is_stale:
            continue
        if plan.outcome.includes_remote:
            has_written |= state.write_state(plan.path, _build_state(plan.remote))
    return has_written


def _build_state(remote: RemoteFile) -> state.FileState:
    last_push_hash = remote["source"]["text_hash"] if remote["source"] else ""
    text_hash = hash_text(remote["content"])
    return state.FileState(remote["revision"], remote["version"], text_hash, last_push_hash, remote["organisation"])


def _get_file_slug(
    path: Path, local_files: Sequence[LocalFile], args: Namespace, remotes: Mapping[str, RemoteFile]
) -> str:
    if len(args.playbook) > 1:
        raise UsageError("A file holds one playbook. Specify a folder to pull several.")
    slug = str(next(iter(args.playbook), None) or (local_files and local_files[0].slug) or path.stem)
    if slug not in remotes:
        raise UsageError(f"The portal has no playbook with the slug “{slug}”. Nothing was changed.")
    return slug


def _plan_creation(remote: RemoteFile, path: Path, checkout: Checkout, *, is_requested: bool) -> Outcome:
    source = remote["source"]
    if not is_requested:
        if remote["retired_at"]:
            return Outcome("skipped", "The playbook is retired.")
        if source and source["repository"] and checkout.repository:
            if not checkout.is_repository_of(source):
                return Outcome("skipped", f"The playbook is managed in {source['repository']}.")
            source_path = checkout.root / source["path"]
            if source_path.is_file() and not source_path.is_relative_to(path.parent.resolve()):
                return Outcome("skipped", f"The playbook is managed in {source['path']}.")
    if path.exists() or path.is_symlink():
        return Outcome("conflict", f"This file is not the playbook “{remote['slug']}”. Rename it, then pull again.")
    return Outcome("created", text=remote["content"], includes_remote=True)


def _plan_update(
    portal: PortalClient, remote: RemoteFile, file: LocalFile, checkout: Checkout, *, force: bool
) -> Outcome:
    content, source, pulled = remote["content"], remote["source"], state.read_state(file.path)
    if not file.error and is_same_text(file.text, content):
        return Outcome("unchanged", includes_remote=True)
    if force:
        return Outcome("replaced", "Local changes were discarded.", content, includes_remote=True)
    if file.error:
        return Outcome("conflict", f"Line {file.error.line}: {file.error.message} {FORCE_ADVICE}")
    if source and not source["edited_in_portal"] and not is_same_text(content, source["content"]):
        return Outcome("kept", "The pushed draft was discarded in the portal. The next push creates it again.")
    is_last_push = source and is_same_text(file.text, source["content"])
    contains_push = checkout.contains_push(source) if source else None
    # A file that equals the last pull was reverted on purpose if the checkout also has a later push.
    is_last_pull = pulled and pulled.text_hash == hash_text(file.text)
    has_later_push = contains_push and pulled and _was_pushed_since(pulled, source)
    if is_last_push or (is_last_pull and not has_later_push):
        return Outcome("updated", text=content, includes_remote=True)
    if pulled and pulled.version == remote["version"]:
        return Outcome("kept", "The file has local changes, and the portal has none.")
    if contains_push is False:
        return STALE_CHECKOUT
    if pulled and pulled.text_hash == hash_text(content):  # a newer version with the same text, as after a revert
        return Outcome("kept", "The file has local changes, and the portal has none.", includes_remote=True)
    base = _find_base(portal, remote, pulled, checkout)
    if base is None:
        detail = "The file differs from the portal and was not changed. Compare them with diff."
        return Outcome("conflict", f"{detail} {FORCE_ADVICE} To keep the file's version, run push with --force.")
    if is_same_text(base, content):
        return Outcome("kept", "The file has local changes, and the portal has none.")
    text, has_conflicts = merge(base, file.text, content)
    if has_conflicts:
        detail = "The file and the portal changed the same lines. Resolve the conflict markers in the file."
        return Outcome("conflict", detail, text, includes_remote=True)
    return Outcome("merged", "The file has your changes and the portal's.", text, includes_remote=True)


def _was_pushed_since(pulled: state.FileState, source: Source | None) -> bool:
    return source is not None and pulled.last_push_hash != source["text_hash"]


def _find_base(
    portal: PortalClient, remote: RemoteFile, pulled: state.FileState | None, checkout: Checkout
) -> str | None:
    """Return the text that both the file and the portal's version descend from, or None if it is not available."""
    source = remote["source"]
    pushed_text: str | None = source["content"] if source else None
    if pulled is None or (source and pulled.text_hash == source["text_hash"]):
        return pushed_text
    # In Git, pipelines push without updating the state file, so the last push can be newer than the last pull.
    fallback = pushed_text if checkout.commit else None
    if fallback is not None and _was_pushed_since(pulled, source):
        return fallback
    try:
        text: str = portal.get(f"/playbooks/{remote['slug']}/revisions/{pulled.revision}")["content"]
    except RejectedError as rejection:
        if rejection.code != "not_found":  # a discarded draft
            raise
        return fallback
    return text if hash_text(text) == pulled.text_hash else fallback


def _build_report(plans: Sequence[FilePlan], *, has_written: bool) -> Report:
    entries, lines = [], []
    for plan in plans:
        remote, outcome = plan.remote, plan.outcome
        revision = {name: remote.get(name) for name in ("slug", "revision", "state", "html_url")}
        entries.append({"file": str(plan.path), **revision, "status": outcome.status, "detail": outcome.detail})
        label = f"{'draft ' if remote['state'] == 'draft' else ''}revision {remote['revision']}"
        if outcome.status != "unchanged":
            lines.append(f"{plan.path}: {outcome.status}: {outcome.detail or label}")
    statuses = [plan.outcome.status for plan in plans]
    lines.append(summarise(statuses) if plans else "The portal has no playbooks.")
    if has_written:
        action = "Resolve the conflicts, then commit" if "conflict" in statuses else "Commit"
        lines.append(f"{action} the files together with {state.STATE_FILE_NAME}.")
    return Report({"files": entries}, lines, EXIT_CONFLICT if "conflict" in statuses else EXIT_OK)
