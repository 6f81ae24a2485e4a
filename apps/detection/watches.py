"""Let the rollback of a playbook be proposed by itself when a trigger is met; people switch it on and off."""

from __future__ import annotations

from typing import Any

from django.db import IntegrityError, transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.deployments.models import Environment
from apps.detection import events, pre_approvals
from apps.detection.measurement import is_readable
from apps.detection.models import Watch
from apps.detection.trigger import AUTO, MODES, is_measured, key_of
from apps.incidents.terms import severity_named
from apps.playbooks.definition.guidance import Trigger
from apps.playbooks.definition.vocabulary import Kind
from apps.playbooks.library import definition_of
from apps.playbooks.models import Playbook
from apps.playbooks.views.as_rows import trigger_words
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused, Unacceptable


@transaction.atomic
def begin(playbook: Playbook, environment: Environment, *, by: Person, severity: str) -> Watch:
    """Measure the playbook's triggers in an environment from now on; one that is met proposes its rollback.

    It is proposed in the name of `by`, who therefore cannot approve it. `severity` is that of the incident it declares
    where none is open. Raises Forbidden, Unacceptable, or Refused where it is watched already.
    """
    may(by, PROPOSE, environment).or_refuse()
    severity = severity_named(by.organisation_id, severity)
    if because := why_not(playbook, environment):
        raise Unacceptable(f"{because} Nothing was changed.", field="playbook")
    try:
        with transaction.atomic():
            watch = Watch.objects.create(
                organisation_id=by.organisation_id, playbook=playbook, environment=environment, severity=severity,
                person=by, look_at=database_now(),
            )  # fmt: skip
    except IntegrityError:
        raise Refused(f"{playbook.name} is watched in {environment} already. Nothing was changed.") from None
    record(events.WATCHED, watch, by=by, playbook=playbook.name, environment=str(environment))
    return watch


@transaction.atomic
def end(watch: Watch, *, by: Any) -> Watch:
    """Propose nothing more by itself; a standing agreement ends with it. Doing it twice changes nothing."""
    may(by, PROPOSE, watch.environment).or_refuse()
    watch = lock(watch)
    if watch.ended_at is None:
        if agreement := pre_approvals.of(watch):
            pre_approvals.end(agreement, by=by, because="its triggers are no longer watched")
        watch.ended_at = timezone.now()
        watch.save(update_fields=["ended_at"])
        record(events.UNWATCHED, watch, by=by, playbook=watch.playbook.name, environment=str(watch.environment))
    return watch


@transaction.atomic
def set_mode(watch: Watch, *, by: Any, key: str, mode: str) -> Watch:
    """Say what follows when one trigger is met. Raises Forbidden, or Unacceptable for an unknown trigger or mode."""
    may(by, PROPOSE, watch.environment).or_refuse()
    watch = lock(watch)
    trigger = next((one for one in triggers_of(watch) if key_of(one) == key), None)
    if trigger is None:
        raise Unacceptable("The playbook has no such trigger any more. Nothing was changed.", field="trigger")
    if mode not in MODES:
        raise Unacceptable(f"The mode is one of {', '.join(MODES)}. Nothing was changed.", field="mode")
    if watch.modes.get(key, AUTO) != mode:
        watch.modes = {**watch.modes, key: mode}
        watch.save(update_fields=["modes"])
        what = trigger.text or trigger_words(trigger)
        record(events.TRIGGER_SET, watch, by=by, trigger=what, environment=str(watch.environment), mode=mode)
    return watch


def triggers_of(watch: Watch) -> list[Trigger]:
    """Return the triggers of the published revision that can be looked at; none where it is no longer offered."""
    playbook = watch.playbook
    if playbook.published is None or playbook.retired_at:
        return []
    return [one for one in definition_of(playbook.published).triggers if is_measured(one)]


def lock(watch: Watch) -> Watch:
    """Return the watch fresh, with its row locked until the transaction ends."""
    rows = Watch.objects.select_for_update(of=("self",)).select_related("environment__service", "playbook__published")
    return rows.select_related("person").get(pk=watch.pk, organisation_id=watch.organisation_id)


def why_not(playbook: Playbook, environment: Environment) -> str:
    """Say why a playbook cannot be proposed by itself in an environment; empty where it can."""
    if playbook.published is None or playbook.retired_at or playbook.kind != Kind.ROLLBACK:
        return f"{playbook.name} is not a published rollback playbook."
    definition = definition_of(playbook.published)
    connected = frozenset(environment.connections.values_list("role", flat=True))
    if missing := sorted(definition.roles_used - connected):
        return f"{environment} has no connection for {', '.join(missing)}, which {playbook.name} needs."
    if unknown := [one.title or one.name for one in definition.inputs if one.required and one.default in (None, "")]:
        return f"{playbook.name} needs to be told by a person: {', '.join(unknown)}."
    if not any(is_measured(one) and is_readable(environment, one) for one in definition.triggers):
        return f"{playbook.name} has no trigger whose number can be read in {environment}."
    return ""
