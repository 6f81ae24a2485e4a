"""What should we do? Reads what an incident and its playbooks know, and weighs the ways out."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from math import ceil
from typing import Any

from django.utils import timezone

from apps.approvals.requests.lifecycle import role_names
from apps.approvals.rules.evaluation import Ruling
from apps.approvals.rules.seats import sentence
from apps.approvals.rules.vocabulary import DATA_LOSS
from apps.deployments.connection_roles import ROLES
from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.incidents.page.chart import above, measured
from apps.incidents.page.situation import recover_by, suspects_of, way_back
from apps.playbooks.definition.approval_rule import impacts_of
from apps.playbooks.definition.catalogue import installed
from apps.playbooks.definition.drill_dates import runs_in
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.definition.vocabulary import DataLoss, Kind, Reach, Wrong
from apps.playbooks.library import Published, published_in
from apps.playbooks.matrix.matrix import Answers, Judgement, Row, judge, rows_of
from apps.rollbacks import events
from apps.rollbacks.advice.ranking import Advice, Offer, WayOut, weigh
from apps.rollbacks.planning.applicable_steps import TakenBack, facts_of, narrowed, taken_back
from apps.rollbacks.planning.approval_rules import DUE_MINUTES, expected_each
from apps.rollbacks.planning.schema_fit import Verdict, migrated_since, would_change_the_database
from apps.rollbacks.progress.forecast import have_taken, would_take
from apps.timeline.models import Event

NEARLY_ALL = 95  # percent of requests that fail: then it is an outage
LOST = {
    DataLoss.NEVER: "",
    DataLoss.POSSIBLE: "What was written since may be lost",
    DataLoss.ALWAYS: "What was written since is lost",
}


@dataclass(frozen=True)
class Advised:
    """The whole answer. `unfit`: playbooks that the matrix chooses, with the connections that are missing here."""

    incident: Incident
    answers: Answers
    matrix: tuple[Row, ...]
    judged: Judgement
    advice: Advice
    ends_at: datetime
    now: datetime
    suspect: Deployment | None
    target: Deployment | None
    unfit: tuple[tuple[str, str], ...]


def advise(incident: Incident, answers: Answers, now: datetime | None = None) -> Advised:
    """Return what to do about an incident (from `Incident.objects.told()`) whose trouble is as the answers say."""
    now, ends_at = now or timezone.now(), recover_by(incident)
    published = published_in(incident.organisation_id)
    definitions = [one.definition for one in published]
    matrix = rows_of(definitions)
    judged = judge(matrix, answers)
    suspects = suspects_of(incident)
    suspect = suspects[0].deployment if suspects else None
    target = way_back(incident, suspect)
    connected = incident.environment.connected_roles
    here = [one for one in published if runs_in(one.definition, incident.environment.kind)]
    possible = [one for one in here if one.definition.roles_used <= connected]
    fitting = [one for one in possible if one.definition.fits.is_for(incident.service.slug)] or possible
    back = _rollbacks(incident, target.deployment, fitting) if target else []
    return Advised(
        incident=incident,
        answers=answers,
        matrix=matrix,
        judged=judged,
        advice=weigh(judged, [*back, _hotfix(answers, fitting), _later()], now=now, ends_at=ends_at),
        ends_at=ends_at,
        now=now,
        suspect=suspect,
        target=target.deployment if target else None,
        unfit=tuple(
            (one.name, ", ".join(ROLES[role] for role in sorted(one.roles_used - connected)))
            for one in definitions
            if one.slug in judged.playbooks and not one.roles_used <= connected
        ),
    )


def known_answers(incident: Incident) -> Answers:
    """Return what is known without asking: what was answered last, else what was declared and what is measured."""
    last = Event.objects.of_incident(incident.pk).filter(kind=events.CHOSEN.name).order_by("-seq").first()
    if last is not None:
        return answers_from(last.details["answers"])
    seen = measured(incident)
    failing = seen.now_percent if above(seen, incident.environment.error_limit_percent) else None
    wrong = None if failing is None else Wrong.OUTAGE if failing >= NEARLY_ALL else Wrong.ERRORS
    felt = incident.affected_users_percent
    return Answers(wrong, failing if felt is None else felt)


def answers_from(kept: Mapping[str, Any]) -> Answers:
    """Return the answers that an event keeps."""
    return Answers(Wrong(kept["wrong"]) if kept["wrong"] else None, kept["percent"], kept["fix"], kept["workaround"])


def _rollbacks(incident: Incident, target: Deployment, fitting: list[Published]) -> list[Offer]:
    taken, names = have_taken(incident.environment_id), role_names(incident.organisation_id)
    source = incident.environment.rollback_source(target)
    fit = Verdict(target.version, migrated_since(target, source))
    back = [one for one in fitting if one.definition.kind == Kind.ROLLBACK]
    gone = taken_back(source, target)
    asked = [(one.definition, one.number, _usual_inputs(one.definition)) for one in back]
    rulings = expected_each(incident, asked, gone)
    return [
        _rollback(incident, one.definition, ruling, taken, names, fit, gone)
        for one, ruling in zip(back, rulings, strict=True)
    ]


def _usual_inputs(definition: Definition) -> dict[str, Any]:
    return {one.name: one.default for one in definition.inputs}


def _rollback(
    incident: Incident, definition: Definition, ruling: Ruling, taken: Mapping[str, tuple[timedelta, int]],
    names: Mapping[str, str], fit: Verdict, gone: TakenBack,
) -> Offer:  # fmt: skip
    live, since = incident.environment.live, [vars(one) for one in fit.migrations]
    definition = narrowed(definition, facts_of(incident, live, _usual_inputs(definition), since, gone))
    said = definition.recovery
    minutes, basis = _minutes(definition, taken)
    data_loss = said.data_loss if said else _loss_of(definition)
    unfit = replace(fit, steps=would_change_the_database(definition)).loss
    named = [*(loss.text for loss in definition.all_losses), *gone.losses]
    losses = [*filter(None, [unfit]), *named]
    return Offer(
        way=WayOut.ROLLBACK,
        name=definition.name,
        playbook=definition.slug,
        agree_minutes=0 if ruling.nobody else ruling.due_minutes or DUE_MINUTES,
        run_minutes=minutes,
        reach=said.reach if said else _reach_of(definition),
        data_loss=data_loss,
        lost=_in_short(losses) or LOST[data_loss],
        who=sentence(ruling.demand, names),
        impact=said.impact if said else definition.summary,
        best_for=said.best_for if said else "",
        downtime_minutes=said.downtime_minutes if said else None,
        basis=basis,
    )


def _minutes(definition: Definition, taken: Mapping[str, tuple[timedelta, int]]) -> tuple[int, str]:
    """Return how long the run takes, and who says so: earlier runs before the playbook, and that before its steps."""
    if definition.slug in taken:
        usual, runs = taken[definition.slug]
        return _whole(usual), f"as the last {runs} runs here" if runs > 1 else "as the last run here"
    if definition.recovery and definition.recovery.usual_minutes is not None:
        return definition.recovery.usual_minutes, "as the playbook says"
    return _whole(would_take(definition)), "by the usual times of its steps"


def _whole(time: timedelta) -> int:
    return max(1, ceil(time.total_seconds() / 60))


def _in_short(losses: list[str]) -> str:
    """Return the first sentence of the first loss, and how many more there are; the plan has them all."""
    more = f", and {len(losses) - 1} more" if len(losses) > 1 else ""
    return losses[0].partition(". ")[0].rstrip(".") + more if losses else ""


def _loss_of(definition: Definition) -> DataLoss:
    """Return what a playbook that does not say it may lose, by what its steps do."""
    return DataLoss.POSSIBLE if DATA_LOSS in impacts_of(definition, installed()) else DataLoss.NEVER


def _reach_of(definition: Definition) -> Reach:
    """Return how much a playbook that does not say it takes back, by what it changes."""
    used = definition.roles_used
    if used & {"database", "backend"}:
        return Reach.DATA
    return Reach.APPLICATION if used & {"hosting", "code"} else Reach.FEATURE


def _hotfix(answers: Answers, fitting: list[Published]) -> Offer:
    """Return the fix, with the forward playbook that says most about how it goes out."""
    forward = [one.definition for one in fitting if one.definition.kind == Kind.FORWARD]
    thorough = max(forward, key=lambda one: len(one.steps), default=None)
    return Offer(
        way=WayOut.HOTFIX,
        name="Fix it and roll forward",
        playbook=thorough.slug if thorough else "",
        run_minutes=answers.fix_minutes,
        impact="What is broken stays broken until the fix is live.",
        best_for="A small cause that is understood.",
        basis="as you say",
    )


def _later() -> Offer:
    return Offer(
        way=WayOut.LATER,
        name="Leave it for a usual release",
        impact="What is broken stays broken until then.",
        best_for="A flaw that people can live with.",
    )
