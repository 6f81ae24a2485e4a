"""The `propose`, `undo` and `approve` subcommands. Confirmations come from prompts in a terminal, or from options."""

from __future__ import annotations

import shlex
from argparse import Namespace
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypedDict, cast

from rollback_portal.client import groups, lookup
from rollback_portal.client.api_client import PortalClient, RejectedError, UsageError
from rollback_portal.client.impact import format_effects, iter_impact_lines, iter_plan_lines
from rollback_portal.client.resources import (
    ApprovalRequest,
    Approvals,
    Finding,
    Incident,
    RequiredRole,
    Rollback,
    RollbackGroup,
)
from rollback_portal.client.terminal import choose, format_time, is_interactive, print_message, prompt, sanitise
from rollback_portal.distribution import format_command

PLAYBOOK_HINT = "Specify a playbook with --playbook SLUG."
STATE_LABELS = {
    "granted": "approved",
    "queued": "approved and queued",
    "needs_operator": "action needed",
}


VoteSubject = ApprovalRequest | Rollback | RollbackGroup


class RecoveryOption(TypedDict):
    strategy: str
    playbook: str
    approval_minutes: int
    run_minutes: int | None
    approvers: str
    data_loss_description: str


@dataclass(frozen=True)
class Review:
    """What an approver reads before voting, and the API path for the vote."""

    subject: VoteSubject
    title: str
    details: list[str]
    vote_path: str


def propose(portal: PortalClient, args: Namespace) -> Rollback | RollbackGroup:
    """Propose a rollback, or a coordinated rollback with --stage.

    A rollback that needs no other approval starts at once, so the user may be asked to accept its data loss and risks.
    """
    incident = lookup.resolve_incident(portal, args.incident)
    inputs = _parse_inputs(args.input)
    if args.stage and args.repair_schema:
        raise UsageError("--repair-schema cannot be combined with --stage. Run the SQL manually.")
    if args.stage and (args.skip_hooks or args.restore_database):
        option = "--skip-hooks" if args.skip_hooks else "--restore-database"
        raise UsageError(f"{option} cannot be combined with --stage. Propose that environment's rollback alone.")
    if args.stage:
        group_body = {"stages": groups.build_stages(args, inputs), "request_reason": args.why}
        group: RollbackGroup = portal.post(f"/incidents/{incident['id']}/rollback-groups", group_body)
        return group
    location = {"service": args.service, "environment": args.environment}
    # Prompt only if several playbooks apply. Otherwise, None asks the portal to use its default.
    playbook = args.playbook or None
    options = [] if playbook else _fetch_rollback_options(portal, incident, location)
    if len(options) > 1:
        playbook = choose("playbook", options, _format_option, PLAYBOOK_HINT)["playbook"]
    body = {
        **location,
        "playbook": playbook,
        "target": args.target,
        "reason": args.reason,
        "inputs": inputs,
        "request_reason": args.why,
        "repair_schema": args.repair_schema,
        **({"restore_database": True} if args.restore_database else {}),  # an older portal rejects the field
        "skip_hooks": args.skip_hooks,
    }
    path = f"/incidents/{incident['id']}/rollbacks"
    try:
        rollback = _post_proposal(portal, path, body, args)
    except RejectedError as error:
        if error.code != "playbook_required":
            raise
        body["playbook"] = _choose_candidate(error)
        rollback = _post_proposal(portal, path, body, args)
    return rollback


def undo(portal: PortalClient, args: Namespace) -> Rollback:
    """Propose the return to the release that a rollback replaced. It starts at once if it needs no other approval."""
    rollback = lookup.resolve_rollback(portal, args.rollback)
    if groups.is_group(rollback):
        raise UsageError("Each environment is undone separately. Specify one of the runs, such as: undo RB-7.")
    proposal: Rollback = _post_with_acceptance(
        portal, f"/rollbacks/{rollback['id']}/undo", {"request_reason": args.why}, args
    )
    return proposal


def _post_proposal(portal: PortalClient, path: str, body: Mapping[str, object], args: Namespace) -> Rollback:
    """Post the proposal. If there is no default target, offer the portal's fallback in a terminal."""
    try:
        rollback: Rollback = _post_with_acceptance(portal, path, body, args)
    except RejectedError as error:
        fallback = error.problem.get("fallback")
        if fallback is None or not is_interactive():
            raise
        version = sanitise(fallback["version"])
        reply = prompt(f"No earlier release is known good. Roll back to {version} anyway? Type yes to confirm:")
        if reply != "yes":
            raise UsageError("Cancelled. Nothing was changed.") from None
        rollback = _post_with_acceptance(portal, path, {**body, "target": fallback["id"]}, args)
    return rollback


def _fetch_rollback_options(
    portal: PortalClient, incident: Incident, location: dict[str, str | None]
) -> list[RecoveryOption]:
    """Return the rollback playbooks that can run. In a terminal, also print what the decision matrix selects.

    `location` has the "service" and "environment" query parameters.
    """
    advice = portal.get(f"/incidents/{incident['id']}/advice", **location)
    options: list[RecoveryOption] = [option for option in advice["options"] if option["strategy"] == "rollback"]
    if options and is_interactive():
        print_message(f"{lookup.format_incident(incident)}\n{advice['reason']}".strip())
    return options


def _choose_candidate(error: RejectedError) -> str:
    """Let the user choose among the playbooks that a `playbook_required` error lists."""
    candidates: list[str] = error.problem["candidates"]
    if len(candidates) == 1:  # destructive or written for another service, so the user must name it
        raise UsageError(f"{error} Use --playbook SLUG.")
    return choose("playbook", candidates, str, PLAYBOOK_HINT)


def _format_option(option: RecoveryOption) -> str:
    duration = "no time estimate"
    if option["run_minutes"] is not None:
        total_minutes = option["approval_minutes"] + option["run_minutes"]
        duration = f"{total_minutes}m including approval"
    data_loss = option["data_loss_description"] or "none known"
    return f"{option['playbook']}  ({duration}; {option['approvers']}; data loss: {data_loss})"


def _parse_inputs(assignments: list[str]) -> dict[str, str]:
    inputs = {}
    for assignment in assignments:
        name, separator, value = assignment.partition("=")
        if not separator:
            raise UsageError(f"Invalid --input {assignment}: expected NAME=VALUE.")
        inputs[name] = value
    return inputs


def format_proposal(rollback: Rollback | RollbackGroup) -> str:
    """Return the rollback's status and the suggested next commands."""
    if groups.is_group(rollback):
        return groups.format_proposal(rollback)
    reference = rollback["reference"]
    target_notes = [finding["text"] for finding in rollback.get("findings", ()) if _is_about_target(finding)]
    status = format_status(rollback["approvals"], rollback["state"], rollback.get("pending_approvers", ()))
    watch_command = format_command(f"portal watch {reference}")
    approve_command = format_command(f"portal approve {reference}")
    approver_hint = f" Approvers: {approve_command}." if rollback["state"] == "awaiting_approval" else ""
    lines = [
        f"{format_title(rollback)}: {status}.",
        *target_notes,
        *iter_impact_lines(rollback),
        rollback["html_url"],
        f"Next: {watch_command}.{approver_hint}",
    ]
    return "\n".join(lines)


def _is_about_target(finding: Finding) -> bool:
    code = finding.get("code", "")
    return code.startswith("target_") or (code == "suggested_action" and finding["level"] != "ok")


def format_title(rollback: Rollback) -> str:
    verb = "Roll forward" if rollback["kind"] == "forward" else "Return" if rollback.get("undoes") else "Roll back"
    service_name = rollback["service_name"]
    location = f"{service_name} {rollback['environment']}"
    if effects := format_effects(rollback):
        return sanitise(f"{rollback['reference']}  {effects} on {location}")
    suffix = " (configuration only)" if rollback.get("configuration_only") else ""
    return sanitise(f"{rollback['reference']}  {verb} {location} to {rollback['target']['version']}{suffix}")


def format_status(approvals: Approvals, state: str, pending_approvers: Sequence[str] = ()) -> str:
    """Return the approval count and the missing approvers or their roles, or the state once approval is over."""
    if state not in {"awaiting_approval", "open"}:
        return STATE_LABELS.get(state, state)
    approver_slots = approvals["required"]
    if not approver_slots:
        return f"no approval needed, start it with {format_command('portal approve')} and its reference"
    required_count = sum(slot["needed"] for slot in approver_slots)
    approving_votes = [vote for vote in approvals["given"] if vote["decision"] == "approve"]
    approving_roles = [vote["role"] for vote in approving_votes]
    unfilled_slots = [slot for slot in approver_slots if _is_unfilled(slot, approving_roles)]
    missing = " and ".join(pending_approvers or [groups.format_roles(slot["role"]) for slot in unfilled_slots])
    deadline = approvals["due_at"] or approvals["expires_at"]
    return sanitise(
        f"{len(approving_votes)} of {required_count} approvals, waiting for {missing}, due {format_time(deadline)}"
    )


def _is_unfilled(slot: RequiredRole, approving_roles: list[str]) -> bool:
    """Whether an approver slot needs more approvals. Its `role` may list alternatives separated by "|"."""
    eligible_roles = slot["role"].split("|")
    matching_roles = [role for role in approving_roles if role in eligible_roles]
    return len(matching_roles) < slot["needed"]


def approve(portal: PortalClient, args: Namespace) -> VoteSubject:
    """Approve or reject a pending request, or a rollback given by reference. Prints the details first."""
    review = _load_review(portal, args.rollback)
    subject = review.subject
    if args.plan and args.plan != subject["plan_hash"]:
        raise UsageError(
            f"The plan has changed (new hash: {subject['plan_hash']}). Nothing was approved. Review the new plan."
        )
    heading = f"{review.title}, requested by {_format_requester(subject)}"
    # A plan's facts, such as the requester's inputs, are on its approval request.
    requests = [request for request in portal.paginate("/approvals") if request["plan_hash"] == subject["plan_hash"]]
    facts = [f"{fact['label']}: {fact['text']}" for request in requests for fact in request.get("facts", ())]
    # On one line, so that no part of it can pass for the plan's own details.
    reason = " ".join(subject.get("request_reason", "").split())
    reason_lines = [f"Reason: “{reason}”"] if reason else []
    print_message("\n".join([heading, *reason_lines, *facts, *review.details, subject["html_url"]]))

    decision = "reject" if args.reject else "approve"
    is_guess = args.rollback is None and not args.plan
    if decision == "approve" and is_guess and not args.yes and not is_interactive():
        raise UsageError(
            "Nothing was approved, because there is no terminal to confirm it. To approve this request, run the "
            f"command again with --plan {subject['plan_hash']}, or with --yes."
        )
    # Accepting data loss or risks has its own prompts, which replace the generic confirmation.
    needs_acceptance = decision == "approve" and _requires_acceptance(subject)
    skip_confirmation = args.yes or needs_acceptance
    if is_interactive() and not skip_confirmation:
        reply = prompt(f"{decision.capitalize()} this request? Type yes to confirm:")
        if reply != "yes":
            raise UsageError("Cancelled. No decision was recorded.")
    vote = {"decision": decision, "plan_hash": subject["plan_hash"], "note": args.note}
    result: VoteSubject = _post_with_acceptance(portal, review.vote_path, vote, args)
    return result


def _requires_acceptance(subject: VoteSubject) -> bool:
    """Return True if an approver must accept data loss or risks, or type the service name."""
    return bool(subject["losses"] or subject.get("risks") or subject["confirm"])


def _load_review(portal: PortalClient, reference: str | None) -> Review:
    """Load the details to show before a vote, for the named rollback or a pending request that the user chooses."""
    if reference is None:
        approval_request = _choose_request(portal)
        reference = _find_rollback_id(portal, approval_request)
        if reference is None:  # no rollback matches, so vote on the request itself
            if not approval_request["facts_complete"]:
                url = approval_request["html_url"]
                raise UsageError(f"This request can be read in full only in the portal. Decide on it there: {url}")
            path = f"/approvals/{approval_request['id']}/votes"
            return Review(approval_request, approval_request["title"], [], path)
    rollback = lookup.resolve_rollback(portal, reference)
    if rollback["state"] != "awaiting_approval":
        _reject_if_step_is_waiting(portal, rollback)
    if groups.is_group(rollback):
        return _load_group_review(portal, rollback)
    if membership := rollback.get("group"):  # part of a coordinated rollback, which is approved as a whole
        group = portal.get(f"/rollback-groups/{membership['id']}")
        return _load_group_review(portal, group)
    plan_lines = [f"  {line}" for line in iter_plan_lines(rollback)]
    details = [*_describe_situation(portal, rollback), *iter_impact_lines(rollback), *plan_lines]
    return Review(rollback, format_title(rollback), details, f"/rollbacks/{rollback['id']}/approvals")


def _reject_if_step_is_waiting(portal: PortalClient, run: Rollback | RollbackGroup) -> None:
    """Raise UsageError if a step awaits the user's vote, which repeating the vote on the start must not give."""
    run_ids = [run["id"]]
    if groups.is_group(run):
        run_ids = [member["id"] for stage in run["stages"] for member in stage["members"]]
    for approval_request in portal.paginate("/approvals"):
        if any(run_id in approval_request["html_url"] for run_id in run_ids):  # it links to its run
            raise UsageError(
                f"{run['reference']} has already started, so nothing was recorded. To decide on "
                f"“{sanitise(approval_request['title'])}”, run {format_command('portal approve')} without a reference."
            )


def _load_group_review(portal: PortalClient, group: RollbackGroup) -> Review:
    details = list(groups.iter_review_lines(portal, group))
    return Review(group, groups.format_title(group), details, f"/rollback-groups/{group['id']}/approvals")


def _choose_request(portal: PortalClient) -> ApprovalRequest:
    """Let the user choose a pending approval request. Raises UsageError if there is none."""
    pending_requests: list[ApprovalRequest] = list(portal.paginate("/approvals"))
    if not pending_requests:
        raise UsageError(
            "You have no pending approval requests. To check a specific rollback, pass its reference: approve RB-7."
        )
    return choose("request", pending_requests, _format_request, "Specify a rollback, such as: approve RB-7.")


def _find_rollback_id(portal: PortalClient, approval_request: ApprovalRequest) -> str | None:
    """Return the ID of the rollback that the request would start, if any."""
    if approval_request["kind"] != "rollback.start":
        return None
    for run in portal.paginate("/rollbacks", state="awaiting_approval"):
        plan_owner = run.get("group") or run  # a member of a coordinated rollback is approved by its group's plan
        if plan_owner["plan_hash"] == approval_request["plan_hash"]:
            return str(run["id"])
    return None


def _describe_situation(portal: PortalClient, rollback: Rollback) -> list[str]:
    """Return the incident that a rollback is for, the version that is live now and the error rate."""
    incident = portal.get(f"/incidents/{rollback['incident']}")
    environments = portal.get(f"/services/{rollback['service']}")["environments"]
    live = next((entry["live"] for entry in environments if entry["name"] == rollback["environment"]), None)
    live_version = groups.format_live_release(live) if live else "unknown"
    error_percent = incident.get("error_percent")
    error_rate = "unknown (no recent data)" if error_percent is None else f"{error_percent:.3g}% on monitored paths"
    return [
        f"Incident: {lookup.format_incident(incident)}",
        f"Live version: {live_version}",
        f"Error rate: {error_rate}",
    ]


def _format_request(approval_request: ApprovalRequest) -> str:
    requested_at = format_time(approval_request["requested_at"])
    return f"{approval_request['title']}, requested by {_format_requester(approval_request)} at {requested_at}"


def _format_requester(subject: VoteSubject) -> str:
    approvals = subject.get("approvals", subject)  # an approval request has these fields at its top level
    if isinstance(approvals, dict) and approvals.get("is_automatic"):
        return "Rollback Portal"
    via_assistant = isinstance(approvals, dict) and approvals.get("via_assistant")
    return f"{subject['requester']} (via assistant)" if via_assistant else subject["requester"]


def format_vote_result(subject: VoteSubject) -> str:
    if groups.is_group(subject):
        status = groups.format_status(subject)
    elif "approvals" in subject:  # a single rollback
        status = format_status(
            subject["approvals"], subject["state"], cast(Rollback, subject).get("pending_approvers", ())
        )
    else:  # an approval request, which has the approval fields at its top level
        status = format_status(subject, subject["state"])
    return f"Decision recorded: {status}.\n{subject['html_url']}"


def _post_with_acceptance(portal: PortalClient, path: str, body: Mapping[str, object], args: Namespace) -> Any:
    """POST with `--accept` and `--confirm`. If the portal requires more, prompt and send the request again.

    Prompting only after the rejection means that the user accepts only what is required of them.
    """
    try:
        return portal.post(path, {**body, "accepts": args.accept, "confirm": args.confirm})
    except RejectedError as error:
        if error.problem.get("field") not in {"accepts", "confirm"}:
            raise
        acceptance = _prompt_for_acceptance(error, args)
    return portal.post(path, {**body, **acceptance})


def _prompt_for_acceptance(rejection: RejectedError, args: Namespace) -> dict[str, object]:
    """Ask the user to accept the consequences that the portal listed, and return the fields for a second request.

    Without a terminal, raise UsageError with the options that would accept them.
    """
    problem = rejection.problem
    statements = problem.get("required", [])  # the data loss and risks to accept
    slug = problem.get("confirm", "")  # empty unless the user must type it
    service_name = problem.get("service_name", slug)
    needs_service_name = bool(slug) and args.confirm.casefold() not in (slug.casefold(), service_name.casefold())
    if not is_interactive():
        options = [f"--accept {shlex.quote(statement)}" for statement in statements]
        if needs_service_name:
            options.append(f"--confirm {shlex.quote(slug)}")
        option_lines = " \\\n  ".join(options)
        raise UsageError(
            "Confirmation required. Nothing was changed. Review the consequences, then run the command again "
            f"with:\n  {option_lines}"
        )

    for statement in statements:
        reply = prompt(f"{statement}\nType yes to accept:")
        if reply != "yes":
            raise UsageError("Cancelled. Nothing was changed.")
    confirmation = args.confirm
    if needs_service_name:
        confirmation = prompt(f"Type the service name ({service_name}) to confirm:")
    return {"accepts": [*args.accept, *statements], "confirm": confirmation}
