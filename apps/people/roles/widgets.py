"""Role pickers that offer the roles in use. Every role remains a valid value, and a selected one is always shown."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from django import forms
from django.forms.widgets import ChoiceWidget


class RoleWidget(ChoiceWidget):
    """Marks the options of unused roles. The `field` tag puts them in a disclosure named `collapsed_label`."""

    collapsed_label = "Other roles"

    def __init__(self, unused_values: Collection[str]) -> None:
        super().__init__()
        self.unused_values = unused_values

    def create_option(self, *args: Any, **kwargs: Any) -> dict[str, Any]:
        option = super().create_option(*args, **kwargs)
        is_unused = str(option["value"]) in self.unused_values
        option["is_collapsed"] = is_unused and not option["selected"]
        return option


class RoleCheckboxes(RoleWidget, forms.CheckboxSelectMultiple):
    """Selects several roles."""


class RoleRadios(RoleWidget, forms.RadioSelect):
    """Selects one role, in a form that can give a role its first member."""


class RoleSelect(RoleWidget, forms.Select):
    """Selects one role that is in use. A dropdown has no disclosure, so it omits the others."""

    def optgroups(self, *args: Any, **kwargs: Any) -> list[Any]:
        groups = []
        for label, options, index in super().optgroups(*args, **kwargs):
            visible_options = [option for option in options if not option["is_collapsed"]]
            groups.append((label, visible_options, index))
        return groups
