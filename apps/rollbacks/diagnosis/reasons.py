"""Says, from a decision's code, why no rollback starts automatically. No I/O."""

from __future__ import annotations

from apps.rollbacks.diagnosis.codes import Reason

RUN_TEXTS: dict[str, str] = {
    Reason.RUN_IN_PROGRESS: "{run} is in progress.",
    Reason.RUN_STOPPED: "{run} has stopped, and blocks other rollbacks.",
    Reason.AWAITING_APPROVAL: "{run} is waiting for a person.",
    Reason.MEASURING_OUTCOME: "{run} has run, and its outcome is being measured.",
    Reason.WORSE_OUTCOME: "{run} made things worse.",
    Reason.ROLLBACK_DID_NOT_HELP: "{run} did not end the failure.",
}
REASON_TEXTS: dict[str, str] = {
    Reason.ALREADY_PROPOSED: "A rollback of this release was already proposed.",
    # It names no incident, because its readers may not be allowed to see that one.
    Reason.ALREADY_ROLLED_BACK: "A rollback has already run for this release or for an incident that is still open.",
    Reason.DEPLOYING: "A deployment is in progress.",
    Reason.VERIFYING: "The live release is still being verified.",
    Reason.MAINTENANCE: "Maintenance is scheduled.",
    Reason.UNKNOWN_RELEASE: "The live release is unknown.",
    Reason.PREDATES_RELEASE: "The problem started before this release went live.",
    Reason.NOT_REPRODUCED: "Fresh requests did not show the failure.",
    Reason.UNCONFIRMED: "The portal could not confirm the failure. Open the site yourself.",
    Reason.GATHERING_EVIDENCE: "The portal is still checking the databases.",
    Reason.SMOKE_TEST: "The portal cannot confirm a smoke test.",
    Reason.NOT_PRE_APPROVED: "There is no pre-approval.",
    Reason.PROPOSE_ONLY: "The trigger is set to propose only.",
    Reason.FROZEN: "Rollbacks are frozen in this environment.",
}


def describe_reason(reason: str, run_reference: str) -> str:
    """Return the reason as a sentence, or "" if its code has none."""
    return RUN_TEXTS[reason].format(run=run_reference) if reason in RUN_TEXTS else REASON_TEXTS.get(reason, "")


def format_note(reason: str, wait_reason: str) -> str:
    """Return why no rollback starts automatically, or "". The state of a run is left to the `StateReport`."""
    if reason in RUN_TEXTS:
        return wait_reason and f"The rollback did not start automatically. {wait_reason}"
    why = wait_reason or REASON_TEXTS.get(reason, "")
    return why and f"No rollback starts automatically. {why}"
