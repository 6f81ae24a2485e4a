"""Resolves a playbook again without the edits that only one user has seen, and compares the steps. Calls no provider.

A run keeps the gates of every such version, and no waiver or pre-approval covers it if its changes differ from one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple

from apps.approvals.rules import (
    EXTERNALLY_VISIBLE,
    NAME_LABELS,
    UNREVIEWED_CAUSE,
    Assessment,
    Situation,
    is_team_of_one,
    load_reviewed_values,
)
from apps.deployments.models import Environment
from apps.playbooks.definition import (
    CheckStep,
    Definition,
    GateStep,
    Step,
    adds_changes,
    get_references,
    label_placeholders,
    list_missing_gates,
    resolve_step,
    skips_safeguards,
)
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.applicable_steps import ROLE_BY_CONNECTION_FACT, filter_steps
from apps.rollbacks.planning.cache import PlanningCache

SEVERITY_FACT, VISIBILITY_FACT = "incident.severity", "incident.externally_visible"
RETAINED_GATE_CODE = "retained_gate"


@dataclass(frozen=True)
class PlanVersion:
    """A playbook with its condition facts and placeholder values. `cause` completes "because of"."""

    definition: Definition
    facts: Mapping[str, object]
    values: Mapping[str, object]
    cause: str = ""

    @cached_property
    def steps(self) -> list[Step]:
        return [resolve_step(step, self.values) for step in filter_steps(self.definition, self.facts).steps]


class RetainedGate(NamedTuple):
    """A gate that only another version of the plan has."""

    name: str
    cause: str

    def as_finding(self) -> Finding:
        text = f"“{label_placeholders(self.name)}” needs approval because of {self.cause}."
        return Finding(level="warning", text=text, code=RETAINED_GATE_CODE)


@dataclass
class PlanComparison:
    """Compares plans in one environment with their other versions, loading only what their playbooks depend on."""

    cache: PlanningCache
    load_assessments: Callable[[], Sequence[Assessment]]

    def find_difference(self, live: PlanVersion, *, is_automatic: bool = False) -> str:
        """Return the cause of the first version that makes other changes than `live`, or "".

        Rule evaluation compares the revision, and a pre-approval is bound to the connections that its approvers saw.
        """
        for version in self._iter_versions(live, compares_connections=not is_automatic):
            # An incident's impact may add steps, such as a maintenance page, that this run does not need.
            adds_impact = version.facts[VISIBILITY_FACT] and not live.facts[VISIBILITY_FACT]
            is_impact_only = adds_impact and version.facts[SEVERITY_FACT] == live.facts[SEVERITY_FACT]
            skips_steps = not is_impact_only and skips_safeguards(live.steps, version.steps)
            if skips_steps or adds_changes(live.steps, version.steps):
                return "" if self.cache.is_team_of_one else version.cause
        return ""

    def retain_gates(self, live: PlanVersion, reviewed: Definition | None) -> tuple[Definition, list[RetainedGate]]:
        """Return the applicable steps with the gates of every version, and the gates that this added."""
        versions = list(self._iter_versions(live))
        if reviewed:
            earlier = replace(live, definition=reviewed, cause="the last reviewed revision of the playbook")
            versions += [earlier, *self._iter_versions(earlier)]
        steps = list(filter_steps(live.definition, live.facts).steps)
        retained = []
        for version in versions:
            resolved = [resolve_step(step, live.values) for step in steps]
            gates = _place_missing_gates(resolved, replace(version, values=live.values).steps)  # a rename moves no gate
            if gates and not self.cache.is_team_of_one:
                for index, gate in reversed(gates):
                    steps.insert(index, gate)
                retained += [RetainedGate(gate.name, version.cause) for _, gate in gates]
        return replace(live.definition, steps=tuple(steps)), retained

    def _iter_versions(self, base: PlanVersion, *, compares_connections: bool = True) -> Iterator[PlanVersion]:
        """Yield `base` under each other assessment, then all of these with the baseline's names and connections."""
        references = get_references(base.definition)
        assessments = self._assessments if references & {SEVERITY_FACT, VISIBILITY_FACT} else ()
        assessed = [_apply_assessment(base, assessment) for assessment in assessments]
        yield from assessed
        if references.isdisjoint([*NAME_LABELS, *ROLE_BY_CONNECTION_FACT]):
            return
        names, connected_roles = self.cache.reviewed_values
        connection_facts = {fact: role in connected_roles for fact, role in ROLE_BY_CONNECTION_FACT.items()}
        service_name = self.cache.environment.service.name
        affected = str(base.values.get("incident.affected", "")).replace(service_name, names["service.name"] or "")
        for version in (base, *assessed):
            facts = {**version.facts, **connection_facts} if compares_connections else version.facts
            values = {**version.values, **names, "incident.affected": affected}
            yield PlanVersion(version.definition, facts, values, UNREVIEWED_CAUSE)

    @cached_property
    def _assessments(self) -> Sequence[Assessment]:
        return self.load_assessments()


def get_names(environment: Environment) -> dict[str, str]:
    """Return the live values of the placeholders that the baseline covers."""
    return {
        "service.slug": environment.service.slug,
        "service.name": environment.service.name,
        "environment.name": environment.name,
        "environment.url": environment.public_url,
    }


def uses_unreviewed_names(definition: Definition, environment: Environment) -> bool:
    """Return whether one of the playbook's changes uses a name that differs from the baseline."""
    used_names = get_references(definition).intersection(NAME_LABELS)
    if not used_names:
        return False
    live, reviewed = get_names(environment), load_reviewed_values(environment).names
    return any(live[name] != reviewed[name] for name in used_names) and not is_team_of_one(environment.organisation_id)


def has_new_gate(definition: Definition, situation: Situation, planned: Situation) -> bool:
    """Return whether the incidents now meet a gate's conditions on them, which they did not during planning."""
    gates = [step for step in definition.steps if step.approvals]
    return any(_may_apply(gate, situation) and not _may_apply(gate, planned) for gate in gates)


def _may_apply(step: Step, situation: Situation) -> bool:
    return any(
        all(condition.evaluate(facts) for condition in step.only_if if condition.fact in facts)
        for facts in (_get_incident_facts(situation), *map(_get_incident_facts, situation.assessments))
    )


def _get_incident_facts(assessment: Assessment | Situation) -> dict[str, object]:
    return {SEVERITY_FACT: assessment.severity, VISIBILITY_FACT: EXTERNALLY_VISIBLE in assessment.impacts}


def _apply_assessment(version: PlanVersion, assessment: Assessment) -> PlanVersion:
    facts = {**version.facts, **_get_incident_facts(assessment)}
    if version.facts[VISIBILITY_FACT]:  # adding an impact needs no confirmation
        facts[VISIBILITY_FACT] = True
    values = {**version.values, SEVERITY_FACT: assessment.severity}
    return PlanVersion(version.definition, facts, values, assessment.label)


def _place_missing_gates(steps: Sequence[Step], reviewed: Sequence[Step]) -> list[tuple[int, GateStep]]:
    """Return each gate that `steps` lack, in order, with the index after the steps that came before it."""
    gates = []
    for reviewed_index, guarded_index in list_missing_gates(steps, reviewed):
        gate, earlier = reviewed[reviewed_index], reviewed[:reviewed_index]
        index = max((index + 1 for index in range(guarded_index) if steps[index] in earlier), default=0)
        if isinstance(gate, GateStep):
            gates.append((index, gate))
        elif not all(isinstance(step, CheckStep) for step in steps[index:]):
            gates.append((index, GateStep(name="Approve the remaining steps", approvals=gate.approvals)))
    return sorted(gates, key=lambda placed: placed[0])
