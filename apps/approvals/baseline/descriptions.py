"""Describes baseline entries in plain words, for the people who review them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any
from uuid import UUID

from django.apps import apps
from django.db.models import QuerySet
from django.urls import reverse

from apps.accounts.baseline_entries import EntryKind
from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import PERMISSION_LABELS
from apps.approvals.baseline.entries import Entry, build_rule
from apps.approvals.rules.descriptions import describe_rule
from apps.approvals.rules.reviewed_values import NAME_LABELS, list_changed_names
from apps.approvals.rules.scopes import ServiceModel, list_environments
from apps.providers import registry
from apps.providers.models import Connection, Runner
from apps.providers.role_labels import ROLE_LABELS
from rollback_portal.text import join_names

MAX_LISTED_ENVIRONMENTS = 5
BREAK_GLASS_PARTS = {"": "roll back", "fix": "deploy the fix", "data_loss": "run steps that lose data"}


@dataclass
class ChangeGroup:
    """The changes to one rule, role, environment, connection or playbook, or to break-glass."""

    subject_type: str
    subject_id: str
    name: str
    diff_urls: dict[int, str] = field(default_factory=dict)  # of a playbook, by revision number
    entries: list[Entry] = field(default_factory=list)
    sentences: list[str] = field(default_factory=list)

    @property
    def label(self) -> str:
        return self.subject_type.capitalize()

    @property
    def description(self) -> str:
        return " ".join(self.sentences)

    def __str__(self) -> str:
        return f"{self.name} ({self.subject_type}): {self.description}"


def group_changes(organisation_id: UUID, changes: Sequence[Entry]) -> list[ChangeGroup]:
    """Describe the changes, grouped by what they are about. An edit of a shared connection is one group."""
    describer = Describer(organisation_id)
    groups: dict[str, ChangeGroup] = {}
    for change in sorted(changes, key=lambda entry: list(EntryKind).index(entry.kind)):
        group = describer.build_group(change)
        group = groups.setdefault(group.subject_id, group)
        group.entries.append(change)
        if (sentence := describer.describe(change)) not in group.sentences:
            group.sentences.append(sentence)
    for group in groups.values():
        if group.subject_type == "connection":
            names = sorted({describer.scope_names[str(entry.subject_id)] for entry in group.entries})
            group.sentences.append(f"It is used by {join_names(names, 'and', limit=MAX_LISTED_ENVIRONMENTS)}.")
    return sorted(groups.values(), key=lambda group: (group.subject_type, group.name))


def _is_connection_edit(entry: Entry) -> bool:
    """Return whether the environment has kept its connection, which was itself edited."""
    has_both = entry.kind == EntryKind.CONNECTION and entry.approved and entry.live
    return bool(has_both and entry.approved["id"] == entry.live["id"])


def _describe_names(entry: Entry) -> str:
    if entry.live is None:
        return "Steps no longer use its names."
    names = list_changed_names(entry)
    if entry.approved is None:
        values = [f"{NAME_LABELS[name]} “{entry.live[name]}”" for name in names if entry.live[name]]
        return f"Steps can use the {join_names(values, 'and')}."
    return " ".join(
        f"The {NAME_LABELS[name]} changed from “{entry.approved[name]}” to “{entry.live[name]}”." for name in names
    )


class Describer:
    """Describes entries with the current names of what they refer to. Each kind of name costs one query."""

    def __init__(self, organisation_id: UUID) -> None:
        self.organisation_id = organisation_id

    def build_group(self, entry: Entry) -> ChangeGroup:
        """Return an empty group for what the entry is about."""
        subject_id = str(entry.subject_id)
        match entry.kind:
            case EntryKind.RULE:
                return ChangeGroup("rule", subject_id, (entry.live or entry.approved)["name"])
            case EntryKind.BREAK_GLASS:
                return ChangeGroup("setting", subject_id, "Break-glass")
            case EntryKind.CONNECTION if _is_connection_edit(entry):
                return ChangeGroup("connection", entry.live["id"], self._connection_names[entry.live["id"]])
            case EntryKind.ENVIRONMENT | EntryKind.CONNECTION | EntryKind.NAMES:
                return ChangeGroup("environment", subject_id, self.scope_names[subject_id])
            case EntryKind.PLAYBOOK:
                revisions = self._list_new_revisions(entry)
                urls = {row.number: reverse("playbooks:revision", args=[entry.part, row.number]) for row in revisions}
                return ChangeGroup("playbook", subject_id, revisions[-1].playbook__name, urls)
            case _:
                return ChangeGroup("role", subject_id, self._roles[entry.subject_id].name)

    def describe(self, entry: Entry) -> str:
        """Describe the change to someone who knows its group's name."""
        match entry.kind:
            case EntryKind.RULE:
                return self._describe_rule(entry)
            case EntryKind.ROLE:
                labels = [label for code, label in PERMISSION_LABELS.items() if code in (entry.live or ())]
                scope = f" in {self.scope_names[entry.part]}" if entry.part else ""
                return f"Permissions{scope}: {'; '.join(labels) or 'none'}."
            case EntryKind.SSO_GROUP:
                return f"Members of the SSO group {entry.part} {'get' if entry.live else 'no longer get'} this role."
            case EntryKind.SUBSTITUTE:
                return f"{self._people[entry.part]} is {'' if entry.live else 'no longer '}a backup approver."
            case EntryKind.MEMBER:
                return f"{self._people[entry.part]} {'has' if entry.live else 'no longer has'} this role."
            case EntryKind.BREAK_GLASS:
                return f"One responder can {'' if entry.live else 'no longer '}{BREAK_GLASS_PARTS[entry.part]} alone."
            case EntryKind.ENVIRONMENT if entry.approved and entry.live:
                return f"Changed from a {entry.approved} to a {entry.live} environment."
            case EntryKind.ENVIRONMENT:
                return f"Added as a {entry.live} environment." if entry.live else "Archived."
            case EntryKind.CONNECTION:
                return self._describe_connection(entry)
            case EntryKind.NAMES:
                return _describe_names(entry)
            case EntryKind.PLAYBOOK:
                revisions = self._list_new_revisions(entry)
                return " ".join(f"Revision {row.number} was published: “{row.comment}”." for row in revisions)

    def _describe_rule(self, entry: Entry) -> str:
        before, after = (
            content and self._describe_rule_content(entry.subject_id, content)
            for content in (entry.approved, entry.live)
        )
        if not entry.is_changed:
            return f"One user added this waiver alone. {after}"
        if before and after:
            former_name = entry.approved["name"]
            renaming = f", as “{former_name}”" if former_name != entry.live["name"] else ""
            return f"Edited. Before{renaming}: {before} After: {after}"
        return f"{'Added' if after else 'Retired'}. {after or before}"

    def _describe_rule_content(self, rule_id: UUID, content: Mapping[str, Any]) -> str:
        rule = build_rule(rule_id, content)
        if rule.environment_id:
            rule.environment = self._scopes[str(rule.environment_id)]
        if rule.service_id:
            rule.service = self._scopes[str(rule.service_id)]
        return describe_rule(rule, {role.slug: role.name for role in self._roles.values()})

    def _describe_connection(self, entry: Entry) -> str:
        if _is_connection_edit(entry):
            before, after = self._get_destination(entry.approved), self._get_destination(entry.live)
            sentences = [
                f"{label} changed from {before.get(label, 'none')} to {after.get(label, 'none')}."
                for label in {**before, **after}
                if before.get(label) != after.get(label)
            ]
            is_same_runner = entry.approved["runner"] == entry.live["runner"]
            if is_same_runner and entry.approved["enrolled_at"] != entry.live["enrolled_at"]:
                sentences.append("Its runner has enrolled since the last review, and may be on another machine.")
            return " ".join(sentences) or "Its settings were saved again."
        role = ROLE_LABELS.get(entry.part, entry.part.capitalize())
        if entry.live is None:
            return f"{role} no longer has a connection."
        replaced = f" instead of {self._describe_destination(entry.approved)}" if entry.approved else ""
        return f"{role} uses {self._describe_destination(entry.live)}{replaced}."

    def _describe_destination(self, content: Mapping[str, Any]) -> str:
        details = ", ".join(f"{label}: {value}" for label, value in self._get_destination(content).items())
        return f"“{self._connection_names[content['id']]}” ({details})"

    def _get_destination(self, content: Mapping[str, Any]) -> dict[str, object]:
        """Return the connection's provider, URL, settings and runner by label, without the empty ones."""
        try:
            provider = registry.get_provider(content["provider"])
            provider_name, labels = provider.name, {setting.name: setting.label for setting in provider.settings}
        except registry.UnknownProviderError:  # its plugin was removed
            provider_name, labels = content["provider"], {}
        runner = content["runner"] and f"“{self._runner_names[content['runner']]}”"
        values = {"Provider": provider_name, "URL": content["base_url"], "Runner": runner}
        for name, value in sorted(content["settings"].items()):
            label = labels.get(name, name)
            values[f"{label} ({name})" if label in values else label] = value
        return {label: value for label, value in values.items() if value not in ("", None)}

    def _list_new_revisions(self, entry: Entry) -> list[Any]:
        """Return the revisions after the baseline's, up to the entry's. Of a new playbook, return only the entry's."""
        revisions = self._revisions[entry.subject_id]
        positions = {revision.content_hash: position for position, revision in enumerate(revisions)}
        last = positions.get(entry.live, len(revisions) - 1)
        first = min(positions.get(entry.approved, last) + 1, last)
        return revisions[first : last + 1]

    @cached_property
    def _revisions(self) -> Mapping[UUID, list[Any]]:
        published = self._filter(apps.get_model("playbooks.Revision").objects.filter(state="published"))
        fields = ("playbook_id", "playbook__name", "content_hash", "number", "comment")
        revisions = defaultdict(list)
        for revision in published.order_by("number").values_list(*fields, named=True):
            revisions[revision.playbook_id].append(revision)
        return revisions

    @cached_property
    def _roles(self) -> dict[UUID, Role]:
        return self._filter(Role.objects.all()).in_bulk()

    @cached_property
    def _people(self) -> dict[str, str]:
        rows = self._filter(Person.objects.all()).values_list("pk", "name", "email")
        return {str(pk): f"{name} ({email})" for pk, name, email in rows}

    @cached_property
    def _scopes(self) -> dict[str, Any]:
        scopes = [*self._filter(ServiceModel.objects.all()), *list_environments(self.organisation_id)]
        return {str(scope.pk): scope for scope in scopes}

    @cached_property
    def scope_names(self) -> Mapping[str, str]:
        return defaultdict(lambda: "A removed environment", {pk: str(scope) for pk, scope in self._scopes.items()})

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
