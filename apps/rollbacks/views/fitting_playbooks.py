"""Which playbooks can be proposed for an incident, and the field in which one of them is chosen."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django import forms

from apps.accounts.pickers.form_fields import PickOne, let_choose
from apps.accounts.pickers.picker import Choice, Listed
from apps.accounts.pickers.registry import addressed
from apps.approvals.rules.seats import listed
from apps.deployments.connection_roles import ROLES
from apps.incidents.models import Incident
from apps.playbooks.definition.drill_dates import runs_in
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.library import offered, read, usual_first
from apps.playbooks.models import Playbook
from apps.timeline.exceptions import Missing

Fitting = list[tuple[Playbook, Definition]]


class PlaybookForm(forms.Form):
    """By which playbook."""

    playbook = PickOne(label="Playbook", by_value=True)

    def __init__(self, incident: Incident, kind: str, playbooks: Fitting, asked: str) -> None:
        usual = playbooks[0][0].slug if playbooks else ""
        super().__init__({"playbook": asked or usual}, auto_id="choose_%s")
        let_choose(self, playbook=addressed("fitting-playbooks", f"{incident.pk}/{kind}", _among(playbooks)))

    def chosen(self, playbooks: Fitting) -> tuple[Playbook, Definition] | None:
        """Return what was asked for; the usual one where that is not clear, which the field then says."""
        slug = self.cleaned_data["playbook"] if self.is_valid() else ""
        return next((pair for pair in playbooks if pair[0].slug == slug), playbooks[0] if playbooks else None)


def fitting(incident: Incident, kind: str) -> Fitting:
    """Return the published playbooks of this kind whose connection roles the environment fills, the usual one first.

    Those that are written for other services come last.
    """
    fits = [(playbook, definition) for playbook, definition, missing in _published(incident, kind) if not missing]
    if kind == "forward":  # the plain way comes first; a hotfix is chosen on purpose
        fits.sort(key=lambda pair: len(pair[1].steps))
    else:
        fits.sort(key=lambda pair: usual_first(pair[1]))
    return sorted(fits, key=lambda pair: not pair[1].fits.is_for(incident.service.slug))


def unfit(incident: Incident, kind: str) -> list[tuple[str, str]]:
    """Return (playbook, roles) for each playbook that is not offered because roles are not connected."""
    rows = _published(incident, kind)
    return [(one.name, listed([ROLES[role] for role in missing], "and")) for one, _, missing in rows if missing]


def picker(person: Any, of: str) -> Listed:
    """Return what fits an incident, for a browser that searches; `of` is its id and the kind. Raises Missing."""
    key, _, kind = of.partition("/")
    try:
        incidents = Incident.objects.visible_to(person).filter(pk=UUID(key))
    except ValueError:
        raise Missing("There is no such thing here.") from None
    if (incident := incidents.select_related("environment").first()) is None:
        raise Missing("There is no such thing here.")
    return _among(fitting(incident, kind))


def _among(playbooks: Fitting) -> Listed:
    choices = []
    for playbook, definition in playbooks:
        steps = len(definition.steps)
        text = f"{playbook.name} ({steps} {'step' if steps == 1 else 'steps'})"
        choices.append(Choice(playbook.slug, text, thing=playbook, also=(playbook.name,)))
    return Listed("playbook", choices)


def _published(incident: Incident, kind: str) -> list[tuple[Playbook, Definition, list[str]]]:
    """Return the published playbooks of this kind, each with the connection roles that the environment lacks for it."""
    environment = incident.environment
    rows = read(offered(incident.organisation_id).filter(kind=kind))
    return [
        (playbook, definition, sorted(definition.roles_used - environment.connected_roles))
        for playbook, definition in rows
        if runs_in(definition, environment.kind)
    ]
