"""Decide which settings and settings pages are shown at first. Folded fields stay in the form, and are submitted."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace

from apps.playbooks.definition.playbook import SEVERITIES
from apps.playbooks.editor.edit_text import read_document
from apps.playbooks.editor.field_specs import has_value
from apps.playbooks.editor.section_form import LayoutNode, SectionForm
from apps.playbooks.editor.sections import SETTINGS_SECTIONS, EditorSection

BASIC_SETTINGS = frozenset({"name", "summary", "fits-services", "approvals-who", "approvals-voters"})


@dataclass
class SettingsLayout:
    visible: list[LayoutNode] = field(default_factory=list)
    folded: list[LayoutNode] = field(default_factory=list)


def split_settings(nodes: Iterable[LayoutNode], requested: Collection[str]) -> SettingsLayout:
    """Fold the settings that are not basic, set, invalid or `requested` by name. A group can be in both parts."""
    layout = SettingsLayout()
    for node in nodes:
        if node.name in BASIC_SETTINGS or node.name in requested:
            layout.visible.append(node)
        elif node.children and node.spec.name not in SEVERITIES:  # a severity's rule is one setting
            members = split_settings(node.children, requested)
            if members.visible:
                layout.visible.append(replace(node, children=members.visible))
            if members.folded:
                spec = replace(node.spec, hint="") if members.visible else node.spec
                layout.folded.append(replace(node, spec=spec, children=members.folded))
        elif node.has_errors or _is_set(node):
            layout.visible.append(node)
        else:
            layout.folded.append(node)
    return layout


def list_unused_sections(form: SectionForm) -> list[EditorSection]:
    """Return the other settings pages that have no basic setting and no value."""
    used = {name for name, value in read_document(form.saved_content).items() if has_value(value)}
    used |= {name.partition("-")[0] for name in BASIC_SETTINGS}
    return [section for section in SETTINGS_SECTIONS if section != form.section and used.isdisjoint(section.fields)]


def _is_set(node: LayoutNode) -> bool:
    if node.control is None:
        return bool(node.rows) or any(map(_is_set, node.children))
    value = node.control.value()
    return has_value(value) and value != node.spec.default
