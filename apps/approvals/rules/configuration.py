"""Loads the live and approved configuration that rule evaluation needs, and compares a request with it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from uuid import UUID

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.permissions import RolePermissions, load_roles
from apps.approvals.baseline.entries import Entry, build_rule, load_entries
from apps.approvals.models import Rule
from apps.approvals.rules.matching import ANY_ROLE, ChangeTarget, EnvironmentScope, Situation
from apps.approvals.rules.removed_approvers import load_small_team
from apps.approvals.rules.self_approvers import SelfApprovers
from apps.approvals.rules.vocabulary import START_KIND

MAX_SEPARATE_SCOPES = 20  # beyond this, reading every environment's kind at once is faster


@dataclass(frozen=True)
class Configuration:
    """An organisation's rules and roles, and the baseline entries of the environments and playbooks in question."""

    organisation_id: UUID
    entries: Sequence[Entry]
    roles: Sequence[RolePermissions]

    @classmethod
    def load(cls, organisation_id: UUID, situations: Iterable[Situation]) -> Configuration:
        """Load what evaluating the situations needs. Two queries."""
        selectors = [Selector(EntryKind.RULE), Selector(EntryKind.BREAK_GLASS, part="")]
        for situation in situations:
            if situation.kind == START_KIND and situation.procedure:
                selectors.append(Selector(EntryKind.PLAYBOOK, part=situation.procedure))
            if len(situation.scopes) > MAX_SEPARATE_SCOPES:
                selectors.append(Selector(EntryKind.ENVIRONMENT))
            else:
                selectors += [Selector(EntryKind.ENVIRONMENT, UUID(scope.environment)) for scope in situation.scopes]
            if situation.scopes:  # targets belong to the first scope
                selectors.append(Selector(EntryKind.CONNECTION, UUID(situation.scopes[0].environment)))
        return cls(organisation_id, load_entries(organisation_id, selectors), load_roles(organisation_id))

    @cached_property
    def live_rules(self) -> list[Rule]:
        rules = [build_rule(entry.subject_id, entry.live) for entry in self._filter(EntryKind.RULE) if entry.live]
        return sorted(rules, key=lambda rule: rule.name)

    @cached_property
    def approved_rules(self) -> list[Rule]:
        entries = [entry for entry in self._filter(EntryKind.RULE) if entry.approved]
        rules = [build_rule(entry.subject_id, entry.approved) for entry in entries]
        return sorted(rules, key=lambda rule: rule.name)

    @cached_property
    def has_rule_changes(self) -> bool:
        return any(entry.is_changed for entry in self._filter(EntryKind.RULE))

    @cached_property
    def self_approvers(self) -> SelfApprovers:
        return SelfApprovers(self.organisation_id)

    @cached_property
    def small_team(self) -> dict[UUID, set[str]]:
        return load_small_team(self.organisation_id)

    def is_self_approval(self, situation: Situation) -> bool:
        """Return whether the requester needs no approval. No query unless break-glass is enabled.

        Without a requester, assume the only user who can propose in the situation.
        """
        person_id = self.self_approvers.find_id(situation) if self._filter(EntryKind.BREAK_GLASS) else None
        return person_id is not None and situation.requester_id in ("", str(person_id))

    def get_environment(self, scope: EnvironmentScope) -> Entry | None:
        return next(iter(self._filter(EntryKind.ENVIRONMENT, scope.environment)), None)

    def is_target_approved(self, scope: EnvironmentScope, target: ChangeTarget) -> bool:
        """Return whether the baseline has the environment's kind, and this connection with its present destination."""
        environment = self.get_environment(scope)
        connections = [
            entry
            for entry in self._filter(EntryKind.CONNECTION, scope.environment)
            if entry.live and target.role in (entry.part, ANY_ROLE)
        ]
        if target.connection_id and [entry.live["id"] for entry in connections] != [target.connection_id]:
            return False
        is_kind_approved = environment is not None and not environment.is_changed
        return all(is_kind_approved and not entry.is_changed for entry in connections)

    def is_revision_approved(self, situation: Situation) -> bool:
        """Return whether the baseline has the playbook revision that would start, by default the published one."""
        if situation.kind != START_KIND or not situation.procedure:
            return True
        entry = next((entry for entry in self._filter(EntryKind.PLAYBOOK) if entry.part == situation.procedure), None)
        if entry is None:  # it has never been published
            return not situation.revision_hash
        return bool(entry.approved == (situation.revision_hash or entry.live))

    def _filter(self, kind: EntryKind, subject_id: str = "") -> list[Entry]:
        return self._entries_by_subject.get((kind, subject_id), [])

    @cached_property
    def _entries_by_subject(self) -> dict[tuple[EntryKind, str], list[Entry]]:
        """The subject "" has all entries of its kind."""
        entries = defaultdict(list)
        for entry in self.entries:
            entries[entry.kind, ""].append(entry)
            entries[entry.kind, str(entry.subject_id)].append(entry)
        return entries


def list_rule_versions(organisation_id: UUID) -> list[Rule]:
    """Return the active rules, and the baseline's version of each that was edited or retired since. One query."""
    entries = load_entries(organisation_id, [Selector(EntryKind.RULE)])
    versions = [(entry, entry.live) for entry in entries] + [
        (entry, entry.approved) for entry in entries if entry.is_changed
    ]
    return [build_rule(entry.subject_id, content) for entry, content in versions if content]
