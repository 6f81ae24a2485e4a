"""A registration, and what it means for a deployment that is already stored: an update, a retry or a new attempt."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Deployment, Environment, VerificationState
from apps.deployments.validation import ADDITIVE, MAX_LOSSES, StoredMigration
from apps.releases.identity.matching import MAX_REGISTRATION_GAP
from apps.releases.identity.release_identity import ReleaseIdentity

MAX_RETRY_DELAY = timedelta(minutes=1)  # without `deployed_at`, a later repeat counts as another deployment
DESCRIPTIVE_FIELDS = ("author", "summary", "flags", "env_changes", "playbook")
AMENDABLE_FIELDS = frozenset({"good", "migrations", "migrations_reported", "losses"})
MISREPORTED_REMEDY = "If the stored report is wrong, record an exemption on the environment's Database schema page."
UNREPORTED_REMEDY = "To warn approvers about the migration, add it to “losses” (--data-loss)."


@dataclass(frozen=True)
class Registration:
    """The validated arguments of `register_deployment`, named after the fields of `Deployment`."""

    reference: str
    version: str
    commit: str
    image_digest: str
    author: str
    summary: str
    deployed_at: datetime
    good: bool | None
    preview_reviewed: bool | None
    flags: list[str]
    migrations: list[StoredMigration]
    migrations_reported: bool
    env_changes: list[str | dict[str, str]]
    losses: list[str]
    playbook: str

    @property
    def identity(self) -> ReleaseIdentity:
        return ReleaseIdentity(self.version, self.commit, self.image_digest, self.reference)


def is_same_release(deployment: Deployment, registration: Registration) -> bool:
    """Return True if the registration describes the release that its matched deployment has."""
    if deployment.discovered:  # known only from polling, so there is no earlier registration to contradict
        return True
    stored = ReleaseIdentity.from_deployment(deployment)
    if registration.identity.is_repeat_of(stored):
        return True
    # For a deployment that the provider lists, the version is enough: its commit may differ from the one CI reports.
    return bool(deployment.confirmed) and registration.identity.has_same_version(stored)


def get_updates(deployment: Deployment, registration: Registration) -> dict[str, object]:
    """Return the deployment fields that the registration changes.

    The first registration takes precedence over what polling found. Later ones do not overwrite descriptive fields.
    """
    is_first_registration = deployment.discovered  # until now, it was known only from polling
    values: dict[str, object] = {}
    for name in DESCRIPTIVE_FIELDS:
        new_value = getattr(registration, name)
        may_overwrite = is_first_registration or not getattr(deployment, name)
        if new_value and may_overwrite:
            values[name] = new_value

    if is_first_registration:
        values["version"] = registration.version
    if is_first_registration and not deployment.confirmed:
        # It was detected at the public URL and never listed by the provider, so the stored time is only a guess.
        values["deployed_at"] = registration.deployed_at
    values["commit"] = ReleaseIdentity.from_deployment(deployment).complete_commit(registration.commit)
    values["image_digest"] = deployment.image_digest or registration.image_digest

    if registration.migrations_reported and not deployment.has_migration_report:
        values.update(migrations=registration.migrations, migrations_reported=True)
    else:  # the list of migrations stays, but missing steps to revert them may be added
        values["migrations"] = _add_down_steps(deployment.migrations, registration.migrations)
    if new_losses := _list_new_losses(deployment.losses, registration):
        values["losses"] = [*deployment.losses, *new_losses]  # approvers must see every loss that was declared
    # A registration may fill in `good` or set it to False, but not clear False.
    if deployment.good is None or registration.good is False:
        values["good"] = registration.good
    if deployment.preview_reviewed is None:
        values["preview_reviewed"] = registration.preview_reviewed
    return {name: value for name, value in values.items() if value != getattr(deployment, name)}


def _list_new_losses(stored: Sequence[str], registration: Registration) -> list[str]:
    return [loss for loss in dict.fromkeys(registration.losses) if loss not in stored]


def require_room_for_losses(deployment: Deployment | None, registration: Registration) -> None:
    """Raise InvalidInputError if new losses would pass the limit. A repeat passes, even if the row is over it."""
    stored = deployment.losses if deployment else []
    new_count = len(_list_new_losses(stored, registration))
    room = max(MAX_LOSSES - len(stored), 0)
    if new_count <= room:
        return
    remedy = "Register it without new ones, and describe them in the “data_loss” of its playbook."
    if room:
        remedy = f"Combine the new ones into at most {room}."
    raise InvalidInputError(
        f"A deployment can have at most {MAX_LOSSES} data loss items. {registration.version} has {len(stored)}, and "
        f"this would add {new_count}. Nothing was registered. {remedy}",
        field="losses",
    )


def require_consistent_migrations(deployment: Deployment, registration: Registration) -> None:
    """Raise ApplicationError if a repeated registration would change which migrations put a rollback at risk."""
    if not is_same_release(deployment, registration):
        return
    kinds = {migration["id"]: migration["kind"] for migration in registration.migrations}
    if deployment.has_migration_report:
        stored_kinds = {migration["id"]: migration["kind"] for migration in deployment.migrations}
        for migration_id, kind in kinds.items():
            if kind == stored_kinds.get(migration_id, ADDITIVE):
                continue
            problem = f"{deployment.version} is registered without migration {migration_id}."
            if migration_id in stored_kinds:
                problem = (
                    f"Migration {migration_id} of {deployment.version} is registered as {stored_kinds[migration_id]}."
                )
            remedy = MISREPORTED_REMEDY if kind == ADDITIVE else UNREPORTED_REMEDY
            raise ApplicationError(
                f"{problem} A report cannot be replaced, so nothing was registered. Send the original one. {remedy}",
                code="migration_conflict",
            )
    elif kinds:  # a rollback target that lists a migration counts as compatible with it
        later_deployments = Deployment.objects.filter(
            environment=deployment.environment_id, deployed_at__gt=deployment.deployed_at
        )
        for version, migrations in later_deployments.exclude(migrations=[]).values_list("version", "migrations"):
            if claimed := [row["id"] for row in migrations if row["kind"] != ADDITIVE and row["id"] in kinds]:
                raise ApplicationError(
                    f"The later release {version} reported the destructive migration {claimed[0]}. Nothing was "
                    f"registered. Register {deployment.version} without it. {MISREPORTED_REMEDY}",
                    code="migration_conflict",
                )


def _add_down_steps(stored: Sequence[StoredMigration], reported: Sequence[StoredMigration]) -> list[StoredMigration]:
    """Return the stored migrations, with the reported compensating steps for those that have none."""
    steps_by_id = {migration["id"]: migration["down"] for migration in reported if migration["down"]}
    migrations = []
    for migration in stored:
        reported_step = steps_by_id.get(migration["id"])
        if reported_step and not migration.get("down"):
            migrations.append(migration | {"down": reported_step})
        else:
            migrations.append(migration)
    return migrations


def is_amendment(deployment: Deployment, registration: Registration) -> bool:
    """Return True if the registration adds a good or bad status, migrations or losses to an earlier one."""
    if deployment.discovered:  # found by polling, so there is no earlier registration
        return False
    return any(name in AMENDABLE_FIELDS for name in get_updates(deployment, registration))


def is_redeployment(environment: Environment, deployment: Deployment, registration: Registration) -> bool:
    """Return True if the registration reports that the deployment went live again, rather than being a duplicate."""
    is_live = environment.live_id == deployment.pk
    if not is_live:  # a later time means that it is being deployed again
        return registration.deployed_at > deployment.deployed_at
    # It is live. Check whether that happened after its last registration, which only the hosting provider can tell.
    if not deployment.confirmed or deployment.went_live_at is None:
        return False
    registered_at = deployment.registered_at or deployment.created_at
    return deployment.went_live_at > registered_at


def changes_configuration(live: Deployment, registration: Registration, *, has_time: bool) -> bool:
    """Return True if the registration reports that the live build was deployed again, with changed variables.

    It is False for a retry or an amendment, and for the first registration of what the public URL just showed.
    """
    identity = registration.identity
    if not registration.env_changes or not identity.is_repeat_of(ReleaseIdentity.from_deployment(live)):
        return False
    if live.discovered:
        return registration.deployed_at - live.deployed_at > MAX_REGISTRATION_GAP
    if identity.has_own_reference:
        return not live.environment.deployments.filter(reference=identity.reference).exists()
    has_same_variables = registration.env_changes == live.env_changes
    if has_same_variables and is_amendment(live, registration):
        return False
    if has_time:
        return registration.deployed_at > live.deployed_at
    is_recent = registration.deployed_at - (live.registered_at or live.created_at) <= MAX_RETRY_DELAY
    is_retry = is_recent and live.verification_state == VerificationState.PENDING
    return not (is_retry and has_same_variables)


def is_new_attempt(
    environment: Environment, deployment: Deployment, registration: Registration, *, has_time: bool
) -> bool:
    """Return True if a pipeline has deployed the live deployment again. `has_time` is whether it sent `deployed_at`."""
    if environment.live_id != deployment.pk or deployment.discovered or not is_same_release(deployment, registration):
        return False
    # Any other update amends the earlier registration. Changed variables may be a change that the host does not show.
    if get_updates(deployment, registration).keys() - {"env_changes"}:
        return False
    since_registration = registration.deployed_at - (deployment.registered_at or deployment.created_at)
    if deployment.went_live_at and is_redeployment(environment, deployment, registration):
        # Polling has already seen it go live again, and queued an attempt for that.
        return registration.deployed_at - deployment.went_live_at > MAX_REGISTRATION_GAP
    if has_time:
        return since_registration > timedelta()
    if registration.identity.has_own_reference and registration.reference in deployment.references:
        return False  # the same deployment ID, and nothing says that it was deployed again
    return deployment.verification_state != VerificationState.PENDING or since_registration > MAX_RETRY_DELAY
