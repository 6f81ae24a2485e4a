"""Names the playbooks that repeat an approver role, and the rules whose approvers a further impact adds to."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import product

from apps.approvals.rules import (
    DESTRUCTIVE,
    RESTORE,
    SEVERITIES,
    START_KIND,
    Configuration,
    Situation,
    SubjectPolicy,
    decide_policy,
    describe_repeated_roles,
    describe_requirement,
    get_environment_scopes,
    merge_requirements,
    merge_roles,
    satisfies,
)
from apps.deployments.models import Environment
from apps.playbooks.definition import build_playbook_rule, can_run_in, get_installed_catalogue, get_playbook_impacts
from apps.playbooks.library import PublishedPlaybook, list_published
from apps.readiness.results import Note, NoteCode


def list_added_approver_notes(environment: Environment) -> list[Note]:
    playbooks = [
        playbook
        for playbook in list_published(environment.organisation_id)
        if playbook.definition.applies_to.includes_service(environment.service.known_slugs)
        and can_run_in(playbook.definition, environment.kind)
    ]
    start = Situation(START_KIND, scopes=get_environment_scopes(environment))
    configuration = Configuration.load(environment.organisation_id, [start])
    role_names = {role.slug: role.name for role in configuration.roles}
    notes = [note for playbook in playbooks for note in _iter_repeat_notes(playbook, role_names)]
    for situation, policy in _iter_cases(start, configuration, playbooks):
        notes += _iter_displacement_notes(configuration, situation, policy, role_names)
    return list(dict.fromkeys(notes))


def _iter_repeat_notes(playbook: PublishedPlaybook, role_names: Mapping[str, str]) -> Iterator[Note]:
    definition = playbook.definition
    rules = [
        definition.approvals,
        *definition.approvals_by_severity.values(),
        *(step.approvals for step in definition.steps),
    ]
    if repeated := describe_repeated_roles(merge_roles(*(rule.all_of for rule in rules if rule)), role_names):
        yield Note(NoteCode.ADDED_APPROVERS, f"The playbook “{playbook.name}” repeats a role, so {repeated}")
    if repeated := describe_repeated_roles(definition.reviewers, role_names):
        yield Note(NoteCode.ADDED_APPROVERS, f"To publish the playbook “{playbook.name}”, {repeated}")


def _iter_cases(
    start: Situation, configuration: Configuration, playbooks: Sequence[PublishedPlaybook]
) -> Iterator[tuple[Situation, SubjectPolicy | None]]:
    """Yield requests with one impact that a rule mentions, and with all of them, at each severity."""
    rules = configuration.live_rules
    mentioned = frozenset(impact for rule in rules for impact in rule.impacts)
    named_slugs = {slug for rule in rules for slug in rule.procedures}
    subjects: list[tuple[Situation, PublishedPlaybook | None, frozenset[str]]] = [
        (replace(start, kind=kind), None, mentioned)
        for kind in sorted({START_KIND, *(kind for rule in rules for kind in rule.kinds)})
    ]
    for playbook in playbooks:
        if playbook.slug in named_slugs or not build_playbook_rule(playbook.definition, playbook.number, "").fallback:
            impossible = {RESTORE, DESTRUCTIVE} - get_playbook_impacts(playbook.definition, get_installed_catalogue())
            subjects.append((replace(start, procedure=playbook.slug), playbook, mentioned - impossible))
    for (situation, subject, impacts), severity in product(subjects, SEVERITIES):
        policy = build_playbook_rule(subject.definition, subject.number, severity) if subject else None
        for impact_set in dict.fromkeys([*(frozenset({impact}) for impact in sorted(impacts)), impacts]):
            yield replace(situation, severity=severity, impacts=impact_set), policy


def _iter_displacement_notes(
    configuration: Configuration, situation: Situation, policy: SubjectPolicy | None, role_names: Mapping[str, str]
) -> Iterator[Note]:
    for outcome in decide_policy(configuration, situation, policy).outcomes[:1]:
        selection = outcome.selection
        for rule, _ in selection.displaced:
            condition = f"If “{selection.winner.name}” and “{rule.name}” both match"
            requirement = rule.required_approvers
            if satisfies(selection.primary_requirement, requirement):
                approvers = describe_requirement(
                    merge_requirements(selection.winner.required_approvers, requirement), role_names
                )
                yield Note(NoteCode.ADDED_APPROVERS, f"{condition}, both apply: {approvers}.")
            else:
                message = f"{condition}, “{rule.name}” does not apply in full. The team has too few users."
                yield Note(NoteCode.REDUCED_APPROVERS, message)
