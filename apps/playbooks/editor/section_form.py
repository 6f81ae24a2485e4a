"""The form for one editor section, built from field specs, with groups and variable-length row lists.

Form fields are flat and named by path (`contacts-0-name`); `layout` is the tree that the page renders.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from django import forms
from django.http import QueryDict
from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals.rules import describe_repeated_roles
from apps.core.parsing.name_lists import LIST_MARKER_RE
from apps.people.roles import RoleCheckboxes
from apps.playbooks.definition.playbook import SEVERITIES
from apps.playbooks.editor import sections
from apps.playbooks.editor.draft_form import DraftForm
from apps.playbooks.editor.edit_text import read_document, set_fields
from apps.playbooks.editor.field_specs import FieldSpec, has_value, row_to_input
from apps.playbooks.editor.form_fields import ScopeField, build_field, with_current_values
from apps.playbooks.editor.reference_names import ReferenceNames
from apps.playbooks.editor.removals import Removal
from apps.playbooks.editor.sections import EditorSection
from apps.playbooks.linter.approvals import iter_checklist_items
from apps.playbooks.models import Playbook
from apps.playbooks.yaml_text.nodes import get_parent_path, join_path
from apps.playbooks.yaml_text.problems import InvalidPlaybookError, Problem

DEFAULT_APPROVERS_HELP = (
    "Any other approver can approve if you keep the default approvers, or any of Incident Commander and Technical "
    "Lead. If you change a setting here other than “Escalate after”, only those two roles can."
)
APPROVAL_MODES = {"all": "One user from each role", "any": "Users from any of these roles"}
ALWAYS_SET_KINDS = frozenset({"choice", "yes_no", "choices"})  # these have a value even when untouched
CHECKLIST_ITEMS = "items"  # edited as a plain list that always ends with a blank line


@dataclass
class LayoutNode:
    """A node in the form layout: a leaf with a bound field in `control`, or a container of `children` or `rows`."""

    spec: FieldSpec
    name: str
    control: forms.BoundField | None = None
    children: list[LayoutNode] = field(default_factory=list)
    rows: list[LayoutNode] = field(default_factory=list)

    @property
    def list_marker_pattern(self) -> str:
        """What the browser removes from each line that is pasted into a checklist."""
        return LIST_MARKER_RE.pattern

    @property
    def parts(self) -> dict[str, LayoutNode]:
        return {child.spec.name: child for child in self.children}

    @property
    def is_filled(self) -> bool:
        """Return True if any field under this node has a value, so that the page shows it expanded."""
        if self.spec.name == CHECKLIST_ITEMS and self.children:  # an item without a text is a blank line
            return self.parts["text"].is_filled
        if self.control is not None:
            return self.spec.kind not in ALWAYS_SET_KINDS and has_value(self.control.value())
        return any(child.is_filled for child in (*self.children, *self.rows))

    @property
    def options_summary(self) -> str:
        """A checklist item's filled fields other than its text, such as "Role: Technical Lead"."""
        controls = [child.control for child in self.children if child.is_filled and child.spec.name != "text"]
        return " · ".join(
            f"{control.label}: {dict(getattr(control.field, 'choices', ())).get(control.value(), control.value())}"
            for control in controls
            if control and not control.is_hidden
        )

    @property
    def has_errors(self) -> bool:
        if self.control is not None:
            return bool(self.control.errors)
        return any(child.has_errors for child in (*self.children, *self.rows))

    @property
    def summary(self) -> str:
        """A row's title or else its first text, which labels the row while it is collapsed."""
        for child in sorted(self.children, key=lambda child: child.spec.name != "title"):
            if child.control is None:
                continue
            is_text = isinstance(child.control.field.widget, forms.TextInput | forms.Textarea)
            if is_text and child.control.value():
                return str(child.control.value())
        return ""


class DynamicForm(DraftForm):
    """A form built from field specs. The posted `add_row` names a list to extend; `remove_row`, `move_up` and
    `move_down` name a row.
    """

    def __init__(self, playbook: Playbook, data: QueryDict | None) -> None:
        super().__init__(playbook, data)
        self.add_row = self.data.get("add_row", "")
        self.remove_row = self.data.get("remove_row", "")
        self.moved_row = self.data.get("move_up") or self.data.get("move_down", "")
        self.is_row_change = bool(self.add_row or self.remove_row or self.moved_row)
        self.available = sections.get_available_choices(playbook, self.definition)
        self.rule_prefixes: list[str] = []  # prefixes of the approval rules
        self.rows_by_name: dict[str, LayoutNode] = {}

    def add_fields(self, specs: Iterable[FieldSpec], values: Mapping[str, object]) -> list[LayoutNode]:
        """Add fields for `specs` and return their layout. An unbound form takes its initial data from `values`."""
        return [self._build_node(spec, values.get(spec.name), spec.name) for spec in specs]

    def list_approval_modes(self, spec: FieldSpec) -> dict[str, str]:
        """Return the labels of a rule's modes. The empty mode leaves the rule unset."""
        if spec.name in SEVERITIES:
            default = "Same as the default rule"
        elif self.playbook.organisation.has_legacy_approval_defaults:
            default = "One incident commander or technical lead"
        else:
            default = "Default approvers"
        return {"": default, **APPROVAL_MODES, "nobody": "No approval required"}

    def clean(self) -> dict[str, Any]:
        """Keep the order and repeats of selected values, and validate the approval rules."""
        cleaned_data = super().clean() or self.cleaned_data
        for name, control in self.fields.items():
            # Checkboxes are posted in page order. Keep the author's, because it is part of the content hash.
            if isinstance(control, forms.MultipleChoiceField) and (checked := cleaned_data.get(name)):
                still_checked = [value for value in control.initial or () if value in checked]
                cleaned_data[name] = still_checked + [value for value in checked if value not in still_checked]
        for prefix in self.rule_prefixes:
            self._validate_rule(prefix)
        return cleaned_data

    def _validate_rule(self, prefix: str) -> None:
        """Reject roles or a number of approvals that the rule's mode would ignore, leaving it weaker than entered."""
        mode, voters, needed = (self.cleaned_data.get(f"{prefix}-{name}") for name in ("who", "voters", "needed"))
        if mode in APPROVAL_MODES and voters == []:
            self.add_error(f"{prefix}-voters", "Select at least one role, or change the required approvers.")
        elif mode == "all" and voters and (needed or 1) > len(voters):
            self.add_error(f"{prefix}-needed", f"To require {needed} approvals, choose “{APPROVAL_MODES['any']}”.")
        elif mode not in APPROVAL_MODES and (voters or (needed or 1) > 1) and f"{prefix}-who" not in self.changed_data:
            # After a change of mode, these values are only left over from the previous one.
            self.add_error(f"{prefix}-who", "Choose how the roles approve, or clear them and the number of approvals.")

    def read_fields(self, layout: Iterable[LayoutNode], path: str = "") -> dict[str, object]:
        """Return the cleaned data of `layout` as the playbook fields of the mapping at `path`."""
        return {node.spec.name: self._get_node_value(node, join_path(path, node.spec.name)) for node in layout}

    def _compare_with_row(self, with_row: DynamicForm, *, section: str = "", position: int = 0) -> Removal | None:
        """Return the saved removal. `with_row` is a form with the same input, except that it still has the row."""
        row = with_row.rows_by_name.get(self.remove_row)
        if row is None or not row.is_filled:
            return None
        if with_row.has_valid_input():
            before = with_row._apply_if_changed()
        else:  # the row was invalid, so its list is restored as it was last saved
            name = self.remove_row.partition("-")[0] if section else "steps"
            before = set_fields(self.own_content, {name: read_document(self.base_content).get(name)})
        if before == self.own_content:
            return None
        return Removal(row.summary or f"{row.spec.title} entry", before, self.own_content, section, position)

    def _copy_input_with_row(self, data: QueryDict) -> QueryDict:
        copy = data.copy()
        copy["remove_row"], copy["base"] = "", self.base_content
        return copy

    def _get_posted(self, name: str) -> list[str]:
        return self.data.getlist(name) if isinstance(self.data, QueryDict) else []

    def _build_node(self, spec: FieldSpec, value: Any, name: str) -> LayoutNode:
        """Return the layout node for a spec, and add the form fields of its leaves to the form."""
        if spec.kind == "rule":
            return LayoutNode(spec, name, children=self._build_rule_nodes(spec, value or {}, name))
        if spec.kind == "group":
            return LayoutNode(spec, name, children=self._build_members(spec.fields, spec.expand(value), name))
        if spec.kind in ("rows", "named"):
            return LayoutNode(spec, name, rows=self._build_row_nodes(spec, value, name))
        self.fields[name] = build_field(spec, value, self.available, self._get_posted(name))
        return LayoutNode(spec, name, control=self[name])

    def _build_rule_nodes(self, spec: FieldSpec, rule: dict[str, Any], name: str) -> list[LayoutNode]:
        """Add the form fields of an approval rule, and return their layout nodes.

        The YAML lists roles under either `all_of` or `any_of`. The form has a mode ("who") and one list ("voters").
        """
        voters = rule.get("any_of") or rule.get("all_of") or []
        self.rule_prefixes.append(name)
        self.fields[f"{name}-who"] = forms.ChoiceField(
            label="Required approvers",
            required=False,
            choices=list(self.list_approval_modes(spec).items()),
            initial=_get_approval_mode(rule),
        )
        self.fields[f"{name}-voters"] = forms.MultipleChoiceField(
            label="Roles",
            required=False,
            initial=voters,
            help_text=describe_repeated_roles(rule.get("all_of") or (), dict(self.available.roles)),
            widget=RoleCheckboxes(self.available.unused_roles),
            choices=with_current_values(self.available.roles, self._get_posted(f"{name}-voters") or voters),
        )
        mode_nodes = []
        for suffix in ("who", "voters"):
            field_name = f"{name}-{suffix}"
            leaf_spec = FieldSpec(name=suffix, kind="line", title="")  # these two have no spec in the schema
            mode_nodes.append(LayoutNode(leaf_spec, field_name, control=self[field_name]))
        other_specs = [member for member in spec.fields if member.name not in ("all_of", "any_of")]
        return mode_nodes + self._build_members(other_specs, rule, name)

    def _build_members(self, specs: Iterable[FieldSpec], values: Mapping[str, object], prefix: str) -> list[LayoutNode]:
        return [self._build_node(spec, values.get(spec.name), f"{prefix}-{spec.name}") for spec in specs]

    def _build_row_nodes(self, spec: FieldSpec, value: object, name: str) -> list[LayoutNode]:
        """Build a node per row. A bound form has the rows that were posted."""
        rows = dict(enumerate(_get_row_values(spec, value)))
        indexes = self._list_posted_rows(name) if self.is_bound else list(rows)
        nodes = [self._build_node(spec.row_spec, rows.get(index), f"{name}-{index}") for index in indexes]
        self.rows_by_name |= {node.name: node for node in nodes}
        ends_with_item = spec.name == CHECKLIST_ITEMS and (not nodes or nodes[-1].is_filled)
        if self.add_row == name or ends_with_item or (spec.name == "checklists" and not nodes):
            index = max(indexes, default=-1) + 1
            if f"{name}-{index}" == self.remove_row:  # the blank row would get the removed row's posted values
                index += 1
            nodes.append(self._build_node(spec.row_spec, None, f"{name}-{index}"))
        return nodes

    def _list_posted_rows(self, name: str) -> list[int]:
        """Return the indexes of a list's rows in the order posted, after removing or moving the requested row."""
        row_pattern = re.compile(re.escape(name) + r"-(0|[1-9]\d{0,3})(?=-)")  # as in "contacts-0-email"
        indexes = {match[0]: int(match[1]) for key in self.data if (match := row_pattern.match(key))}
        rows = [row for row in indexes if row != self.remove_row]
        if self.moved_row in rows:
            position = rows.index(self.moved_row)
            rows.insert(max(position + (-1 if "move_up" in self.data else 1), 0), rows.pop(position))
        return [indexes[row] for row in rows]

    def _get_node_value(self, node: LayoutNode, path: str) -> Any:
        """Return a node's cleaned data as a playbook value. `path` is its location in the playbook."""
        if node.spec.kind == "rule":  # an approval rule
            return self._get_rule_value(node, path)
        if node.spec.kind == "group":
            members = self.read_fields(node.children, path)
            return {name: value for name, value in members.items() if has_value(value)} or None
        if node.spec.kind == "named":  # rows that are keyed by name
            return self._get_named_rows_value(node, path)
        if node.spec.kind == "rows":
            return self._get_rows_value(node, path)
        if node.control and not node.control.is_hidden:
            self.field_by_path[path] = node.name
            self.field_by_path.setdefault(get_parent_path(path), node.name)
        value = self.cleaned_data.get(node.name)
        return value.replace("\r\n", "\n") if isinstance(value, str) else value

    def _get_named_rows_value(self, node: LayoutNode, path: str) -> object:
        """Return the filled rows as input definitions by name, or None if there are none."""
        filled_rows = [row for row in node.rows if row.is_filled]
        inputs: dict[str, object] = {}
        for row in filled_rows:
            default_name = f"input_{len(inputs) + 1}"
            name = str(self.cleaned_data.get(f"{row.name}-name") or default_name)
            value = self._get_node_value(row, f"{path}.{name}") or {}
            if name in inputs:
                raise InvalidPlaybookError([Problem("Another input has this placeholder name.", f"{path}.{name}.name")])
            inputs[name] = row_to_input(value)
        return inputs or None

    def _get_rows_value(self, node: LayoutNode, path: str) -> object:
        """Return the values of the filled rows, or None if there are none."""
        filled_rows = [row for row in node.rows if row.is_filled]
        values: list[dict[str, object]] = []
        for row in filled_rows:
            row_path = join_path(path, len(values))  # rows that are left out take no index
            value = self._get_node_value(row, row_path)
            if value and node.spec.name == CHECKLIST_ITEMS and value["text"].strip() not in self._list_item_texts():
                # Without JavaScript, one field can hold several new items.
                first_line, *other_lines = filter(None, map(str.strip, value["text"].splitlines()))
                values.append(value | {"text": first_line})
                values.extend({"text": line} for line in other_lines)
            elif value and node.spec.name == "checklists":
                if "items" not in value:
                    raise InvalidPlaybookError([Problem("Add an item, or remove this checklist.", row_path)])
                values.append({"title": "Checklist", **value})
            elif value:
                values.append(value)
        # A row with only its shorthand key is written as a bare value: {"text": "Call Ann"} becomes "Call Ann".
        return [row[node.spec.short] if list(row) == [node.spec.short] else row for row in values] or None

    def _list_item_texts(self) -> set[str]:
        return {item.text.strip() for _, item in iter_checklist_items(self.definition)}

    def _get_rule_value(self, node: LayoutNode, path: str) -> dict[str, object] | None:
        """Convert the form's approval mode, roles and options back to an approval rule."""
        mode = self.cleaned_data.get(f"{node.name}-who")
        voters = self.cleaned_data.get(f"{node.name}-voters") or []
        option_nodes = [child for child in node.children if child.spec.name not in ("who", "voters")]
        options = {}
        for child in option_nodes:
            value = self._get_node_value(child, f"{path}.{child.spec.name}")
            if value not in (None, "", [], {}):
                options[child.spec.name] = value

        if mode == "any":
            return {"any_of": voters, **options}
        options.pop("needed", None)  # the number of approvals applies only to `any_of`
        if mode == "all":
            return {"all_of": voters, **options}
        if mode == "nobody":
            return {"all_of": [], **options}
        return options or None  # no mode was selected, so the rule names no approvers


class SectionForm(DynamicForm):
    """The form for one section of a draft."""

    def __init__(self, playbook: Playbook, section: EditorSection, data: QueryDict | None, viewer: Person) -> None:
        super().__init__(playbook, data)
        self.section = section
        self.viewer = viewer
        self.names = ReferenceNames(viewer)
        self.shown_fields = section.fields
        self.layout = self.add_fields(section.specs, sections.read_values(section, self.base_content))
        if "approvals" in section.fields and not playbook.organisation.has_legacy_approval_defaults:
            self["approvals-who"].help_text = self.fields["approvals-who"].help_text = DEFAULT_APPROVERS_HELP

    def apply(self) -> str:
        return sections.apply_values(self.section, self.base_content, self.read_fields(self.layout))

    def build_removal(self, data: QueryDict) -> Removal | None:
        if not self.remove_row:
            return None
        with_row = SectionForm(self.playbook, self.section, self._copy_input_with_row(data), self.viewer)
        return self._compare_with_row(with_row, section=self.section.slug)

    def get_url(self) -> str:
        return reverse("playbooks:section", args=[self.playbook.slug, self.section.slug])

    def _build_node(self, spec: FieldSpec, value: Any, name: str) -> LayoutNode:
        if spec.kind != "scope":
            return super()._build_node(spec, value, name)
        self.fields[name] = ScopeField(spec, value, self.names, self._get_posted(name))
        return LayoutNode(spec, name, control=self[name])


def _get_approval_mode(rule: Mapping[str, object]) -> str:
    """Return the rule's mode, or "" if it names no approvers."""
    if rule.get("any_of"):
        return "any"
    if "all_of" not in rule:
        return ""
    return "all" if rule["all_of"] else "nobody"


def _get_row_values(spec: FieldSpec, value: Any) -> list[object]:
    if spec.kind == "named":
        return [{"name": name, **(row or {})} for name, row in (value or {}).items()]
    return [spec.expand(row) for row in value or ()]
