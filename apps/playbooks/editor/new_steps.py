"""The step types that can be added in the editor: built-in ones, and those that providers offer."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from enum import StrEnum
from typing import NamedTuple
from uuid import UUID

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import NOTIFICATION_ROLES, ROLES, EnvironmentConnection
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.effects import DATA_ROLES, EffectKind, StepTraits, classify_steps
from apps.playbooks.definition.playbook import DEFAULT_APPROVALS
from apps.playbooks.editor.step_keywords import get_keywords
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.contract import Action

MANUAL_STEP = "human"
BUILT_IN_STEPS: dict[str, tuple[str, dict[str, object]]] = {
    MANUAL_STEP: ("Manual step", {"name": "Manual step", "manual": "Manual step"}),
    "check": ("HTTP check", {"name": "Check that the application responds", "check": {"path": "/", "status": 200}}),
    "gate": (
        "Approval step",
        {"name": "Approve the next steps", "approvals": {"any_of": list(DEFAULT_APPROVALS.any_of), "due_minutes": 10}},
    ),
}
ROLLBACK_USE = "hosting.rollback"
# Listed before other actions.
COMMON_USES = (
    ROLLBACK_USE,
    "flags.flags_off",
    "hosting.restart",
    "cache.delete_prefix",
    "code.dispatch_workflow",
    "chat.post",
    "status.create",
)
GENERIC_PROVIDER = "http"  # it can fill every role, so its actions are listed only where it is connected
Connections = Collection[tuple[str, str]]  # (role, provider slug)
# The parameters that are right for every service, by action or check.
DEFAULT_PARAMETERS = {
    "backend.redeploy": {"commit": "{target.commit}"},
    "code.create_branch": {"source": "{previous.version}"},
    "code.reset_branch": {"commit": "{target.commit}"},
    "flags.flags_off": {"flags": "{release.flags}"},
    "hosting.drain_release": {"deployment": "{previous.reference}"},
    "hosting.promote": {"deployment": "{target.reference}"},
    "hosting.redeploy": {"deployment": "{previous.reference}"},
    "hosting.replaced": {"deployment": "{previous.reference}"},
    "hosting.rollback": {"deployment": "{target.reference}"},
    "hosting.switch_alias": {"deployment": "{target.reference}"},
    "status.create": {"name": "{incident.title}"},
}
# Shown as hints in empty fields.
EXAMPLE_PARAMETERS = {
    "backend.query": {"function": "users:count"},
    "cache.delete_prefix": {"prefix": "pages:"},
    "code.dispatch_workflow": {"workflow": "deploy.yml"},
    "code.workflow_run": {"workflow": "deploy.yml"},
    "flags.set": {"path": "/admin/flags"},
    "hosting.maintenance_on": {"page": "/maintenance.html"},
    "hosting.switch_alias": {"alias": "www.example.com"},
    "mail.send": {"subject": "Service update"},
    "status.create": {"body": "We have rolled back and are monitoring the results."},
}


class Purpose(StrEnum):
    """The headings of the step picker, in display order."""

    MANUAL = "Manual and approval"
    DEPLOY = "Roll back or deploy"
    FLAGS = "Feature flags"
    DATA = "Data"
    CONFIGURATION = "Configuration and caches"
    NOTIFY = "Notify people"
    VERIFY = "Verify"
    OTHER = "Other systems"


# An action's effect decides its purpose. Without one, its connection role does.
EFFECT_PURPOSES = {
    EffectKind.RELEASE: Purpose.DEPLOY,
    EffectKind.BUILD: Purpose.DEPLOY,
    EffectKind.FLAGS: Purpose.FLAGS,
    EffectKind.CONFIGURATION: Purpose.CONFIGURATION,
}
ROLE_PURPOSES = {
    "hosting": Purpose.DEPLOY,
    "code": Purpose.DEPLOY,
    "flags": Purpose.FLAGS,
    "cache": Purpose.CONFIGURATION,
    **dict.fromkeys(DATA_ROLES, Purpose.DATA),
    **dict.fromkeys(NOTIFICATION_ROLES, Purpose.NOTIFY),
}


class StepChoice(NamedTuple):
    """An entry of the step picker. `step_type` is a built-in type, "use:<role>.<action>" or "ask:<role>.<check>"."""

    step_type: str
    title: str
    purpose: Purpose
    providers: str = "Built-in"
    is_connected: bool = True

    @property
    def use(self) -> str:
        return self.step_type.partition(":")[2]

    @property
    def keywords(self) -> str:
        return get_keywords(self.step_type)


def list_step_choices(organisation_id: UUID) -> list[StepChoice]:
    """Return every step type by purpose, first those that the organisation can run and then the others."""
    choices = [
        StepChoice(step_type, title, Purpose.VERIFY if "check" in fields else Purpose.MANUAL)
        for step_type, (title, fields) in BUILT_IN_STEPS.items()
    ]
    choices += iter_provider_choices(list_connections(organisation_id))
    choices.sort(key=lambda choice: choice.step_type.removeprefix("use:") not in COMMON_USES)
    choices.sort(key=lambda choice: (not choice.is_connected, list(Purpose).index(choice.purpose)))
    return choices


def build_new_step(step_type: str) -> dict[str, object]:
    """Return a new step without example values. Raises `InvalidInputError` for an unknown type."""
    if step_type in BUILT_IN_STEPS:
        _label, fields = BUILT_IN_STEPS[step_type]
        return dict(fields)

    prefix, _, use = step_type.partition(":")
    catalogue = get_installed_catalogue()
    if prefix == "use" and (actions := catalogue.get_actions(use)):
        return {"name": actions[0].action.title, **build_call(use)}
    if prefix == "ask" and (checks := catalogue.get_checks(use)):
        return {"name": checks[0].check.title, "check": build_call(use)}
    raise InvalidInputError("Select a step type. No step was added.", field="step_type")


def build_call(use: str) -> dict[str, object]:
    """Return `use` with the parameters that are right for every service: references such as "{target.reference}"."""
    parameters = DEFAULT_PARAMETERS.get(get_standard_name(use))
    return {"use": use, "with": dict(parameters)} if parameters else {"use": use}


def get_example_parameters(use: str) -> Mapping[str, str]:
    return EXAMPLE_PARAMETERS.get(get_standard_name(use), {})


def list_connections(organisation_id: UUID) -> set[tuple[str, str]]:
    """Return the `(role, provider slug)` pairs that the organisation's environments use."""
    connections = EnvironmentConnection.objects.filter(organisation_id=organisation_id).order_by()
    return set(connections.values_list("role", "connection__provider").distinct())


def iter_provider_choices(connections: Connections) -> Iterator[StepChoice]:
    catalogue = get_installed_catalogue()
    for use, actions in catalogue.actions_by_use:
        role = use.partition(".")[0]
        if slugs := _select_providers(role, [offer.provider for offer in actions], connections):
            offers = [offer for offer in actions if offer.provider in slugs]
            action = offers[0].action
            providers = _describe_providers(role, [offer.name for offer in offers])
            is_connected = (role, slugs[0]) in connections
            purpose = _get_purpose(role, action)
            yield StepChoice(f"use:{use}", action.title, purpose, providers, is_connected)
    for use, checks in catalogue.checks_by_use:
        role = use.partition(".")[0]
        if slugs := _select_providers(role, [offer.provider.slug for offer in checks], connections):
            selected = [offer for offer in checks if offer.provider.slug in slugs]
            providers = _describe_providers(role, [offer.provider.name for offer in selected])
            is_connected = (role, slugs[0]) in connections
            yield StepChoice(f"ask:{use}", selected[0].check.title, Purpose.VERIFY, providers, is_connected)


def _select_providers(role: str, slugs: list[str], connections: Connections) -> list[str]:
    """Return the connected providers, or else those that could be connected. The generic one appears in one role."""
    connected = [slug for slug in slugs if (role, slug) in connections]
    return connected or [slug for slug in slugs if slug != GENERIC_PROVIDER or role == "backend"]


def _describe_providers(role: str, names: list[str]) -> str:
    return f"{ROLES[role]}: {', '.join(names)}"


def _get_purpose(role: str, action: Action) -> Purpose:
    [operation] = classify_steps([StepTraits(role=role, action=action.name, serves_traffic=action.serves_traffic)])
    effect = operation.kind if operation else EffectKind.OTHER
    return EFFECT_PURPOSES.get(effect) or ROLE_PURPOSES.get(role, Purpose.OTHER)
