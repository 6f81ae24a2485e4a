"""The editor's sections: which playbook fields are edited together, and the choices available in them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from apps.approvals.permissions import get_role_names
from apps.people.roles import find_unused_roles
from apps.playbooks import library
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.playbook import FIELD_ALIASES, Definition, get_plain_fields
from apps.playbooks.editor.edit_text import read_document, set_fields
from apps.playbooks.editor.field_specs import FieldSpec, get_playbook_specs, preserve_notation
from apps.playbooks.editor.form_fields import AvailableChoices
from apps.playbooks.file_format.difference_fields import format_slug
from apps.playbooks.models import Playbook

PLAIN_FIELDS_MARKER = "…"  # position of the plain fields that `playbook.Definition` assigns to the section


@dataclass(frozen=True)
class EditorSection:
    """One page of the editor and the playbook fields on it."""

    slug: str
    title: str
    explicit_fields: tuple[str, ...]

    @property
    def fields(self) -> tuple[str, ...]:
        """The names of the playbook fields that this section edits, in display order."""
        # Besides those in `explicit_fields`, a section gets the plain fields that name it as their page.
        plain_names = [name for name, plain_field in get_plain_fields().items() if plain_field.page == self.slug]
        if PLAIN_FIELDS_MARKER not in self.explicit_fields:
            return (*self.explicit_fields, *plain_names)
        marker_index = self.explicit_fields.index(PLAIN_FIELDS_MARKER)  # a placeholder for where they go
        leading_names = self.explicit_fields[:marker_index]
        trailing_names = self.explicit_fields[marker_index + 1 :]
        return (*leading_names, *plain_names, *trailing_names)

    @property
    def specs(self) -> list[FieldSpec]:
        return [get_playbook_specs()[name] for name in self.fields]


SETTINGS_SECTIONS = (
    EditorSection(
        "about", "Details",
        ("name", "summary", "kind", PLAIN_FIELDS_MARKER, "contacts", "links", "tags", "language", "fits"),
    ),
    EditorSection(
        "use", "When to use",
        ("when_to_use", "when_not_to_use", "triggers", "decisions", "safeguards", "inputs"),
    ),
    EditorSection("agreement", "Approvals", ("approvals",)),
    EditorSection(
        "cost", "Impact and targets",
        ("recovery", "losses", "targets", PLAIN_FIELDS_MARKER),
    ),
    EditorSection(
        "afterwards", "After the run",
        ("verification", PLAIN_FIELDS_MARKER, "if_it_fails"),
    ),
)  # fmt: skip
CHECKLISTS = EditorSection("checklists", "Checklists", ("checklists",))
SECTIONS_BY_SLUG = {section.slug: section for section in (*SETTINGS_SECTIONS, CHECKLISTS)}


def read_values(section: EditorSection, content: str) -> dict[str, object]:
    document = read_document(content)
    return {name: document.get(_resolve_field_alias(document, name)) for name in section.fields}


def apply_values(section: EditorSection, content: str, new_values: Mapping[str, object]) -> str:
    """Return `content` with the section's fields updated and everything else unchanged."""
    document = read_document(content)
    old_values = read_values(section, content)
    updates = {
        name: preserve_notation(get_playbook_specs()[name], old_values[name], new_values[name])
        for name in section.fields
    }
    return set_fields(content, {_resolve_field_alias(document, name): value for name, value in updates.items()})


def get_available_choices(playbook: Playbook, definition: Definition) -> AvailableChoices:
    """Return the choices in a playbook's forms. It cannot be its own fallback."""
    organisation_id = playbook.organisation_id
    checks = []
    for check_name, provider_checks in get_installed_catalogue().checks_by_use:  # one implementation per provider
        unique_names = dict.fromkeys(provider_check.provider.name for provider_check in provider_checks)
        providers = ", ".join(unique_names)
        title = provider_checks[0].check.title
        checks.append((check_name, f"{providers}: {title}"))
    playbooks = library.get_playbooks(organisation_id).exclude(slug=playbook.slug).values_list("slug", "name")
    return AvailableChoices(
        roles=list(get_role_names(organisation_id).items()),
        playbooks=list(playbooks),
        checks=checks,
        steps=[(step.name, step.name) for step in definition.steps],
        states=list({step.enables: format_slug(step.enables) for step in definition.steps if step.enables}.items()),
        inputs=definition.inputs,
        unused_roles=find_unused_roles(organisation_id),
    )


def _resolve_field_alias(document: Mapping[str, object], name: str) -> str:
    alias = FIELD_ALIASES.get(name, "")
    return alias if alias in document else name
