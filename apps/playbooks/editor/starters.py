"""Starting points for a new playbook: one for each kind of effect, filled in from a service's connections."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, NamedTuple
from uuid import UUID

from django.utils.text import slugify

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE_RESTORES
from apps.approvals.rules import PRODUCTION
from apps.deployments.models import Environment, EnvironmentConnection, Service
from apps.playbooks import library, lifecycle
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.effects import DATA_ROLES, EffectKind
from apps.playbooks.editor.new_steps import ROLLBACK_USE, build_call, build_new_step

MAX_BASE_SLUG_LENGTH = 54  # leaves room for a numeric suffix
INPUT = object()  # marks a parameter that the requester enters
RESTORE_POINT = "before-{incident.number}"
Procedure = Mapping[str, Mapping[str, object]]  # the parameters of each action, in order


class Starter(NamedTuple):
    """The first of `procedures` that the connections support is used. Without one, `manual_steps` are."""

    label: str
    fields: Mapping[str, object]
    procedures: list[Procedure]
    manual_steps: list[dict[str, object]]


def _build_manual_step(name: str, instructions: str, risk: str = "disruptive", **fields: object) -> dict[str, object]:
    return {"name": name, "manual": instructions, "risk": risk, **fields}


STARTERS: Mapping[str, Starter] = {
    EffectKind.RELEASE: Starter(
        "Roll back to an earlier release",
        {},
        [{ROLLBACK_USE: {}}, {"backend.redeploy": {}}],
        [_build_manual_step("Roll back", "Deploy {target.version} to {service.name} {environment.name}.")],
    ),
    EffectKind.FLAGS: Starter(
        "Turn off feature flags",
        {"keeps_release": True, "recovery": {"scope": "feature"}},
        [{f"{role}.flags_off": {"flags": INPUT}} for role in ("flags", "metrics")],
        [_build_manual_step("Turn off feature flags", "Turn off the flags of the failing feature.")],
    ),
    EffectKind.DATA: Starter(
        "Restore data",
        {"keeps_release": True, "recovery": {"scope": "data", "data_loss": "always"}},
        [
            {"database.restore": {"time": INPUT}},
            {
                "database.create_restore_point": {"name": RESTORE_POINT},
                "database.restore_to_time": {"time": INPUT, "restore_point": RESTORE_POINT},
            },
            *(
                {f"{role}.export_snapshot": {}, f"{role}.import_snapshot": {"snapshot": INPUT}}
                for role in sorted(DATA_ROLES)
            ),
        ],
        [
            _build_manual_step("Back up the current data", "Take a backup of the database.", "safe"),
            _build_manual_step(
                "Restore the database",
                "Restore the latest backup from before the incident.",
                "destructive",
                restores_database=True,
                data_loss=["All data written to the database after the restored backup."],
            ),
        ],
    ),
    EffectKind.CONFIGURATION: Starter(
        "Revert a configuration change",
        {"keeps_release": True, "recovery": {"scope": "settings"}},
        [
            {
                "hosting.roll_back_variable": {"variable": INPUT},
                "hosting.redeploy": {"until": "built"},
                "hosting.promote_build": {},
            },
            {"hosting.roll_back_configuration": {"configuration": INPUT}, "hosting.restart": {}},
        ],
        [_build_manual_step("Revert the configuration", "Restore the previous value and apply it.")],
    ),
    EffectKind.BUILD: Starter(
        "Ship a hotfix",
        {"kind": "forward", "keeps_release": True},
        [
            {"hosting.build": {"branch": INPUT}, "hosting.promote_build": {}},
            {"code.merge_pull_request": {"pull_request": INPUT}},
        ],
        [_build_manual_step("Deploy the fix", "Build the fix and deploy it to {service.name} {environment.name}.")],
    ),
}
BLANK = "blank"


class NewPlaybook(NamedTuple):
    """A playbook's fields. `lacks_connection` is True if manual steps stand in for actions."""

    fields: dict[str, object]
    lacks_connection: bool = False


def build_playbook(name: str, starting_point: str, service: Service | None, person: Person) -> NewPlaybook:
    """Return a playbook with an unused slug. Without a service, it draws on every connection that the person sees."""
    fields: dict[str, object] = {"version": 1, "slug": _find_unused_slug(person.organisation_id, name), "name": name}
    if service:
        fields["applies_to"] = {"services": [service.slug]}
    if starting_point == BLANK:
        return NewPlaybook({**fields, "steps": [build_new_step("human")]})
    if starting_point == EffectKind.DATA and (roles := _list_restore_approvers(person.organisation_id)):
        fields["approvals"] = {"any_of": roles, "due_minutes": 10}  # the default approvers may not approve a restore
    starter = STARTERS[starting_point]
    connections = _list_connections(service, person)
    candidates = (_build_procedure(procedure, connections) for procedure in starter.procedures)
    automated = next(filter(None, candidates), None)
    procedure = automated or {"steps": starter.manual_steps}
    steps = [*procedure["steps"], build_new_step("check")]
    return NewPlaybook({**fields, **starter.fields, **procedure, "steps": steps}, lacks_connection=not automated)


def _build_procedure(procedure: Procedure, connections: Collection[tuple[str, str]]) -> dict[str, Any] | None:
    """Return the procedure's `inputs` and `steps`, or None unless connected providers offer all of its actions."""
    inputs, steps = {}, []
    for use, values in procedure.items():
        offers = get_installed_catalogue().get_actions(use)
        action = next(
            (offer.action for offer in offers if (use.partition(".")[0], offer.provider) in connections), None
        )
        if action is None:
            return None
        step: dict[str, Any] = {"name": action.title, **build_call(use)}
        for parameter in action.parameters:
            if (value := values.get(parameter.name)) is INPUT:
                inputs[parameter.name] = {"title": parameter.title, "kind": parameter.kind, "required": True}
                value = f"{{inputs.{parameter.name}}}"
            if value:
                step.setdefault("with", {})[parameter.name] = value
        steps.append(step)
    return {"inputs": inputs, "steps": steps} if inputs else {"steps": steps}


def _list_connections(service: Service | None, person: Person) -> set[tuple[str, str]]:
    """Return the `(role, provider slug)` pairs of production or, if there is none, of the other environments."""
    environments = Environment.objects.visible_to(person).active()
    if service:
        environments = environments.filter(service=service)
    production = environments.filter(kind=PRODUCTION)
    bindings = EnvironmentConnection.objects.filter(environment__in=production if production.exists() else environments)
    return set(bindings.values_list("role", "connection__provider"))


def _list_restore_approvers(organisation_id: UUID) -> list[str]:
    permissions_by_role = library.build_catalogue(organisation_id).context.permissions_by_role or {}
    return sorted(role for role, permissions in permissions_by_role.items() if APPROVE_RESTORES in permissions)


def _find_unused_slug(organisation_id: UUID, name: str) -> str:
    slug = base = slugify(name)[:MAX_BASE_SLUG_LENGTH].strip("-_") or "playbook"  # a name may have no Latin letters
    suffix = 1
    while slug in lifecycle.RESERVED_SLUGS or library.exists(organisation_id, slug):
        suffix += 1
        slug = f"{base}-{suffix}"
    return slug
