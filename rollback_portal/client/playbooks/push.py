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
from rollback_portal.client.playbooks.report import Diagnostic, Report, format_count, summarise
from rollback_portal.client.playbooks.resources import FileEntry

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
    """Validate and lint the files as a set. Conflicts do not count, because the files themselves are valid."""
    file_set = load_file_set(portal, args.paths)
    entries = _compare(portal, file_set)
    diagnostics = [diagnostic for entry in entries for diagnostic in _iter_findings(entry)]
    counts = Counter(diagnostic.severity for diagnostic in diagnostics)
    summary = (
        f"Checked {format_count(len(entries), 'playbook')}: {format_count(counts['error'], 'error')}, "
        f"{format_count(counts['warning'], 'warning')}."
    )
    has_failed = counts["error"] or (args.strict and counts["warning"])
    return _build_report(file_set, {"files": entries}, diagnostics, summary, EXIT_NEGATIVE if has_failed else EXIT_OK)


def diff(portal: PortalClient, args: Namespace) -> Report:
    """Show what a push would change."""
    file_set = load_file_set(portal, args.paths)
    entries = _compare(portal, file_set)
    lines: list[Line] = []
    for entry in entries:
        entry["diff"] = _build_diff(file_set, entry)
        if entry["status"] in PLANNED_ACTIONS:
            lines.append(f"{entry['file']}: {PLANNED_ACTIONS[entry['status']]}: {entry['slug']}")
            lines += [f"  {change}" for change in entry["changes"]]
        lines += _iter_publication_changes(entry)
        lines += [*_iter_blockers(entry), *entry["diff"].split("\n")[:-1]]
    statuses = [entry["status"] for entry in entries]
    if any(map(_is_invalid, entries)):
        exit_code = EXIT_REJECTED
    elif "conflict" in statuses:
        exit_code = EXIT_CONFLICT
    else:
        exit_code = EXIT_NEGATIVE if {"created", "updated"} & set(statuses) else EXIT_OK
    summary = summarise(PLANNED_ACTIONS.get(status, status) for status in statuses)
    return _build_report(file_set, {"files": entries}, lines, summary, exit_code)


def push(portal: PortalClient, args: Namespace) -> Report:
    """Save the changed files as drafts, all or nothing. If another push got in between, start again."""
    options = _read_options(args)
    attempts_left = MAX_PUSH_ATTEMPTS
    while True:
        attempts_left -= 1
        file_set = load_file_set(portal, args.paths)
        if any(file.error for file in file_set.files.values()):
            problem = {"status": 422, "code": "invalid_files", "detail": "Some files have errors. Nothing was changed."}
            return _report_rejection(file_set, problem, _compare(portal, file_set))
        try:
            response = portal.post("/playbook-files/pushes", file_set.build_request() | options)
        except RejectedError as rejection:
            if "files" not in rejection.problem:
                raise
            entries = file_set.complete(rejection.problem["files"])
            if attempts_left and any(map(_lost_race, entries)):
                continue
            return _report_rejection(file_set, rejection.problem, entries)
        return _report_push(file_set, file_set.complete(response["files"]), publish=args.publish)


def _lost_race(entry: FileEntry) -> bool:
    return entry["conflict"] is not None and entry["conflict"]["code"] == "concurrent_push"


def _read_options(args: Namespace) -> dict[str, object]:
    if not args.publish and (args.message or args.reason or args.publish_draft):
        raise UsageError("--message, --reason and --publish-draft apply only with --publish. Nothing was changed.")
    matches = {reason: REASON_RE.fullmatch(reason) for reason in args.reason}
    options = {
        "publish": args.publish,
        "force": args.force,
        "comment": args.message,
        "reason": " ".join(reason for reason, match in matches.items() if not match),
        "reasons": {match[1]: match[2] for match in matches.values() if match},
    }
    if args.publish_draft:  # older portals reject the field
        options["publish_drafts"] = args.publish_draft
    return options


def _compare(portal: PortalClient, file_set: FileSet) -> list[FileEntry]:
    request = file_set.build_request()
    return file_set.complete(portal.post("/playbook-files/comparison", request)["files"] if request["files"] else [])


def _report_push(file_set: FileSet, entries: Sequence[FileEntry], *, publish: bool) -> Report:
    lines: list[Line] = []
    organisation = get_organisation(file_set.remotes)
    for entry in entries:
        file = file_set.files[entry["path"]]
        if not file_set.checkout.commit and state.read_state(file.path):  # without Git, only this detects a stale copy
            text_hash = hash_text(file.text)
            pushed = state.FileState(entry["revision"], entry["version"], text_hash, text_hash, organisation)
            state.write_state(file.path, pushed)
        if entry["status"] != "unchanged" or entry["review"] or (publish and entry["state"] == "draft"):
            lines.append(f"{entry['file']}: {entry['status']}: {_describe_revision(file_set, entry)}")
        if publish and not entry["review"]:
            lines += _describe_external_draft(entry)
        if conflict := entry["conflict"]:
            lines.append(f"  Forced: {conflict['message']} That revision stays in the history.")
    return _build_report(file_set, {"files": entries}, lines, summarise(entry["status"] for entry in entries), EXIT_OK)


def _iter_publication_changes(entry: FileEntry) -> Iterator[str]:
    """Yield what publishing would change, if the portal has a draft and the push itself shows only a part of it."""
    if entry.get("state") != "draft" or entry["conflict"]:
        return
    if changes := entry.get("publication_changes"):
        yield f"{entry['file']}: publishing {entry['slug']} would include draft revision {entry['revision']}:"
        yield from (f"  {change}" for change in changes)
        yield from _describe_external_draft(entry)


def _describe_external_draft(entry: FileEntry) -> Iterator[str]:
    if draft := entry.get("external_draft"):
        yield (
            f"  --publish skips this draft, which {draft['saved_by']} saved outside this file. Publish it "
            f"in the portal, or add --publish-draft {entry['slug']}."
        )


def _describe_revision(file_set: FileSet, entry: FileEntry) -> str:
    review, revision, url = entry["review"], f"revision {entry['revision']}", entry["html_url"]
    if review and review["state"] == "awaiting_review":
        return f"{revision} is awaiting review: {review['html_url']}"
    remote = file_set.remotes.get(entry["slug"] or "")
    if remote and remote["retired_at"]:
        return f"the playbook is retired: {url}"
    if review:
        return f"{revision} is not published, because a reviewer requested changes: {url}"
    return f"{revision} is {'a draft' if entry['state'] == 'draft' else 'published'}: {url}"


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
    missing = file_set.list_missing()
    notes = [
        *(f"{path}: skipped: not a playbook" for path in file_set.skipped),
        *(
            f"{entry['path']}: missing: “{entry['slug']}” stays in the portal. Retire or unlink it there."
            for entry in missing
        ),
    ]
    document = {**document, "skipped": [str(path) for path in file_set.skipped], "missing": missing}
    return Report(document, [*notes, *lines, summary], exit_code)


def _is_invalid(entry: FileEntry) -> bool:
    """Return True if the file's errors stop a push. Errors in text that the portal already has do not."""
    has_errors = any(finding["level"] == "error" for finding in entry["findings"])
    return has_errors and entry["status"] not in ("unchanged", "linked")


def _iter_findings(entry: FileEntry) -> Iterator[Diagnostic]:
    for finding in entry["findings"]:
        field = f"{finding['path']}: " if finding["code"] == "invalid_playbook" and finding["path"] else ""
        advice = "An earlier revision has a reason for this." if finding["justified"] else finding["advice"]
        message = " ".join(filter(None, [field + finding["message"], advice, f"[{finding['code']}]"]))
        severity = "notice" if finding["justified"] else finding["level"]
        yield Diagnostic(entry["file"], entry["path"], finding["line"] or 1, severity, message)


def _iter_blockers(entry: FileEntry) -> Iterator[Line]:
    """Yield the file's errors, and its conflict with how to resolve it."""
    yield from (diagnostic for diagnostic in _iter_findings(entry) if diagnostic.severity == "error")
    if conflict := entry["conflict"]:
        yield Diagnostic(
            entry["file"], entry["path"], 1, "error", f"Conflict: {conflict['message']} [{conflict['code']}]"
        )
        yield from (f"  - {change}" for change in conflict["changes"])
        yield f"  {CONFLICT_ADVICE.get(conflict['code'], FORCE_ADVICE)}"


def _build_diff(file_set: FileSet, entry: FileEntry) -> str:
    """Return the unified diff from the portal's text to the file's."""
    if entry["status"] not in ("created", "updated", "conflict"):
        return ""
    remote = file_set.remotes.get(entry["slug"] or "")
    old_lines = remote["content"].rstrip("\n").split("\n") if remote else []
    new_lines = file_set.files[entry["path"]].text.rstrip("\n").split("\n")
    old_name = f"portal/{entry['slug']} (revision {remote['revision']})" if remote else "/dev/null"
    return "".join(
        f"{line}\n" for line in difflib.unified_diff(old_lines, new_lines, old_name, entry["file"], lineterm="")
    )
