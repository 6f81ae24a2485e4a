"""Starting points for a new playbook, filled in from a service's connections."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple
from uuid import UUID

from django.utils.text import slugify

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE_RESTORES
from apps.approvals.rules import PRODUCTION, is_team_of_one
from apps.deployments.models import Environment, EnvironmentConnection, Service
from apps.playbooks import library, lifecycle
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.effects import DATA_ROLES, EffectKind
from apps.playbooks.editor.new_steps import ROLLBACK_USE, Connections, build_call
from rollback_portal.sdk.contract import Action

MAX_BASE_SLUG_LENGTH = 54  # leaves room for a numeric suffix
INPUT = object()  # marks a parameter that the requester enters
BLANK, REVERT = "blank", "revert"  # the other starting points are named after their kind of effect
StepFields = dict[str, Any]
Procedure = list[StepFields]


class Starter(NamedTuple):
    """The first of `procedures` that the connections support is used. Without one, `manual_steps` are."""

    label: str
    summary: str
    fields: Mapping[str, object]
    procedures: list[Procedure]
    manual_steps: Procedure
    manual_inputs: Mapping[str, object] = {}

    def find_procedure(self, connections: Connections) -> Procedure | None:
        for procedure in self.procedures:
            if all(_is_supported(step, connections) for step in procedure):
                return procedure
        return None


def _build_manual_step(name: str, instructions: str, risk: str = "disruptive", **fields: object) -> StepFields:
    return {"name": name, "manual": instructions, "risk": risk, **fields}


def _build_action_step(use: str, **parameters: object) -> StepFields:
    return {"use": use, "with": parameters} if parameters else build_call(use)


def _build_merge_step(**parameters: object) -> StepFields:
    # A protected branch can refuse the merge until a review or a pipeline passes, so let the responder retry.
    return {**_build_action_step("code.merge_pull_request", **parameters), "on_failure": "ask"}


BACKUP_STEP = _build_manual_step(
    "Back up the current data",
    "Dump the schema and data of the {service.name} {environment.name} database, for example with pg_dump. "
    "The restore overwrites the current data. Enter the file's location as evidence.",
    "safe",
    evidence=True,
)
BLOCKED_RELEASES_NOTE = "If a rollback still blocks releases, finish this run and unblock them on the service's page."
# A merge does not prove that the change is live. The first step that the host supports follows it.
DEPLOYMENT_STEPS: list[StepFields] = [
    {
        "name": "Wait for the deployment",
        "check": {**build_call("hosting.replaced"), "within_seconds": 600},
        "on_failure": "ask",
    },
    _build_manual_step(
        "Confirm the deployment",
        "Wait until the merged change is live in {service.name} {environment.name}. If merging does not deploy it, "
        f"deploy it as usual. {BLOCKED_RELEASES_NOTE}",
        "safe",
    ),
]
URL_CHECK_STEP = {"name": "Check the public URL", "check": {"path": "/", "status": 200, "within_seconds": 180}}

STARTERS: Mapping[str, Starter] = {
    EffectKind.RELEASE: Starter(
        "Roll back to an earlier release",
        "Makes an earlier release live again.",
        {},
        [[_build_action_step(ROLLBACK_USE)], [_build_action_step("backend.redeploy")]],
        [_build_manual_step("Roll back", "Deploy {target.version} to {service.name} {environment.name}.")],
    ),
    EffectKind.FLAGS: Starter(
        "Turn off feature flags",
        "Turns off the flags that the responder names, without a deployment.",
        {"keeps_release": True, "recovery": {"scope": "feature"}},
        [[_build_action_step(f"{role}.flags_off", flags=INPUT)] for role in ("flags", "metrics")],
        [_build_manual_step("Turn off feature flags", "Turn off {inputs.flags} in {service.name} {environment.name}.")],
        {"flags": {"title": "Flags", "required": True}},
    ),
    EffectKind.DATA: Starter(
        "Restore data",
        "Keeps a copy of the current data, then restores an earlier state.",
        {"keeps_release": True, "recovery": {"scope": "data", "data_loss": "always"}},
        [
            [_build_action_step("database.restore", time=INPUT)],  # preserves the current state itself
            [BACKUP_STEP, _build_action_step("database.restore_to_time", time=INPUT, manual_backup_taken=True)],
            *(
                [
                    _build_action_step(f"{role}.export_snapshot"),
                    _build_action_step(f"{role}.import_snapshot", snapshot=INPUT),
                ]
                for role in sorted(DATA_ROLES)
            ),
        ],
        [
            BACKUP_STEP,
            _build_manual_step(
                "Restore the database",
                "Restore the database of {service.name} {environment.name} from {inputs.backup}.",
                "destructive",
                restores_database=True,
                data_loss=["All data written to the database after the restored backup."],
            ),
        ],
        {"backup": {"title": "Backup to restore", "required": True}},
    ),
    EffectKind.CONFIGURATION: Starter(
        "Revert a configuration change",
        "Restores an earlier configuration and applies it to the live release.",
        {"keeps_release": True, "recovery": {"scope": "settings"}},
        [
            [
                _build_action_step("hosting.roll_back_variable", variable=INPUT),
                _build_action_step("hosting.redeploy", deployment="{previous.reference}", until="built"),
                _build_action_step("hosting.promote_build"),
            ],
            [
                _build_action_step("hosting.roll_back_configuration", configuration=INPUT),
                _build_action_step("hosting.restart"),
            ],
        ],
        [_build_manual_step("Revert the configuration", "Restore the previous value and apply it.")],
    ),
    REVERT: Starter(
        "Revert a code change",
        "Reverts a merged change in the repository, and waits for its deployment.",
        {"keeps_release": True},
        [
            [
                _build_action_step("code.revert_pull_request", pull_request=INPUT),
                {**_build_merge_step(reverts="{inputs.pull_request}"), "name": "Merge the revert"},
                step,
            ]
            for step in DEPLOYMENT_STEPS
        ],
        [
            _build_manual_step(
                "Revert the change",
                "Revert the change and deploy to {service.name} {environment.name}. " + BLOCKED_RELEASES_NOTE,
            )
        ],
    ),
    EffectKind.BUILD: Starter(
        "Ship a hotfix",
        "Deploys a fix as a new release.",
        {"kind": "forward", "keeps_release": True},
        [
            [_build_action_step("hosting.build", branch=INPUT), _build_action_step("hosting.promote_build")],
            *([_build_merge_step(pull_request=INPUT), step] for step in DEPLOYMENT_STEPS),
        ],
        [
            _build_manual_step(
                "Deploy the fix",
                "Build the fix and deploy it to {service.name} {environment.name}. " + BLOCKED_RELEASES_NOTE,
            )
        ],
    ),
}


class NewPlaybook(NamedTuple):
    """A playbook's fields. `lacks_connection` is True if manual steps stand in for actions."""

    fields: dict[str, object]
    lacks_connection: bool = False


def build_base_fields(name: str, service: Service | None, person: Person) -> dict[str, object]:
    """Return the fields that every new playbook has apart from its steps, with an unused slug."""
    fields: dict[str, object] = {"version": 1, "slug": _find_unused_slug(person.organisation_id, name), "name": name}
    if service:
        fields["applies_to"] = {"services": [service.slug]}
    return fields


def build_playbook(name: str, starting_point: str, service: Service | None, person: Person) -> NewPlaybook:
    """Return a playbook from one of `STARTERS`. Without a service, it draws on every connection the person sees."""
    fields = build_base_fields(name, service, person)
    starter = STARTERS[starting_point]
    fields |= {"summary": starter.summary, **starter.fields}
    # The legacy default approvers may not approve a restore. The current default is anyone who may.
    needs_named_approvers = starting_point == EffectKind.DATA and person.organisation.has_legacy_approval_defaults
    if needs_named_approvers and (roles := _list_restore_approvers(person.organisation_id)):
        fields["approvals"] = {"any_of": roles, "due_minutes": 10}
    connections = _list_connections(service, person)
    procedure = starter.find_procedure(connections)
    inputs, steps = (
        _fill_procedure(procedure, connections) if procedure else (starter.manual_inputs, starter.manual_steps)
    )
    if inputs:
        fields["inputs"] = inputs
    return NewPlaybook({**fields, "steps": [*steps, URL_CHECK_STEP]}, lacks_connection=not procedure)


def lacks_restore_approver(organisation_id: UUID) -> bool:
    """Return whether a restore needs a second user, and no user may approve one."""
    context = library.build_catalogue(organisation_id).context
    permissions, holders = context.permissions_by_role or {}, context.holders or {}
    has_approver = any(APPROVE_RESTORES in permissions[role] for role, people in holders.items() if people)
    return not has_approver and not is_team_of_one(organisation_id)


def _find_action(use: str, connections: Connections) -> Action | None:
    offers = get_installed_catalogue().get_actions(use)
    return next((offer.action for offer in offers if (use.partition(".")[0], offer.provider) in connections), None)


def _is_supported(step: StepFields, connections: Connections) -> bool:
    if "check" in step:
        use = step["check"]["use"]
        offers = get_installed_catalogue().get_checks(use)
        return any((use.partition(".")[0], offer.provider.slug) in connections for offer in offers)
    return "manual" in step or _find_action(step["use"], connections) is not None


def _fill_procedure(procedure: Procedure, connections: Connections) -> tuple[Mapping[str, object], Procedure]:
    """Return the procedure's inputs and steps, titled as the connected providers declare them."""
    inputs, steps = {}, []
    for template in procedure:
        step = template
        if "use" in template and (action := _find_action(template["use"], connections)):
            step = {"name": action.title, **template}
            for parameter in action.parameters:
                if step.get("with", {}).get(parameter.name) is INPUT:
                    inputs[parameter.name] = {"title": parameter.title, "kind": parameter.kind, "required": True}
                    step["with"] = {**step["with"], parameter.name: f"{{inputs.{parameter.name}}}"}
        steps.append(step)
    return inputs, steps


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
