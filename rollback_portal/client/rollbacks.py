"""The `propose` and `approve` subcommands. Confirmations come from prompts in a terminal, or from options."""

from __future__ import annotations

import shlex
from argparse import Namespace
from collections.abc import Iterator
from typing import Any

from rollback_portal.client import groups, lookup
from rollback_portal.client.api_client import PortalClient, RejectedError, UsageError
from rollback_portal.client.impact import iter_impact_lines
from rollback_portal.client.terminal import choose, format_time, is_interactive, print_message, prompt, sanitise
from rollback_portal.distribution import format_command

STATE_LABELS = {
    "granted": "approved",
    "queued": "approved and queued",
    "needs_operator": "action needed",
}


def propose(portal: PortalClient, args: Namespace) -> dict[str, Any]:
    """Propose a rollback. If no other approval is needed this starts it, so accept its losses and risks first."""
    incident = lookup.resolve_incident(portal, args.incident)
    inputs = dict(_parse_input(assignment) for assignment in args.input)
    if args.stage:
        stages = groups.build_stages(args, inputs)
        return dict(portal.post(f"/incidents/{incident['id']}/rollback-groups", {"stages": stages}))
    location = {"service": args.service, "environment": args.environment}
    body = {
        **location,
        "playbook": args.playbook or _choose_playbook(portal, incident, location),
        "target": args.target,
        "reason": args.reason,
        "inputs": inputs,
        "accepts": args.accept,
        "confirm": args.confirm,
    }
    return _post_with_acceptance(portal, f"/incidents/{incident['id']}/rollbacks", body)


def _choose_playbook(portal: PortalClient, incident: dict[str, Any], location: dict[str, Any]) -> str:
    """Let the user choose among the recommended playbooks, listed best first, and return its slug."""
    advice = portal.get(f"/incidents/{incident['id']}/advice", **location)
    options = [option for option in advice["options"] if option["strategy"] == "rollback"]
    if options and is_interactive():
        print_message(f"{lookup.format_incident(incident)}\n{advice['reason']}")
    choice = choose("playbook", options, _format_option, "Specify a playbook with --playbook SLUG.")
    return str(choice["playbook"])


def _format_option(option: dict[str, Any]) -> str:
    duration = "no time estimate"
    if option["run_minutes"] is not None:
        duration = f"{option['approval_minutes'] + option['run_minutes']}m including approval"
    data_loss = option["data_loss_description"] or "none"
    return f"{option['playbook']}  ({duration}; {option['approvers']}; data loss: {data_loss})"


def _parse_input(assignment: str) -> tuple[str, str]:
    name, separator, value = assignment.partition("=")
    if not separator:
        raise UsageError(f"Invalid --input {assignment}: expected NAME=VALUE.")
    return name, value


def format_proposal(rollback: dict[str, Any]) -> str:
    """Return the rollback's status and the suggested next commands."""
    if groups.is_group(rollback):
        return groups.format_proposal(rollback)
    reference = rollback["reference"]
    target_notes = [finding["text"] for finding in rollback.get("findings", ()) if _is_about_target(finding)]
    impact = "".join(f"{line}\n" for line in (*target_notes, *iter_impact_lines(rollback)))
    return (
        f"{format_title(rollback)}: "
        f"{format_status(rollback['approvals'], rollback['state'])}.\n{impact}{rollback['html_url']}\n"
        f"Next: {format_command(f'portal watch {reference}')}. Approvers: "
        f"{format_command(f'portal approve {reference}')}."
    )


def _is_about_target(finding: dict[str, str]) -> bool:
    return finding.get("code", "").startswith("target_")


def format_title(rollback: dict[str, Any]) -> str:
    verb = "Roll forward" if rollback["kind"] == "forward" else "Roll back"
    location = f"{rollback['service']} {rollback['environment']}"
    return sanitise(f"{rollback['reference']}  {verb} {location} to {rollback['target']['version']}")


def format_status(approvals: dict[str, Any], state: str) -> str:
    """Return the approval count and the missing roles, or the state once approval is over."""
    if state not in {"awaiting_approval", "open"}:
        return STATE_LABELS.get(state, state)
    required_count = sum(slot["needed"] for slot in approvals["required"])
    approving_votes = [vote for vote in approvals["given"] if vote["decision"] == "approve"]
    approving_roles = [vote["role"] for vote in approving_votes]
    missing_roles = [
        slot["role"].replace("|", " or ") for slot in approvals["required"] if _is_unfilled(slot, approving_roles)
    ]
    deadline = approvals["due_at"] or approvals["expires_at"]
    return sanitise(
        f"{len(approving_votes)} of {required_count} approvals, waiting for {' and '.join(missing_roles)}, "
        f"due {format_time(deadline)}"
    )


def _is_unfilled(slot: dict[str, Any], approving_roles: list[str]) -> bool:
    """Whether an approver slot needs more approvals. Its `role` may list alternatives separated by "|"."""
    return sum(role in slot["role"].split("|") for role in approving_roles) < slot["needed"]


def approve(portal: PortalClient, args: Namespace) -> dict[str, Any]:
    """Approve or reject a pending request, or a rollback given by reference. Prints the details first."""
    subject, path = _resolve_vote_subject(portal, args.rollback)
    if args.plan and args.plan != subject["plan_hash"]:
        raise UsageError(
            f"The plan has changed (new hash: {subject['plan_hash']}). Nothing was approved. Review the new plan."
        )
    print_message("\n".join(_iter_review_lines(subject)))
    decision = "reject" if args.reject else "approve"
    needs_acceptance = decision == "approve" and (subject["losses"] or subject.get("risks") or subject["confirm"])
    if (
        is_interactive()
        and not args.yes
        and not needs_acceptance
        and prompt(f"{decision.capitalize()} this request? Type yes to confirm:") != "yes"
    ):
        raise UsageError("Cancelled. No decision was recorded.")
    vote = {"decision": decision, "plan_hash": subject["plan_hash"], "note": args.note}
    return _post_with_acceptance(portal, path, {**vote, "accepts": args.accept, "confirm": args.confirm})


def _resolve_vote_subject(portal: PortalClient, reference: str | None) -> tuple[dict[str, Any], str]:
    """Return the request or rollback to vote on and the API path for the vote.

    Raises UsageError if nothing is pending.
    """
    if reference is None:
        pending_requests = list(portal.paginate("/approvals"))
        if not pending_requests:
            raise UsageError(
                "You have no pending approval requests. To check a specific rollback, pass its reference: approve RB-7."
            )
        approval_request = choose(
            "request", pending_requests, _format_request, "Specify a rollback, such as: approve RB-7."
        )
        open_runs = (
            portal.paginate("/rollbacks", state="awaiting_approval")
            if approval_request["kind"] == "rollback.start"
            else ()
        )
        reference = next(
            (run["id"] for run in open_runs if (run.get("group") or run)["plan_hash"] == approval_request["plan_hash"]),
            None,
        )
        if reference is None:
            return approval_request, f"/approvals/{approval_request['id']}/votes"
    rollback = lookup.resolve_rollback(portal, reference)
    if rollback.get("group"):  # a member is only approved with its group
        rollback = portal.get(f"/rollback-groups/{rollback['group']['id']}")
    if groups.is_group(rollback):
        situation = list(groups.iter_review_lines(portal, rollback))
        subject = {**rollback, "title": groups.format_title(rollback), "situation": situation}
        return subject, f"/rollback-groups/{rollback['id']}/approvals"
    subject = {**rollback, "title": format_title(rollback), "situation": _describe_situation(portal, rollback)}
    return subject, f"/rollbacks/{rollback['id']}/approvals"


def _describe_situation(portal: PortalClient, rollback: dict[str, Any]) -> list[str]:
    """Return the incident that a rollback is for, the version that is live now and the error rate."""
    incident = portal.get(f"/incidents/{rollback['incident']}")
    environments = portal.get(f"/services/{rollback['service']}")["environments"]
    live = next((entry["live"] for entry in environments if entry["name"] == rollback["environment"]), None)
    live_text = f"{live['version']}{'' if live['is_current'] else ' (not recently confirmed)'}" if live else "unknown"
    error_percent = incident.get("error_percent")
    return [
        f"Incident: {lookup.format_incident(incident)}",
        f"Live version: {live_text}",
        f"Error rate: {'unknown (no recent data)' if error_percent is None else f'{error_percent:.3g}%'}",
    ]


def _format_request(approval_request: dict[str, Any]) -> str:
    requested_at = format_time(approval_request["requested_at"])
    return f"{approval_request['title']}, requested by {approval_request['requester']} at {requested_at}"


def _iter_review_lines(subject: dict[str, Any]) -> Iterator[str]:
    """Yield what an approver should read: a rollback's steps and warnings, or the request's facts."""
    yield f"{subject['title']}, requested by {subject['requester']}"
    yield from subject.get("situation", ())
    yield from iter_impact_lines(subject)
    yield from (f"  {step['position']:2}  {step['name']}" for step in subject.get("steps", ()))
    yield from (f"  !   {finding['text']}" for finding in subject.get("findings", ()) if finding["level"] != "ok")
    yield from (f"  {fact['label']}: {fact['text']}" for fact in subject.get("facts", ()))
    yield subject["html_url"]


def format_vote_result(response: dict[str, Any]) -> str:
    if groups.is_group(response):
        status = groups.format_status(response)
    else:
        status = format_status(response.get("approvals", response), response["state"])
    return f"Decision recorded: {status}.\n{response['html_url']}"


def _post_with_acceptance(portal: PortalClient, path: str, body: dict[str, Any]) -> dict[str, Any]:
    """POST a request; if the portal requires losses or risks to be accepted, prompt and send it again.

    Prompting only after the rejection means that the user accepts only what is required of them.
    """
    try:
        response: dict[str, Any] = portal.post(path, body)
    except RejectedError as error:
        if error.problem.get("field") not in {"accepts", "confirm"}:
            raise
        response = portal.post(path, {**body, **_prompt_for_acceptance(error.problem, body)})
    return response


def _prompt_for_acceptance(problem: dict[str, Any], body: dict[str, Any]) -> dict[str, Any]:
    """Prompt for the `accepts` and `confirm` fields. Raises UsageError if there is no terminal."""
    statements, confirm = problem.get("required", []), problem.get("confirm", "")
    needs_service_name = bool(confirm) and body["confirm"].casefold() != confirm.casefold()
    if not is_interactive():
        options = [f"--accept {shlex.quote(statement)}" for statement in statements]
        if needs_service_name:
            options.append(f"--confirm {shlex.quote(confirm)}")
        raise UsageError(
            "Confirmation required. Nothing was changed. Review the consequences, then run the command again "
            "with:\n  " + " \\\n  ".join(options)
        )
    for statement in statements:
        label = "Risk" if statement in problem.get("risks", ()) else "Data loss"
        if prompt(f"{label}: {statement}\nType yes to accept:") != "yes":
            raise UsageError("Cancelled. Nothing was changed.")
    confirmation = prompt(f"Type the service name ({confirm}) to confirm:") if needs_service_name else body["confirm"]
    return {"accepts": [*body["accepts"], *statements], "confirm": confirmation}
