"""What follows when a trigger is met: the alarm, a rollback that people are asked about at once, or one that begins.

It is proposed once for each release, and only for a release under which the trouble began: a rollback that has not
helped, or whose figures lag behind, leads to no second one.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime

from django.db import IntegrityError, transaction

from apps.deployments.models import Environment
from apps.deployments.production import host_watch
from apps.deployments.targets.candidates import resolve_target
from apps.detection import conflict_of_interest, events, pre_approvals
from apps.detection.alarms import raise_alarm
from apps.detection.models import Proposal, StandingAgreement, Watch
from apps.detection.onset import began
from apps.detection.trigger import Seen
from apps.incidents.models import Incident
from apps.playbooks.definition.guidance import Trigger
from apps.playbooks.views.as_rows import trigger_words
from apps.rollbacks import proposals
from apps.rollbacks.environment_queue import only_watches
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import ACTIVE, RollbackState
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.exceptions import Refused


def call(watch: Watch, trigger: Trigger, seen: Seen, *, may_begin: bool = True) -> Proposal | None:
    """Raise the alarm, and propose the playbook's rollback where this release has none. Reads providers.

    Without `may_begin` people are asked, whatever was agreed beforehand.
    """
    environment, since = watch.environment, seen.since or seen.at
    if _is_known(watch, since):
        return None
    lasting = f" It has been so for {trigger.for_minutes} min." if trigger.for_minutes else ""
    told = f"{trigger.text or trigger_words(trigger)}. {seen.text}{lasting}"
    incident = raise_alarm(
        environment, title=trigger.text or seen.text, told=told, severity=watch.severity,
        began_at=began(environment, trigger, since),
    )  # fmt: skip
    if _is_busy(environment):
        return None
    if because := _why_pointless(environment, since):
        _note(watch, because)
        return None
    try:
        return _propose(watch, incident, told, conflict_of_interest.causes_of(watch, trigger, seen), may_begin)
    except Refused as refusal:
        _note(watch, refusal.message, incident)
        return None


def _is_known(watch: Watch, since: datetime) -> bool:
    """Say whether people know already: it was proposed, or somebody resolved an incident while it was like this."""
    resolved = Incident.objects.filter(environment=watch.environment, resolved_at__gte=since)
    return watch.proposals.filter(release=watch.environment.rollback_source()).exists() or resolved.exists()


def _is_busy(environment: Environment) -> bool:
    """Say whether a rollback is under way there, or waits for an answer. One that only watches gives way."""
    states = [*ACTIVE, RollbackState.AWAITING_APPROVAL]
    return not all(map(only_watches, Rollback.objects.filter(environment=environment, state__in=states)))


def _why_pointless(environment: Environment, since: datetime) -> str:
    if environment.live is None:
        return "Nobody knows which release is live."
    if environment.live_since and since < environment.live_since:
        return f"It began before {environment.live.version} went live, so a rollback would not help."
    return ""


def _propose(
    watch: Watch, incident: Incident, told: str, causes: Mapping[str, str], may_begin: bool
) -> Proposal | None:
    """Plan [no transaction], then ask people; where people agreed beforehand, it begins in the same transaction.

    `causes` say who brought it about: they do not count as the second person.
    """
    agreement = pre_approvals.in_force(watch) if may_begin else None
    revision = watch.playbook.published
    assert revision is not None  # it had triggers
    watch.environment = host_watch.look(watch.environment)
    target = resolve_target(watch.environment, None, before=incident.started_at)
    wish, draft = proposals.prepare(
        incident, by=agreement.question.requester if agreement else watch.person, revision=revision, target=target,
        inputs={}, environment=watch.environment, by_itself=True,
    )  # fmt: skip
    found = {"level": "ok", "text": f"Proposed automatically. {told}"}
    try:
        with transaction.atomic():
            rollback = proposals.propose(wish, replace(draft, findings=[found, *draft.findings]), causes=causes)
            begun = _begin(watch, rollback, told, agreement) if agreement else None
            return begun or _keep(watch, rollback, told)
    except IntegrityError:  # another worker was quicker
        return None


def _begin(watch: Watch, rollback: Rollback, told: str, agreement: StandingAgreement) -> Proposal | None:
    """Let it begin as people agreed beforehand; where that does not cover it, say why, and they are asked."""
    try:
        with transaction.atomic():
            proposal = _keep(watch, rollback, told, agreement)
            pre_approvals.begin(proposal)
            return proposal
    except Refused as refusal:
        because = refusal.message
    except IntegrityError:
        because = "This release was rolled back automatically once already."
    record(events.NOT_BEGUN, watch, by=SYSTEM, incident=rollback.incident_id, because=because)
    return None


def _keep(watch: Watch, rollback: Rollback, told: str, agreement: StandingAgreement | None = None) -> Proposal:
    """Write down which watch proposed a rollback, for which release, by what figures and which agreement."""
    assert rollback.previous is not None  # what is live is known, see _why_pointless
    made = Proposal.objects.create(
        organisation_id=watch.organisation_id, watch=watch, release=rollback.previous, rollback=rollback,
        agreement=agreement, told=told[:500],
    )  # fmt: skip
    Watch.objects.filter(pk=watch.pk).update(problem="")
    record(events.PROPOSED, watch, by=SYSTEM, incident=rollback.incident_id, name=rollback.requester.name, told=told)
    return made


@transaction.atomic
def _note(watch: Watch, because: str, incident: Incident | None = None) -> None:
    """Keep why it was not proposed, and tell it once in the incident; it is tried again while the trigger is met."""
    row = Watch.objects.select_for_update().get(pk=watch.pk)
    if row.problem == because[:500]:
        return
    row.problem = because[:500]
    row.save(update_fields=["problem"])
    if incident:
        record(events.NOT_PROPOSED, watch, by=SYSTEM, incident=incident, playbook=watch.playbook.name, because=because)
