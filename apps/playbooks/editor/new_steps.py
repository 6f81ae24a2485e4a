"""The step types that can be added in the editor: built-in ones, and those that connections provide."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from uuid import UUID

from apps.core.exceptions import InvalidInputError
from apps.deployments.connection_roles import ROLES
from apps.deployments.models import EnvironmentConnection
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.shipped import load_built_in
from apps.playbooks.yaml_text import reader

BUILT_IN_STEPS: dict[str, tuple[str, dict[str, object]]] = {
    "human": (
        "Manual step",
        {"name": "Manual step", "manual": "Describe what to do and the expected result."},
    ),
    "check": ("HTTP check", {"name": "Check that the application responds", "check": {"path": "/", "status": 200}}),
    "gate": (
        "Approval gate",
        {"name": "Approve the next steps", "approvals": {"all_of": ["technical-lead"], "due_minutes": 10}},
    ),
}
ChoiceGroup = tuple[str, list[tuple[str, str]]]


def list_step_choices(organisation_id: UUID) -> list[ChoiceGroup]:
    """Return `(heading, [(step_type, label)])` groups of the available steps, built-in steps first."""
    built_in = [(step_type, label) for step_type, (label, _) in BUILT_IN_STEPS.items()]
    return [("Built-in", built_in), *_iter_connected_choices(organisation_id)]


def build_new_step(step_type: str) -> dict[str, object]:
    """Return a new step, prefilled from the shipped playbooks. Raises `InvalidInputError` for an unknown type."""
    if step_type in BUILT_IN_STEPS:
        _label, fields = BUILT_IN_STEPS[step_type]
        return dict(fields)

    # Other types are "use:<role>.<action>" for a provider action, or "ask:<role>.<check>" for a provider check.
    # If several providers implement it, the first one supplies the title.
    prefix, _, name = step_type.partition(":")
    catalogue = get_installed_catalogue()
    actions = catalogue.get_actions(name) if prefix == "use" else ()
    if actions:
        return {"name": actions[0].action.title, "use": name, **_get_example_parameters("use", name)}
    checks = catalogue.get_checks(name) if prefix == "ask" else ()
    if checks:
        check = {"use": name, **_get_example_parameters("check", name)}
        return {"name": checks[0].check.title, "check": check}
    raise InvalidInputError("Select a step type. No step was added.", field="step_type")


def list_connections(organisation_id: UUID) -> set[tuple[str, str]]:
    """Return the `(role, provider slug)` pairs that the organisation's environments use."""
    connections = EnvironmentConnection.objects.filter(organisation_id=organisation_id).order_by()
    return set(connections.values_list("role", "connection__provider").distinct())


def _iter_connected_choices(organisation_id: UUID) -> Iterator[ChoiceGroup]:
    """Yield a group of actions and checks for each connection role that the organisation has connected."""
    connected = list_connections(organisation_id)
    catalogue = get_installed_catalogue()
    # Each role maps step types to labels. A type is "use:<role>.<action>" or, for a check, "ask:<role>.<check>".
    labels_by_role: dict[str, dict[str, str]] = defaultdict(dict)
    for action_name, provider_actions in catalogue.actions_by_use:
        role, _, _ = action_name.partition(".")
        for provider_action in provider_actions:
            if (role, provider_action.provider) in connected:
                labels_by_role[role][f"use:{action_name}"] = provider_action.action.title
    for check_name, provider_checks in catalogue.checks_by_use:
        role, _, _ = check_name.partition(".")
        for provider_check in provider_checks:
            if (role, provider_check.provider.slug) in connected:
                labels_by_role[role][f"ask:{check_name}"] = f"Check: {provider_check.check.title}"

    for role, heading in ROLES.items():
        if role in labels_by_role:
            capitalised_heading = heading[:1].upper() + heading[1:]
            yield capitalised_heading, list(labels_by_role[role].items())


def _get_example_parameters(kind: str, use: str) -> dict[str, object]:
    """Return `{"with": parameters}` from the first built-in playbook step with this action or check, or else {}.

    `use` is its name, such as "hosting.rollback". `kind` is "use" for an action and "check" for a check.
    """
    for shipped_playbook in load_built_in():
        for step in reader.parse_yaml(shipped_playbook.text).to_python()["steps"]:
            # An action has `use` and `with` on the step itself. A check nests them under `check`.
            usage = step if kind == "use" else step.get("check")
            if usage and usage.get("use") == use and usage.get("with"):
                return {"with": usage["with"]}
    return {}
