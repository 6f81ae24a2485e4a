"""Propose a rollback, or going forward again: choose playbook and target, fill in what it asks, and see the plan."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods

from apps.accounts.requests import Request
from apps.approvals.models import Question
from apps.approvals.requests.lifecycle import role_names
from apps.approvals.requests.reminders import unreached
from apps.approvals.rules.seats import seats, sentence
from apps.deployments import reservations
from apps.deployments.models import Environment, Occupancy
from apps.deployments.production import host_watch
from apps.deployments.releases.windows import window_of
from apps.deployments.targets import candidates
from apps.incidents.models import Incident
from apps.incidents.page.situation import strip
from apps.playbooks import upkeep
from apps.playbooks.definition.playbook import Definition, Input, Step
from apps.playbooks.definition.vocabulary import InputKind
from apps.playbooks.models import Playbook
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning import offered_backups
from apps.rollbacks.planning.applicable_steps import TakenBack, facts_of, fitted, outlook, taken_back
from apps.rollbacks.planning.approval_rules import expected
from apps.rollbacks.planning.schema_fit import Migrated, Verdict, migrated_since_each, would_change_the_database
from apps.rollbacks.progress.ahead import ahead
from apps.rollbacks.states import FINAL
from apps.rollbacks.views.fitting_playbooks import PlaybookForm, fitting, unfit
from apps.timeline.exceptions import Missing, Refused, Unacceptable


@require_http_methods(["GET", "POST"])
def new_rollback(request: Request) -> HttpResponse:
    """The proposal's form; choosing a playbook reloads it with what that playbook asks for."""
    incident = _incident(request)
    may_propose(request.person, incident.environment).or_refuse()
    kind = request.GET.get("kind") or request.POST.get("kind") or "rollback"
    playbooks = fitting(incident, kind)
    asked = request.POST.get("playbook") or request.GET.get("playbook") or ""
    choice = PlaybookForm(incident, kind, playbooks, asked)
    chosen = choice.chosen(playbooks)
    if request.method == "POST" and not (chosen and chosen[0].slug == request.POST.get("playbook")):
        messages.error(request, "That playbook is not offered here any more. Nothing was proposed. Choose another one.")
    elif request.method == "POST" and chosen:
        try:
            return _propose(request, incident, chosen)
        except (Unacceptable, Refused) as refusal:
            messages.error(request, refusal.message)
    status = 422 if request.method == "POST" else 200
    context = {**_context(request, incident, chosen), "choice": choice}
    return render(request, "rollbacks/new.html", context, status=status)


@require_GET
def forward(request: Request, environment: UUID) -> HttpResponse:
    """Go forward again after a rollback: the same form, with the playbooks that go forward."""
    last = (
        Rollback.objects.visible_to(request.person)
        .filter(environment_id=environment, kind="rollback")
        .order_by("-proposed_at")
        .first()
    )
    if last is None:
        raise Missing("There is no such thing here.")
    return redirect(f"/rollbacks/new/?incident={last.incident_id}&kind=forward")


def _incident(request: Request) -> Incident:
    given = request.POST.get("incident") or request.GET.get("incident") or ""
    try:
        found = Incident.objects.visible_to(request.person).filter(pk=UUID(given))
    except ValueError:
        raise Missing("Choose the incident first.")
    incident = found.select_related("service", "environment__service", "environment__live").first()
    if incident is None:
        raise Missing("There is no such thing here.")
    return incident


def _propose(request: Request, incident: Incident, chosen: tuple[Playbook, Definition]) -> HttpResponse:
    playbook, definition = chosen
    incident.environment = host_watch.look(incident.environment)
    inputs = _filled_in(definition, request)
    assert playbook.published is not None
    target = proposals.target_of(incident, playbook.published, request.POST.get("target"))
    wish, draft = proposals.prepare(
        incident,
        by=request.person,
        revision=playbook.published,
        target=target,
        inputs=inputs,
        reason=request.POST.get("reason", ""),
    )
    rollback = proposals.propose_once(wish, draft)
    return redirect("rollbacks:detail", rollback.pk)


def _context(request: Request, incident: Incident, chosen: tuple[Playbook, Definition] | None) -> dict[str, Any]:
    kind = str(chosen[1].kind) if chosen else request.GET.get("kind", "rollback")
    known = candidates.known_good(incident.environment, incident.started_at if kind == "rollback" else None)
    keeps_release = chosen is not None and chosen[1].keeps_release
    environment = incident.environment
    can_undo_rollout = kind == "rollback" and environment.desired_id not in (None, environment.live_id)
    offered = [] if keeps_release else [target for target in known if can_undo_rollout or not target.is_live]
    wanted = request.POST.get("target") or _best(offered, incident, kind)
    target = next((one.deployment for one in offered if str(one.deployment.pk) == wanted), None)
    source = environment.rollback_source(target) if kind == "rollback" and not keeps_release else environment.live
    gone = taken_back(source, target)
    fits = {}
    if chosen and kind == "rollback":
        fits = _fits(offered, incident, chosen[1], _filled_in(chosen[1], request))
    return {
        "incident": incident,
        "strip": strip(incident),
        "kind": kind,
        "unfit": unfit(incident, kind),
        "chosen": chosen,
        "stale": upkeep.why_stale(chosen[0]) if chosen else [],
        "targets": [(target, fits.get(str(target.deployment.pk))) for target in offered],
        "wanted": wanted,
        "taken_back": [one.deployment.version for one in offered if one.deployment.taken_back_by],
        "reason": request.POST.get("reason", ""),
        "schema": fits.get(wanted),
        "steps": _steps(chosen[1], incident, request, fits.get(wanted), gone) if chosen else [],
        "inputs": _inputs(incident, chosen[1], request) if chosen else [],
        "zone": timezone.get_current_timezone_name(),
        "agreement": _agreement(*chosen, incident, request, gone) if chosen else None,
        "other": _other(incident),
        "ahead": ahead(Rollback(environment=incident.environment), timezone.now()),
        "window": window_of(environment.live) if kind == "rollback" else None,
        "taken": _in_the_way(chosen[1], incident, request) if chosen else [],
    }


def _steps(
    definition: Definition, incident: Incident, request: Request, fit: Verdict | None, gone: TakenBack
) -> list[tuple[Step, str]]:
    """Return the steps, each with why it would be left out by what is known and filled in so far."""
    inputs = _filled_in(definition, request)
    return outlook(definition, _facts(incident, inputs, fit.migrations if fit else None, gone))


def _facts(
    incident: Incident, inputs: dict[str, Any], since: Sequence[Migrated] | None, gone: TakenBack | None = None
) -> dict[str, Any]:
    migrations = None if since is None else [vars(one) for one in since]
    return facts_of(incident, incident.environment.rollback_source(), inputs, migrations, gone)


def _fits(
    offered: list[candidates.Target], incident: Incident, definition: Definition, inputs: dict[str, Any]
) -> dict[str, Verdict]:
    """Return for each target whether its code fits today's database, as far as this playbook can make it fit."""
    found = {}
    migrated = migrated_since_each([target.deployment for target in offered], incident.environment.rollback_source())
    for target in offered:
        since = migrated[target.deployment.pk]
        belonging, _ = fitted(definition, _facts(incident, inputs, since))
        verdict = Verdict(target.deployment.version, since, would_change_the_database(belonging))
        found[str(target.deployment.pk)] = verdict
    return found


def _best(offered: list[candidates.Target], incident: Incident, kind: str) -> str:
    """Return the target to preset: the newest known-good one, or going forward the newest that was not taken back."""
    live = incident.environment.live
    for target in offered:
        newer = live is None or target.deployment.deployed_at > live.deployed_at
        fit = target.deployment.good is not False and not target.deployment.taken_back_by and not target.is_stuck
        if target.known_good if kind == "rollback" else newer and fit:
            return str(target.deployment.pk)
    return ""


def _agreement(
    playbook: Playbook, definition: Definition, incident: Incident, request: Request, gone: TakenBack
) -> dict[str, Any]:
    """Return who will have to agree at this severity, by which rule, and within how many minutes."""
    inputs = _filled_in(definition, request)
    ruling = expected(incident, definition, playbook.published.number if playbook.published else 0, inputs, gone)
    asked = Question(
        organisation_id=incident.organisation_id, requester=request.person, environment=incident.environment,
        service_id=incident.service_id, right=ruling.right, incident=incident,
    )  # fmt: skip
    return {
        "nobody": ruling.nobody,
        "unreached": None if ruling.nobody else unreached(asked, seats(ruling.demand)),
        "who": sentence(ruling.demand, role_names(incident.organisation_id)),
        "because": ruling.because.partition(": ")[2],  # who stands beside it
        "due": ruling.due_minutes,
        "ends": ruling.expires_minutes,
    }


def _in_the_way(definition: Definition, incident: Incident, request: Request) -> list[Occupancy]:
    """Return who else uses an environment that this needs: the incident's own, and those that a step names."""
    words = {word for step in definition.steps for word in step.name.casefold().split()}
    places = Environment.objects.visible_to(request.person).filter(service_id=incident.service_id)
    needed = [one for one in places if one.pk == incident.environment_id or {one.name, one.kind} & words]
    return [one for one in reservations.users_of(needed).values() if one.person_id != request.person.pk]


def _other(incident: Incident) -> Rollback | None:
    """Return a rollback of the same environment that is not over yet, so that nobody asks twice by mistake."""
    rows = Rollback.objects.filter(environment_id=incident.environment_id).exclude(state__in=sorted(FINAL))
    return rows.select_related("question").order_by("-proposed_at").first()


def _inputs(incident: Incident, definition: Definition, request: Request) -> list[dict[str, Any]]:
    backups = offered_backups.offered(incident.environment, definition)
    return [
        {"wanted": one, "value": _text_of(one, request), "backups": backups.get(one.name, [])}
        for one in definition.inputs
    ]


def _filled_in(definition: Definition, request: Request) -> dict[str, Any]:
    """Return what stands in the form; a list is written with commas."""
    texts = {wanted.name: _text_of(wanted, request) for wanted in definition.inputs}
    lists = {wanted.name for wanted in definition.inputs if wanted.kind == InputKind.LIST}
    return {name: _parts(text) if name in lists else text for name, text in texts.items()}


def _text_of(wanted: Input, request: Request) -> str:
    """Return what was sent for an input, else what the link to the form fills in, else the playbook's default."""
    name = f"input-{wanted.name}"
    default = ", ".join(wanted.default) if isinstance(wanted.default, tuple) else wanted.default or ""
    return request.POST.get(name, request.GET.get(name, default))


def _parts(text: str) -> list[str]:
    return [part.strip() for part in text.split(",") if part.strip()]
