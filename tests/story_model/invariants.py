"""What must hold after every step. To add an invariant, decorate a function with `@invariant`."""

from __future__ import annotations

import re
from collections.abc import Callable

from apps.accounts.permissions import FULL_VISIBILITY
from apps.communications.direct_messages import OVERDUE_EVENT_KINDS
from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.status_pages.models import Outage
from apps.status_pages.status_page.public_page import build_page
from apps.status_pages.status_page.stakeholder_home import build_home
from apps.timeline.models import Event
from tests.story_model.model import STABLE_SECONDS, Model, SiteState, Switch
from tests.story_model.portal import (
    ENVIRONMENT_PATH,
    PRODUCTION,
    is_proposed_by_portal,
    is_started_by_portal,
    to_story_time,
)
from tests.story_model.world import World

# How long the portal may take, while it runs normally.
MAX_REACTION_SECONDS = 45
MAX_ROLLBACK_SECONDS = 150
MAX_SLOW_ROLLBACK_SECONDS = 270  # latency is judged over a longer time than errors
MAX_VERDICT_SECONDS = 150
MAX_UNTOLD_OUTAGE_SECONDS = 90
MAX_UNTOLD_ERRORS_SECONDS = 165  # if only some requests fail, or a verdict is awaited
MAX_UNTOLD_FLAPPING_SECONDS = 225
MAX_UNTOLD_RECOVERY_SECONDS = 480
MAX_OUTCOME_SECONDS = 225
RATE_WINDOW_SECONDS = 300
RECOVERY_SECONDS = 600  # errors that return sooner may count as the same outage
RATE_TOLERANCE_PERCENT = 19  # a rate may come from only a few requests, such as 1 of 6 for 35%
# The first part of the deduplication keys of failure reports and pages.
FAILURE_MESSAGE_KINDS = ("outage", "verification-failed", "trigger-met", "failure", "made-worse", "worse", "page")

INVARIANTS: list[Callable[[World], None]] = []


def invariant(check: Callable[[World], None]) -> Callable[[World], None]:
    INVARIANTS.append(check)
    return check


@invariant
def check_promised_rollback_starts(world: World) -> None:
    if release := world.model.promised_rollback:
        max_seconds = MAX_ROLLBACK_SECONDS if release.error_percent else MAX_SLOW_ROLLBACK_SECONDS
        assert world.model.settled_seconds < max_seconds, f"{release.version} was not rolled back as promised."


@invariant
def check_pre_approval(world: World) -> None:
    """A lone user's pre-approval survives their changes, and nothing is promised without authority."""
    model = world.model
    if not model.playbook:
        return
    pre_approval = world.state.monitor["pre_approval"]
    is_active = bool(pre_approval) and pre_approval["state"] == "armed" and not pre_approval["is_suspended"]
    assert is_active == model.is_pre_approved, f"The pre-approval is {pre_approval}."
    if not model.may_start_automatically:
        assert not world.state.promises_automatic_start, "An automatic start is promised, but is not allowed."


@invariant
def check_readiness_explains_missing_promise(world: World) -> None:
    model = world.model
    if not model.playbook or not model.is_healthy or world.state.promises_automatic_start:
        return
    readiness = world.portal.get(f"{ENVIRONMENT_PATH}/readiness")
    if readiness["decision_status"] == "updating" and model.settled_seconds < MAX_REACTION_SECONDS:
        return  # the story's step ended with a switch, which the loop has yet to evaluate
    codes = [warning["code"] for warning in readiness["warnings"]]
    assert "automatic_rollback_blocked" in codes, f"Nothing would start, but readiness warns only of {codes}."


@invariant
def check_stale_proposals(world: World) -> None:
    if world.model.settled_seconds < MAX_REACTION_SECONDS:
        return
    for run in filter(world.is_stale, world.state.proposals):
        assert not is_proposed_by_portal(run), f"The portal has not withdrawn its stale {run.reference}."
        assert run.approval_request not in world.state.overview.requests, f"The stale {run.reference} is offered."


@invariant
def check_no_proposal_follows_a_harmful_rollback(world: World) -> None:
    model = world.model
    for run in filter(is_proposed_by_portal, world.state.runs):
        proposed_at = to_story_time(run.proposed_at)
        earlier_switches = [switch for switch in model.switches if switch.at < proposed_at]
        if not earlier_switches or earlier_switches[-1].target.version != run.previous.version:
            continue
        switch = earlier_switches[-1]
        assert proposed_at - switch.at >= 60, f"{run.reference} was proposed before an outcome could be known."
        assert _get_true_outcome(model, switch) != "worse", f"{run.reference} was proposed instead of an undo."


@invariant
def check_automatic_rollbacks_are_justified(world: World) -> None:
    model = world.model
    for run in filter(is_started_by_portal, world.state.runs):
        started_at = to_story_time(run.approved_at)
        previous, target = model.get_release(run.previous.version), model.get_release(run.target.version)
        is_suspect = model.is_faulty(previous, started_at) or model.had_unreported_outage(previous)
        assert is_suspect, f"{run.reference} rolled back the healthy {previous.version}."
        assert not target.error_percent, f"{run.reference} restored the faulty {target.version}."
        assert model.list_states(0, started_at)[-1].may_start_automatically, f"{run.reference} had no authority."


@invariant
def check_successful_switch_needs_no_operator(world: World) -> None:
    for run in world.state.active_runs:
        if run.state == RollbackState.NEEDS_OPERATOR and (switch := _find_switch(world.model, run)):
            states = world.model.list_states(switch.at + 1)
            assert any(state.error_percent for state in states), f"{run.reference} has stopped: {run.reason}"


@invariant
def check_outage_is_told(world: World) -> None:
    model = world.model
    is_plain_outage = model.error_percent == 100 and model.settled_seconds > MAX_UNTOLD_ERRORS_SECONDS + 60
    max_seconds = MAX_UNTOLD_OUTAGE_SECONDS if is_plain_outage else MAX_UNTOLD_ERRORS_SECONDS
    recent_states = model.list_states(model.now - max_seconds)
    is_sustained = all(state.error_percent for state in recent_states) or all(
        state.database_outage for state in model.list_states(model.now - MAX_UNTOLD_FLAPPING_SECONDS)
    )
    if model.settled_seconds < max_seconds or not is_sustained:
        return
    started_at = model.now
    for state in reversed(model.history):
        if state.error_percent and started_at - state.at <= RECOVERY_SECONDS:
            started_at = state.at
    emails = filter(_reports_failure, world.state.emails)
    is_told = any(to_story_time(email.delivered_at) >= started_at for email in emails)
    is_declared = Incident.objects.active().filter(declared_by__isnull=False).exists()
    assert is_told or is_declared, f"No one was told of the outage that began at {started_at} s."


@invariant
def check_recovery_is_told(world: World) -> None:
    """A repeated failure is watched for longer than a story lasts, and an incident ends when a person resolves it."""
    model = world.model
    quiet_seconds = min(model.healthy_seconds, model.settled_seconds)
    if len(model.failures) != 1 or quiet_seconds < MAX_UNTOLD_RECOVERY_SECONDS or Incident.objects.exists():
        return
    last_emails = {email.person: email for email in world.state.emails if _is_limited(email)}
    for person, email in last_emails.items():
        is_told = to_story_time(email.delivered_at) > model.now - model.healthy_seconds
        assert is_told, f"The site has recovered, but the last message to {person.name} is “{email.subject}”."


@invariant
def check_message_limit(world: World) -> None:
    """Allow each person two messages for a failure, and one for each new need to act."""
    model = world.model
    limit = 2 * len(model.failures) + model.updated_plan_count
    for run in world.state.runs:
        limit += bool(run.outcome and run.outcome.verdict != "better")
        limit += run.steps.filter(state="failed").exists()
        if not is_proposed_by_portal(run):
            limit += model.team_size > 1  # the colleague must approve it
            is_needed = model.is_faulty(model.get_release(run.previous.version), to_story_time(run.proposed_at))
            limit += not is_needed or bool(run.undoes_id)  # its result is not the end of a failure
    for person in dict.fromkeys([world.portal.owner, world.portal.approver]):
        subjects = [email.subject for email in world.state.emails if email.person == person and _is_limited(email)]
        assert len(subjects) <= limit, f"{person.name} should have at most {limit} messages: {subjects}"


@invariant
def check_upgrade_repeats_no_message(world: World) -> None:
    """Whoever was told of a failure before an upgrade hears nothing new while that failure stays the same."""
    model = world.model
    if not model.upgraded_at or max(model.live_since, model.changed_at) >= model.upgraded_at:
        return
    reports = [email for email in world.state.emails if _reports_failure(email) and _is_limited(email)]
    recipients = {email.person for email in reports if to_story_time(email.delivered_at) <= model.upgraded_at}
    assert recipients, "The story must report its failure before the upgrade."
    later_emails = [email for email in world.state.emails if to_story_time(email.delivered_at) > model.upgraded_at]
    subjects = [email.subject for email in later_emails if email.person in recipients and _is_limited(email)]
    assert not subjects, f"The upgrade caused more messages: {subjects}"


@invariant
def check_overview(world: World) -> None:
    model = world.model
    if model.settled_seconds < MAX_REACTION_SECONDS:
        return
    row = world.state.overview.production
    assert row.summary.live.version == model.live.version, f"The overview shows {row.summary.live.version} as live."
    states = model.list_states(max(model.now - RATE_WINDOW_SECONDS, model.live_since))
    shows_rate = row.health_status.state != "unknown"
    if shows_rate and (percent := row.health.synthetic_error_percent) is not None:
        assert _is_true_rate(percent, states), f"The overview shows {percent}% errors."
    if all(state.error_percent == 100 for state in model.list_states(model.now - MAX_REACTION_SECONDS)):
        assert row.health_status.state != "healthy", "The overview shows an outage as healthy."
    if not model.failures and not model.switches:
        assert row.health_status.state != "unhealthy", f"The overview shows {row.health_status}."


@invariant
def check_status_pages(world: World) -> None:
    """The pages agree as far as their readers may know, and only a failure that has ended is called a recovery."""
    model = world.model
    incidents = list(Incident.objects.active())
    if not incidents:
        return
    home = build_home(world.portal.owner.organisation, FULL_VISIBILITY)
    state, service_state = home.status.worst_state, home.services[0].component.state
    assert state == service_state, f"The headline is {state}, but the service is {service_state}."
    (component,) = build_page(world.portal.status_page).components
    public_state = component.state
    if all(incident.externally_visible for incident in incidents):
        is_dismissed = Outage.objects.filter(is_ongoing=True).exclude(decision__in=["", "confirmed"]).exists()
        assert is_dismissed or public_state == state, f"The public page is {public_state}, not {state}."
    elif not any(incident.externally_visible for incident in incidents):
        is_measured = component.outage_since is not None
        assert is_measured or public_state in ("unknown", "working"), f"The public page discloses {public_state}."
    if state == "recovering":
        has_failed = model.failures or any(past.error_percent for past in model.history)
        assert has_failed, "The service is recovering, but nothing has failed."
        is_down = all(past.error_percent == 100 for past in model.list_states(model.now - MAX_UNTOLD_ERRORS_SECONDS))
        assert not is_down or model.settled_seconds < MAX_UNTOLD_ERRORS_SECONDS, "An outage is shown as recovering."


@invariant
def check_outage_reviews(world: World) -> None:
    """A decision about an outage stands, and the public page shows no outage that was dismissed."""
    decisions = world.model.outage_decisions
    if not decisions:
        return
    (component,) = build_page(world.portal.status_page).components
    outages = {outage["id"]: outage for outage in world.portal.get("/status-page/outages")["items"]}
    for outage_id, decision in decisions.items():
        outage = outages[outage_id]
        assert (outage["decision"], outage["published"]) == (decision, decision == "confirmed"), outage
        if outage["until"] is None and not outage["published"]:
            assert component.outage_since is None, f"The public page shows {outage}."


@invariant
def check_verdicts(world: World) -> None:
    model = world.model
    for version, verdict in Deployment.objects.values_list("version", "verification_state"):
        release = model.get_release(version)
        if release == model.live and model.settled_seconds >= MAX_VERDICT_SECONDS and not model.disrupted_at:
            # A slow start leaves too little of the one-minute window for a verdict.
            is_uneventful = not model.failures and not release.start_seconds and not Incident.objects.exists()
            assert verdict == "verified" or not is_uneventful, f"The healthy {version} is {verdict}."
        if verdict == "verified":
            assert not release.error_percent, f"The faulty {version} is verified."
        elif verdict == "failed" and release not in model.failed_smoke_tests:
            was_faulty = any(model.is_faulty(release, state.at) for state in model.history if state.release == release)
            assert was_faulty or model.had_unreported_outage(release), f"The healthy {version} failed verification."


@invariant
def check_outcomes(world: World) -> None:
    model = world.model
    for run in world.state.runs:
        switch = _find_switch(model, run)
        expected = _get_true_outcome(model, switch) if switch and not run.undoes_id else None
        if expected is None:
            continue
        verdict = run.outcome.verdict if run.outcome else "unknown"
        assert verdict in (expected, "unknown"), f"The outcome of {run.reference} is {verdict}, not {expected}."
        if switch.at != model.live_since:
            continue
        states_before = model.list_states(switch.at - 90, switch.at)
        was_measured = all(state.release == switch.previous and not state.is_starting for state in states_before)
        was_measured |= run.previous.has_failed_verification
        # After a recent change of the monitoring settings, the outcome is documented as unknown.
        is_undisturbed = model.disrupted_at < switch.previous.deployed_at and not model.edited_at
        is_undisturbed &= expected != "same"  # that needs 15 minutes since the set-up, which few stories have
        if was_measured and is_undisturbed and model.settled_seconds >= MAX_OUTCOME_SECONDS:
            assert verdict == expected, f"The outcome of {run.reference} is still unknown, but should be {expected}."
        if verdict == "worse":
            outcome = world.portal.get(f"/rollbacks/{run.pk}")["outcome"] or {}
            assert outcome.get("undo"), f"{run.reference} made things worse, but offers no undo: {outcome}"


@invariant
def check_gate(world: World) -> None:
    """The gate refuses a release whose rollback helped, and passes a new one unless it is frozen or awaits a fix.

    It awaits one after a rollback that helped, and never once it is named or the latest release is live.
    """
    model = world.model
    if world.state.active_runs or not (model.switches or model.freeze_ids):
        return
    answer = world.portal.get("/gate", version="v2.0.0", **PRODUCTION)
    is_open = "deployments" not in model.freeze_ids and not answer["awaits_fix_for"]
    assert answer["pass"] == is_open, f"The gate's answer for a fix is {answer}."
    for switch in model.switches[-1:]:
        is_settled = model.now - max(model.live_since, model.disrupted_at) >= STABLE_SECONDS
        is_latest_change = model.live == switch.target and model.live_since <= switch.at
        if switch == model.fixed_switch or (is_settled and model.live == model.releases[-1]):
            assert not answer["awaits_fix_for"], f"After {switch}, the gate's answer for a fix is {answer}."
        if switch.target.number < switch.previous.number and _get_true_outcome(model, switch) == "better":
            if is_settled and is_latest_change and switch != model.fixed_switch:
                assert answer["awaits_fix_for"], f"After {switch}, the gate's answer for a fix is {answer}."
            answer = world.portal.get("/gate", version=switch.previous.version, **PRODUCTION)
            assert not answer["pass"], f"The gate passes {switch.previous.version}, which was rolled back."


@invariant
def check_messages_describe_their_run(world: World) -> None:
    """An email has only text, so this extracts the releases and the error rates from it."""
    model = world.model
    for run in world.state.runs:
        versions = {run.previous.version, run.target.version}
        states = [state for state in model.history if state.release.version in versions and not state.is_starting]
        for email in world.state.emails:
            if str(run.pk) not in email.deduplication_key or run.approved_at is None:
                continue
            for version in re.findall(r"v1\.\d+\.0", email.subject):
                assert version in versions, f"“{email.subject}” is about {run.reference}."
            for percent in re.findall(r"([\d.]+)% (?:error|of)", email.text):
                assert _is_true_rate(float(percent), states), f"{percent}% is not a rate of {versions}: {email.text}"
            for version in re.findall(r"gate refuses (v1\.\d+\.0)", email.text):
                assert version != run.target.version, f"The gate passes the restored {version}: {email.text}"


def _find_switch(model: Model, run: Rollback) -> Switch | None:
    if run.approved_at is None:
        return None
    ended_at = to_story_time(run.finished_at) if run.finished_at else model.now
    switches = (switch for switch in model.switches if to_story_time(run.approved_at) <= switch.at <= ended_at)
    return next((switch for switch in switches if switch.target.version == run.target.version), None)


def _get_true_outcome(model: Model, switch: Switch) -> str | None:
    """Compare the two releases' error rates. Return None if an outage or latency also affects the comparison."""
    has_outage = any(state.database_outage for state in model.list_states(switch.at - RATE_WINDOW_SECONDS))
    before, after = (model.get_error_percent(release, switch.at) for release in (switch.previous, switch.target))
    if has_outage or (before == after and (switch.previous.is_slow or switch.target.is_slow)):
        return None
    return "same" if before == after else "better" if after < before else "worse"


def _is_true_rate(percent: float, states: list[SiteState]) -> bool:
    rates = [state.error_percent for state in states]
    tolerance = RATE_TOLERANCE_PERCENT if set(rates) - {0, 100} else 0
    return min(rates) - tolerance <= percent <= max(rates) + tolerance


def _reports_failure(email: Notification) -> bool:
    is_rollback_request = email.approval_request is not None and email.approval_request.kind == "rollback.start"
    kind, *ids = email.deduplication_key.split(":")
    # A worse outcome that is known before its run ends is announced as the run's result.
    is_worse_result = kind == "ended" and Rollback.objects.made_worse().filter(pk=ids[0]).exists()
    return is_rollback_request or is_worse_result or kind in FAILURE_MESSAGE_KINDS


def _is_about_settings(email: Notification) -> bool:
    is_other_request = email.approval_request is not None and email.approval_request.kind != "rollback.start"
    return is_other_request or email.deduplication_key.startswith("pre-approval:")


def _is_limited(email: Notification) -> bool:
    """Return whether the message limit covers the email. It excludes repeated pages, reminders and escalation."""
    match email.deduplication_key.split(":"):
        case ["page", _, _repeat]:
            return False
        case ["stopped", _, round_number]:
            return round_number == "0"
        case ["event", event_id] if Event.objects.filter(pk=event_id, kind__in=OVERDUE_EVENT_KINDS).exists():
            return False
    return not _is_about_settings(email)
