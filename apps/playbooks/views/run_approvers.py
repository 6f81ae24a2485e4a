"""Predicts who approves a playbook's run in production, under its own policy and the organisation's rules."""

from __future__ import annotations

from collections.abc import Sequence

from django.db.models import F

from apps.accounts.models import Person
from apps.approvals.rules import (
    PRODUCTION,
    START_KIND,
    PolicyDecision,
    Situation,
    evaluate_situations,
    get_environment_scopes,
)
from apps.deployments.models import Environment
from apps.playbooks.definition.approval_rule import build_playbook_rule, get_playbook_impacts
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision


def predict_policies(person: Person, runs: Sequence[tuple[Revision, str]]) -> list[PolicyDecision]:
    """Return who must approve each revision at its severity, in the production environment that a dry run suggests."""
    production = Environment.objects.filter(organisation=person.organisation_id, kind=PRODUCTION, archived_at=None)
    production = production.select_related("service")
    production = production.order_by(F("live__deployed_at").desc(nulls_last=True), "service__name", "name")
    # Only the required roles are shown, so a person who sees no production environment may get another's.
    environments = list(production.visible_to(person)) or list(production)
    cases = []
    for revision, severity in runs:
        definition = get_definition(revision)
        fitting = [
            candidate
            for candidate in environments
            if definition.applies_to.includes_service(candidate.service.known_slugs)
        ]
        environment = next(iter(fitting or environments), None)
        situation = Situation(
            kind=START_KIND,
            severity=severity,
            procedure=definition.slug,
            scopes=get_environment_scopes(environment) if environment else (),
            impacts=get_playbook_impacts(definition, get_installed_catalogue()),
            changes_production=environment is not None,
        )
        cases.append((situation, build_playbook_rule(definition, revision.number, severity)))
    return evaluate_situations(person.organisation_id, cases)
