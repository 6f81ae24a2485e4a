"""The kill switch: one permanent row per environment, on which every intent to act takes a shared lock.

A freeze first locks these rows exclusively and touches only freezes, so no intent can commit after it and no deadlock
can occur.
"""

from __future__ import annotations

from uuid import UUID

from django.db.models import Q, QuerySet

from apps.accounts.models import Organisation
from apps.deployments import events
from apps.deployments.models import Environment, Freeze, FreezeSwitch
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.isolation.row_security import unrestricted


def lock_organisation(organisation_id: UUID) -> None:
    """Lock the organisation to serialize freezing, lifting and environment creation, so none misses another."""
    Organisation.objects.select_for_update(no_key=True).get(pk=organisation_id)


def get_switches(freeze: Freeze) -> QuerySet[FreezeSwitch]:
    """Return the switches in the freeze's scope."""
    switches = FreezeSwitch.objects.filter(organisation_id=freeze.organisation_id)
    if freeze.scope == "environment":
        return switches.filter(environment=freeze.environment)
    if freeze.scope == "service":
        return switches.filter(environment__service=freeze.service)
    return switches


def lock_switches(switches: QuerySet[FreezeSwitch], organisation_id: UUID) -> None:
    """Lock the kill switch rows exclusively. A rollback needs a shared lock on one to start a provider request."""
    # A multi-environment rollback locks several switches in primary key order. This transaction may update one of
    # them later, so lock those now too, in the same order, to avoid a deadlock.
    coordinated_environments = Environment.objects.filter(
        organisation_id=organisation_id, rollbacks__group__isnull=False, rollbacks__group__finished_at=None
    )
    needed = FreezeSwitch.objects.filter(Q(pk__in=switches.values("pk")) | Q(environment__in=coordinated_environments))
    list(needed.select_for_update().order_by("pk"))  # evaluating the query takes the locks


def recompute_switches(switches: QuerySet[FreezeSwitch], organisation_id: UUID) -> None:
    """Recompute each environment's `frozen` flag, which stops its rollbacks, from the freezes that are still active."""
    lock_switches(switches, organisation_id)  # before reading the freezes
    active_freezes = list(Freeze.objects.active().filter(organisation_id=organisation_id, stops="rollbacks"))
    for switch in switches.select_related("environment"):
        is_frozen = any(freeze.covers(switch.environment) for freeze in active_freezes)
        if is_frozen != switch.frozen:
            switch.frozen = is_frozen
            switch.generation += 1  # counts changes to the switch
            switch.save(update_fields=["frozen", "generation"])


def create_switch(environment: Environment) -> FreezeSwitch:
    """Create a new environment's kill switch, already set if rollbacks are frozen for its service or organisation."""
    lock_organisation(environment.organisation_id)  # waits for a concurrent freeze to commit
    join_global_freezes(environment.organisation_id)  # a new organisation may lack the installation-wide freezes
    is_frozen = Freeze.objects.active().covering(environment).filter(stops="rollbacks").exists()
    return FreezeSwitch.objects.create(
        organisation_id=environment.organisation_id,
        environment=environment,
        frozen=is_frozen,
        generation=1 if is_frozen else 0,  # counts changes to the switch
    )


def format_scope(freeze: Freeze) -> str:
    if freeze.scope == "environment":
        return str(freeze.environment)
    if freeze.scope == "service":
        return str(freeze.service)
    return "all services" if freeze.scope == "organisation" else "all organisations"


def join_global_freezes(organisation_id: UUID) -> None:
    """Apply the active global freezes to an organisation that was created after they started.

    A global freeze is stored as one row per organisation, all with the same `group_id`.
    """
    global_freezes = Freeze.objects.active().exclude(group_id=None)
    own_freezes = Freeze.objects.exclude(group_id=None).filter(organisation_id=organisation_id)  # includes lifted ones
    joined_group_ids = set(own_freezes.values_list("group_id", flat=True))
    with unrestricted():  # read other tenants' rows
        one_per_group = global_freezes.order_by("group_id").distinct("group_id")
        missing_freezes = list(one_per_group.exclude(group_id__in=joined_group_ids))
    for global_freeze in missing_freezes:
        freeze = Freeze(
            organisation_id=organisation_id, stops=global_freeze.stops, scope="all", reason=global_freeze.reason
        )
        freeze.origin = global_freeze.origin
        freeze.group_id = global_freeze.group_id
        freeze.save(force_insert=True)
        details = {"stops": freeze.stops, "scope": format_scope(freeze), "reason": freeze.reason}
        record_event(events.FREEZE_CREATED, freeze, details, by=SYSTEM)
