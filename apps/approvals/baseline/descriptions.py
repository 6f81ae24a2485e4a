"""Describes baseline entries in plain words, for the people who review them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any
from uuid import UUID

from django.apps import apps
from django.db.models import QuerySet

from apps.accounts.baseline_entries import EntryKind
from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import PERMISSION_LABELS
from apps.approvals.baseline.entries import Entry, build_rule
from apps.approvals.rules.descriptions import describe_rule
from apps.approvals.rules.scopes import list_environments
from apps.approvals.rules.slots import join_names
from apps.providers.models import Connection, Runner


def describe_changes(organisation_id: UUID, changes: Sequence[Entry]) -> list[str]:
    """Return one or two sentences for each change, in the same order."""
    describer = Describer(organisation_id)
    return [describer.describe(change) for change in changes]


class Describer:
    """Describes entries with the current names of what they refer to. Each kind of name costs one query."""

    def __init__(self, organisation_id: UUID) -> None:
        self.organisation_id = organisation_id

    def describe(self, entry: Entry) -> str:
        match entry.kind:
            case EntryKind.RULE:
                return self._describe_rule(entry)
            case EntryKind.ROLE:
                return self._describe_permissions(entry)
            case EntryKind.MEMBER | EntryKind.SUBSTITUTE | EntryKind.SSO_GROUP:
                return self._describe_holder(entry)
            case EntryKind.BREAK_GLASS:
                return f"Break-glass is {'enabled' if entry.live else 'disabled'}."
            case EntryKind.ENVIRONMENT:
                return self._describe_environment(entry)
            case EntryKind.CONNECTION:
                return self._describe_connection(entry)
            case EntryKind.PLAYBOOK:
                return self._describe_playbook(entry)

    def _describe_rule(self, entry: Entry) -> str:
        names_by_role = {role.slug: role.name for role in self._roles.values()}
        before, after = (
            content and describe_rule(build_rule(entry.subject_id, content), names_by_role)
            for content in (entry.approved, entry.live)
        )
        name = f"“{(entry.live or entry.approved)['name']}”"
        if not entry.is_changed:
            return f"The rule {name} has not been reviewed by a second user. {after}"
        if before and after:
            former_name = entry.approved["name"]
            renaming = f", formerly “{former_name}”," if former_name != entry.live["name"] else ""
            return f"The rule {name}{renaming} was edited. Before: {before} After: {after}"
        return f"The rule {name} was {'added' if after else 'retired'}. {after or before}"

    def _describe_permissions(self, entry: Entry) -> str:
        labels = [label for code, label in PERMISSION_LABELS.items() if code in (entry.live or ())]
        scope = f" in {self._scope_names[entry.part]}" if entry.part else ""
        return f"Permissions of the {self._roles[entry.subject_id]} role{scope}: {'; '.join(labels) or 'none'}."

    def _describe_holder(self, entry: Entry) -> str:
        role = self._roles[entry.subject_id]
        if entry.kind == EntryKind.SSO_GROUP:
            return f"Members of the SSO group {entry.part} {'get' if entry.live else 'no longer get'} the {role} role."
        person = self._people[entry.part]
        if entry.kind == EntryKind.SUBSTITUTE:
            return f"{person} is {'' if entry.live else 'no longer '}a backup approver for {role}."
        return f"{person} {'has' if entry.live else 'no longer has'} the {role} role."

    def _describe_environment(self, entry: Entry) -> str:
        name = self._scope_names[str(entry.subject_id)]
        if entry.live is None:
            return f"{name} was archived."
        if entry.approved is None:
            return f"{name} was added as a {entry.live} environment."
        return f"{name} was changed from a {entry.approved} to a {entry.live} environment."

    def _describe_connection(self, entry: Entry) -> str:
        name = self._scope_names[str(entry.subject_id)]
        if entry.live is None:
            return f"{name} no longer has a {entry.part} connection."
        sentence = f"The {entry.part} connection of {name} is {self._describe_destination(entry.live)}."
        if entry.approved is None:
            return sentence
        if {**entry.approved, "enrolled_at": None} == {**entry.live, "enrolled_at": None}:
            return f"{sentence} The runner has enrolled since the last review, and may be on another machine."
        return f"{sentence} Before, it was {self._describe_destination(entry.approved)}."

    def _describe_destination(self, content: Mapping[str, Any]) -> str:
        settings = [
            f"{name}: {value}" for name, value in sorted(content["settings"].items()) if value not in ("", None)
        ]
        runner = content["runner"] and f"through the runner “{self._runner_names[content['runner']]}”"
        details = ", ".join(filter(None, [content["provider"], content["base_url"], *settings, runner]))
        return f"“{self._connection_names[content['id']]}” ({details})"

    def _describe_playbook(self, entry: Entry) -> str:
        revisions = self._filter(apps.get_model("playbooks.Revision").objects.filter(state="published"))
        revisions = revisions.filter(playbook=entry.subject_id).order_by("number")
        rows = list(revisions.values_list("content_hash", "number", "playbook__name", "comment"))
        numbers = {content_hash: number for content_hash, number, _, _ in rows}
        name, number = rows[0][2], numbers[entry.live]
        if entry.approved is None:
            return f"The playbook “{name}” was published, and is at revision {number}."
        reviewed_number = numbers[entry.approved]
        comments = [f"“{comment}”" for _, other, _, comment in rows if reviewed_number < other <= number]
        summary = f": {join_names(comments, 'and')}" if comments else ""
        return f"The playbook “{name}” changed from revision {reviewed_number} to {number}{summary}."

    @cached_property
    def _roles(self) -> dict[UUID, Role]:
        return self._filter(Role.objects.all()).in_bulk()

    @cached_property
    def _people(self) -> dict[str, str]:
        rows = self._filter(Person.objects.all()).values_list("pk", "name", "email")
        return {str(pk): f"{name} ({email})" for pk, name, email in rows}

    @cached_property
    def _scope_names(self) -> Mapping[str, str]:
        names = defaultdict(lambda: "a removed environment", self._load_names(apps.get_model("deployments.Service")))
        names.update({str(environment.pk): str(environment) for environment in list_environments(self.organisation_id)})
        return names

    @cached_property
    def _connection_names(self) -> dict[str, str]:
        return self._load_names(Connection)

    @cached_property
    def _runner_names(self) -> dict[str, str]:
        return self._load_names(Runner)

    def _load_names(self, model: Any) -> dict[str, str]:
        return {str(pk): name for pk, name in self._filter(model.objects.all()).values_list("pk", "name")}

    def _filter(self, queryset: QuerySet[Any]) -> QuerySet[Any]:
        return queryset.filter(organisation_id=self.organisation_id)
