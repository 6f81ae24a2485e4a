"""Make the one request of each action: a restore point, or a restore, which is refused while its copy is missing."""

from __future__ import annotations

import time
from typing import Any

from apps.providers.adapters.supabase import client, limits, progress
from apps.providers.adapters.supabase.client import API
from rollback_portal.sdk.contract import Access, Call, Outcome, OutcomeKind, ProviderError, Sending
from rollback_portal.sdk.http_client import Answer
from rollback_portal.sdk.outcomes import LOOK, dig, outcome_of, quoted, refused, unknown
from rollback_portal.sdk.shared.database_restores import NotNow, beforehand

PASSING = {"COMING_UP", "RESTARTING", "UPGRADING", "RESIZING", "UNKNOWN"}
BEGINS_SECONDS = 5.0  # how long to look whether a restore that was taken begins, at most
SHARE = 0.3  # of the attempt's time
LOOK_AGAIN_SECONDS = 0.5


def create_point(access: Access, call: Call, sending: Sending) -> Outcome:
    """Make a restore point of this run, unless this step has made it already."""
    name = limits.own_name(call.parameters["name"], sending)
    seen = beforehand(lambda: progress.of_point(access, call.parameters["name"], sending))
    if seen.seen.value == "desired" or seen.under_way:
        return Outcome(OutcomeKind.SUCCEEDED, f"{seen.summary} Nothing was sent.")
    if seen.readings:
        return refused(f"{seen.summary} Nothing was sent. Choose another name.")
    path = f"{client.backups_path(access)}/restore-point"
    answer = API.change(access, sending, "POST", path, body={"name": name})
    said = API.said(access, answer)
    if not answer.ok:
        if "exist" in said.lower():
            return unknown(f"Supabase answered {answer.status}: “{said}”. {LOOK}", answer)
        return _refusal(answer, f"make the restore point {name}", said)
    if dig(answer.json(), "name") != name:
        return unknown(f"Supabase answered {answer.status}, but not with the restore point {name}. {LOOK}", answer)
    return Outcome(OutcomeKind.SUCCEEDED, f"Supabase is making the restore point {name}.", status=answer.status)


def restore(access: Access, call: Call, sending: Sending) -> Outcome:
    """Restore the project; Supabase's yes means taken, and the project is out of reach until it has ended."""
    _ready(access, call, sending)
    route, body, text = _asked(call)
    answer = API.change(access, sending, "POST", f"{client.backups_path(access)}/{route}", body=body)
    said = API.said(access, answer)
    if not answer.ok:
        return _refusal(answer, text, said)
    if said:
        return unknown(f"Supabase answered {answer.status}, but with “{said}”. {LOOK}", answer)
    status = _until_begun(access, sending)
    more = f" The project is {status}." if status else ""
    return Outcome(
        OutcomeKind.SUCCEEDED,
        f"Supabase took the request to {text}.{more} It cannot be reached until that has ended.",
        status=answer.status,
        evidence={"status": status, **body},
    )


def _ready(access: Access, call: Call, sending: Sending) -> None:
    """Look at everything that must hold before a restore. Raises NotNow."""
    status = str(beforehand(lambda: client.project(access))["status"])
    if status in PASSING:
        text = f"The project is {quoted(status)} just now. Nothing was sent."
        raise NotNow(Outcome(OutcomeKind.RETRY_LATER, text, retryable=True))
    if not status.startswith("ACTIVE"):
        text = f"{progress.waiting(status)} Nothing was sent: a restore begins only on a project that is up."
        raise NotNow(refused(text, needs_operator=True))
    missing = beforehand(lambda: limits.missing_copy(access, call.parameters, sending))
    reasons = [missing] if missing else beforehand(lambda: limits.refusals(access, call))
    if reasons:
        raise NotNow(refused(f"{' '.join(reasons)} Nothing was sent."))


def _asked(call: Call) -> tuple[str, dict[str, Any], str]:
    """Return the address, the body and the words of a restore."""
    if call.action == "restore_to_time":
        at = limits.wanted_time(call.parameters)
        body = {"recovery_time_target_unix": int(at.timestamp())}
        return "restore-pitr", body, f"restore the project to {limits.shown(at)}"
    if call.action == "restore_backup":
        number = int(call.parameters["backup"])
        return "restore", {"id": number}, f"restore the project to the backup {number}"
    name = call.parameters["name"]
    return "undo", {"name": name}, f"take the project back to the restore point {name}"


def _until_begun(access: Access, sending: Sending) -> str:
    """Return the project's status when the restore began, or the last one seen when the time to look was over."""
    until = time.monotonic() + min(BEGINS_SECONDS, sending.deadline_seconds * SHARE)
    status = ""
    while True:
        try:
            status = quoted(client.project(access)["status"])
        except ProviderError:
            return status  # it was taken; `verify` goes on looking
        if not status.startswith("ACTIVE") or time.monotonic() > until:
            return status
        time.sleep(LOOK_AGAIN_SECONDS)


def _refusal(answer: Answer, doing: str, said: str) -> Outcome:
    if answer.status == 402:
        text = f"Supabase's plan does not allow to {doing}: “{said}”. Nothing was changed. Upgrade, or use a dump."
        return refused(text, answer=answer)
    return outcome_of(answer, doing, said)
