"""`playbook check`, `diff` and `push`: send a set of files to the portal and report on each."""

from __future__ import annotations

import difflib
import re
from argparse import Namespace
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from rollback_portal.client.api_client import PortalClient, RejectedError, UsageError
from rollback_portal.client.exit_codes import EXIT_CONFLICT, EXIT_NEGATIVE, EXIT_OK, EXIT_REJECTED
from rollback_portal.client.playbooks import state
from rollback_portal.client.playbooks.file_set import FileSet, get_organisation, load_file_set
from rollback_portal.client.playbooks.files import hash_text
from rollback_portal.client.playbooks.report import Diagnostic, Report, summarise
from rollback_portal.client.playbooks.resources import FileEntry
from rollback_portal.text import format_count

MAX_PUSH_ATTEMPTS = 3
REASON_RE = re.compile(r"([a-z0-9_]{1,60})=(.+)", re.DOTALL)
FORCE_ADVICE = "To replace the portal's version, which stays in the history, push with --force."
CONFLICT_ADVICE = {
    "edited_in_portal": f"Run `rollback-portal playbook pull`, commit, and push again. {FORCE_ADVICE}",
    "not_linked": f"Run `rollback-portal playbook pull`, commit, and push again. {FORCE_ADVICE}",
    "other_repository": "Push from that repository, or move the playbook here by pushing with --force.",
    "stale_checkout": f"Update it with `git pull`, or outside Git with `rollback-portal playbook pull`. {FORCE_ADVICE}",
    "concurrent_push": "Run the command again.",
    "retired": "Reinstate the playbook in the portal, or delete the file.",
}
PLANNED_ACTIONS = {"created": "to create", "updated": "to update", "linked": "to link"}
Line = str | Diagnostic


def check(portal: PortalClient, args: Namespace) -> Report:
    """Validate and lint the playbook files together. A conflict with the portal's version does not fail the check."""
    file_set = load_file_set(portal, args.paths)
    entries, _ = _compare(portal, file_set)
    diagnostics = [diagnostic for entry in entries for diagnostic in _iter_findings(entry)]
    counts = Counter(diagnostic.severity for diagnostic in diagnostics)
    summary = (
        f"Checked {format_count(len(entries), 'playbook')}: {format_count(counts['error'], 'error')}, "
        f"{format_count(counts['warning'], 'warning')}."
    )
    fails_strict_mode = args.strict and counts["warning"] > 0
    has_failed = counts["error"] > 0 or fails_strict_mode
    exit_code = EXIT_NEGATIVE if has_failed else EXIT_OK
    return _build_report(file_set, {"files": entries}, diagnostics, summary, exit_code)


def diff(portal: PortalClient, args: Namespace) -> Report:
    """Show what a push would change."""
    file_set = load_file_set(portal, args.paths)
    entries, default_changes = _compare(portal, file_set)
    lines: list[Line] = []
    for entry in entries:
        entry["diff"] = _build_diff(file_set, entry)
        if action := PLANNED_ACTIONS.get(entry["status"]):
            lines.append(f"{entry['file']}: {action}: {entry['slug']}")
            lines += [f"  {change}" for change in entry["changes"]]
        lines += _iter_publication_changes(entry)
        lines += _iter_blockers(entry)
        if entry["diff"]:
            lines += entry["diff"].removesuffix("\n").split("\n")

    statuses = [entry["status"] for entry in entries]
    summary = summarise(PLANNED_ACTIONS.get(status, status) for status in statuses)
    document: dict[str, object] = {"files": entries, "default_changes": default_changes}
    return _build_report(file_set, document, [*lines, *default_changes], summary, _get_diff_exit_code(entries))


def _get_diff_exit_code(entries: Sequence[FileEntry]) -> int:
    statuses = [entry["status"] for entry in entries]
    if any(map(_is_invalid, entries)):
        return EXIT_REJECTED
    if "conflict" in statuses:
        return EXIT_CONFLICT
    if "created" in statuses or "updated" in statuses:
        return EXIT_NEGATIVE  # as with diff(1), differences give a non-zero exit code
    return EXIT_OK


def push(portal: PortalClient, args: Namespace) -> Report:
    """Save the changed files as drafts, all or nothing. Retry if a concurrent push causes a conflict."""
    options = _read_options(args)
    attempts_left = MAX_PUSH_ATTEMPTS
    while True:
        attempts_left -= 1
        file_set = load_file_set(portal, args.paths)
        if any(file.error for file in file_set.files.values()):
            # Push nothing, but have the portal check the readable files, so that all errors are reported at once.
            problem = {"status": 422, "code": "invalid_files", "detail": "Some files have errors. Nothing was changed."}
            entries, _ = _compare(portal, file_set)
            return _report_rejection(file_set, problem, entries)
        request = file_set.build_request() | options
        deleted_slugs = file_set.list_deleted_slugs() if args.publish else []
        if deleted_slugs:
            request["deleted"] = deleted_slugs
        try:
            response = portal.post("/playbook-files/pushes", request)
        except RejectedError as rejection:
            if "files" not in rejection.problem:
                raise
            entries = file_set.complete(rejection.problem["files"])  # adds each file's local path
            if attempts_left > 0 and any(_lost_race(entry) for entry in entries):
                continue
            return _report_rejection(file_set, rejection.problem, entries)
        entries = file_set.complete(response["files"])
        return _report_push(file_set, entries, response.get("default_changes", []), publish=args.publish)


def _lost_race(entry: FileEntry) -> bool:
    return entry["conflict"] is not None and entry["conflict"]["code"] == "concurrent_push"


def _read_options(args: Namespace) -> dict[str, object]:
    """Return the push request's options. Raises UsageError if an option requires --publish."""
    has_publish_options = args.message or args.reason or args.publish_draft
    if has_publish_options and not args.publish:
        raise UsageError("--message, --reason and --publish-draft apply only with --publish. Nothing was changed.")

    # A --reason justifies publishing despite lint warnings: CODE=TEXT for one kind of warning, or plain text for all.
    general_reasons = []
    reasons_by_code = {}
    for reason in dict.fromkeys(args.reason):  # in order, without duplicates
        if match := REASON_RE.fullmatch(reason):
            code, text = match.groups()
            reasons_by_code[code] = text
        else:
            general_reasons.append(reason)

    return {
        "publish": args.publish,
        "force": args.force,
        "comment": args.message,
        "reason": " ".join(general_reasons),
        "reasons": reasons_by_code,
        "publish_drafts": args.publish_draft,
    }


def _compare(portal: PortalClient, file_set: FileSet) -> tuple[list[FileEntry], list[str]]:
    """Return how each local file differs from the portal's playbook, and which defaults publishing them would change.

    Unreadable files are not sent. `file_set.complete` adds an error entry for each of them.
    """
    request = file_set.build_request()
    if not request["files"]:
        return file_set.complete([]), []
    response = portal.post("/playbook-files/comparison", request)
    return file_set.complete(response["files"]), response.get("default_changes", [])


def _report_push(
    file_set: FileSet, entries: Sequence[FileEntry], default_changes: list[str], *, publish: bool
) -> Report:
    """Record the pushed versions in the state files and return the report of a successful push."""
    lines: list[Line] = []
    for entry in entries:
        _record_pushed_version(file_set, entry)
        is_in_review = bool(entry["review"])  # awaiting review, or a reviewer requested changes
        has_update = entry["status"] != "unchanged" or is_in_review
        is_left_as_draft = publish and entry["state"] == "draft"
        if has_update or is_left_as_draft:
            lines.append(f"{entry['file']}: {entry['status']}: {_describe_revision(file_set, entry)}")
        if publish and not is_in_review:
            # --publish does not publish a draft that came from elsewhere, such as the portal's editor, so mention it.
            lines += _describe_external_draft(entry)
        if conflict := entry["conflict"]:  # the push succeeded, so --force overrode the conflict
            lines.append(f"  Forced: {conflict['message']} That revision stays in the history.")
    summary = summarise(entry["status"] for entry in entries)
    document: dict[str, object] = {"files": entries, "default_changes": default_changes}
    return _build_report(file_set, document, [*lines, *default_changes], summary, EXIT_OK)


def _record_pushed_version(file_set: FileSet, entry: FileEntry) -> None:
    """Record the pushed version in the state file, so that a later push can detect an outdated local copy.

    This applies only to files that were pulled. In a Git checkout, the commit serves this purpose instead.
    """
    file = file_set.files[entry["path"]]
    is_in_git = bool(file_set.checkout.commit)
    if is_in_git or not state.read_state(file.path):
        return
    text_hash = hash_text(file.text)
    pushed_state = state.FileState(
        revision=entry["revision"],
        version=entry["version"],
        text_hash=text_hash,
        last_push_hash=text_hash,
        organisation=get_organisation(file_set.remotes),
    )
    state.write_state(file.path, pushed_state)


def _iter_publication_changes(entry: FileEntry) -> Iterator[str]:
    """Yield what publishing would change if the portal already has a draft, whose edits would be published too."""
    if entry.get("state") != "draft" or entry["conflict"]:
        return
    if changes := entry.get("publication_changes"):
        yield f"{entry['file']}: publishing {entry['slug']} would include draft revision {entry['revision']}:"
        yield from (f"  {change}" for change in changes)
        yield from _describe_external_draft(entry)


def _describe_external_draft(entry: FileEntry) -> Iterator[str]:
    """Yield a notice if the portal has a draft of the playbook that did not come from this file."""
    if draft := entry.get("external_draft"):
        yield (
            f"  --publish skips this draft, which {draft['saved_by']} saved outside this file. Publish it "
            f"in the portal, or add --publish-draft {entry['slug']}."
        )


def _describe_revision(file_set: FileSet, entry: FileEntry) -> str:
    """Describe the publication status of a pushed file's revision, with a link to it."""
    review = entry["review"]
    revision = f"revision {entry['revision']}"
    url = entry["html_url"]
    if review and review["state"] == "awaiting_review":
        return f"{revision} is awaiting review: {review['html_url']}"
    remote = file_set.remotes.get(entry["slug"] or "")
    if remote and remote["retired_at"]:
        return f"the playbook is retired: {url}"
    if review:  # a review that is no longer pending
        return f"{revision} is not published, because a reviewer requested changes: {url}"
    if entry["state"] == "draft":
        return f"{revision} is a draft: {url}"
    return f"{revision} is published: {url}"


def _report_rejection(file_set: FileSet, problem: Mapping[str, object], entries: Sequence[FileEntry]) -> Report:
    lines: list[Line]
    summary = str(problem["detail"])
    if problem["code"] == "reasons_missing":
        lines = [diagnostic for entry in entries for diagnostic in _iter_findings(entry)]
        summary += " Fix the warnings, or add --reason CODE=TEXT for one kind of warning or --reason TEXT for all."
    else:
        lines = [line for entry in entries for line in _iter_blockers(entry)]
    exit_code = EXIT_CONFLICT if problem["code"] == "push_conflict" else EXIT_REJECTED
    return _build_report(file_set, {**problem, "files": entries}, lines, summary, exit_code)


def _build_report(
    file_set: FileSet, document: dict[str, object], lines: Sequence[Line], summary: str, exit_code: int
) -> Report:
    """Build the report, adding notes on skipped files and on pushed playbooks whose file no longer exists."""
    missing = file_set.list_missing()
    notes = [f"{path}: skipped: not a playbook" for path in file_set.skipped]
    for entry in missing:
        notes.append(f"{entry['path']}: missing: “{entry['slug']}” stays in the portal. Retire or unlink it there.")
    document = {**document, "skipped": [str(path) for path in file_set.skipped], "missing": missing}
    return Report(document, [*notes, *lines, summary], exit_code)


def _is_invalid(entry: FileEntry) -> bool:
    """Return True if the file's errors stop a push. Errors in text that the portal already has do not."""
    has_errors = any(finding["level"] == "error" for finding in entry["findings"])
    return has_errors and entry["status"] not in ("unchanged", "linked")


def _iter_findings(entry: FileEntry) -> Iterator[Diagnostic]:
    """Yield a diagnostic for each of the file's validation errors and lint warnings."""
    for finding in entry["findings"]:
        description = finding["message"]
        if finding["code"] == "invalid_playbook" and finding["path"]:
            description = f"{finding['path']}: {description}"  # the path of the invalid field
        if finding["justified"]:  # someone has already published a revision with a reason for this warning
            severity = "notice"
            advice = "An earlier revision has a reason for this."
        else:
            severity = finding["level"]
            advice = finding["advice"]
        message_parts = [description, advice, f"[{finding['code']}]"]
        message = " ".join(part for part in message_parts if part)
        yield Diagnostic(entry["file"], entry["path"], finding["line"] or 1, severity, message)


def _iter_blockers(entry: FileEntry) -> Iterator[Line]:
    """Yield the file's errors, and its conflict with how to resolve it."""
    yield from (diagnostic for diagnostic in _iter_findings(entry) if diagnostic.severity == "error")
    if conflict := entry["conflict"]:
        message = f"Conflict: {conflict['message']} [{conflict['code']}]"
        yield Diagnostic(entry["file"], entry["path"], line=1, severity="error", message=message)
        yield from (f"  - {change}" for change in conflict["changes"])
        advice = CONFLICT_ADVICE.get(conflict["code"], FORCE_ADVICE)
        yield f"  {advice}"


def _build_diff(file_set: FileSet, entry: FileEntry) -> str:
    """Return the unified diff from the portal's text to the file's."""
    if entry["status"] not in ("created", "updated", "conflict"):
        return ""
    remote = file_set.remotes.get(entry["slug"] or "")
    old_lines = remote["content"].rstrip("\n").split("\n") if remote else []
    new_lines = file_set.files[entry["path"]].text.rstrip("\n").split("\n")
    old_name = f"portal/{entry['slug']} (revision {remote['revision']})" if remote else "/dev/null"
    diff_lines = difflib.unified_diff(old_lines, new_lines, old_name, entry["file"], lineterm="")
    return "".join(f"{line}\n" for line in diff_lines)
