"""Erases a person's name and email from every table and page while keeping the audit hash chain valid.

The Postgres function `erase_person` does the erasure and takes only the person's ID. This module checks permissions and
blockers, and deletes the data that belongs to the person alone.
"""

from __future__ import annotations

from collections.abc import Callable

from django.db import connection, transaction

from apps.accounts import grants, lifecycle
from apps.accounts.events import PERSON_ERASED
from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.exceptions import ApplicationError
from apps.core.hooks import HookList
from apps.people import address_reuse, provisioning
from apps.timeline.audit_log import System, record_event

ErasureBlocker = Callable[[Person], str]
_blockers: HookList[ErasureBlocker] = HookList("erasure blocker")
_cleanup_hooks: HookList[Callable[[Person], None]] = HookList("erasure cleanup")


def register_erasure_blocker(blocker: ErasureBlocker) -> None:
    """Register a callback that returns why a person cannot be erased yet, or "". Call from `registrations.py`."""
    _blockers.append(blocker)


def register_erasure_cleanup(cleanup: Callable[[Person], None]) -> None:
    """Register a callback that deletes an app's data about an erased person. Call from `registrations.py`.

    When it runs, the person's email has already been replaced with the placeholder everywhere.
    """
    _cleanup_hooks.append(cleanup)


def get_denial_reason(person: Person, *, by: Person | System) -> str:
    """Return why the person cannot be erased now and what to do about it, or "" if they can be."""
    if person.pk == by.pk:
        return "You cannot erase your own account. Nothing was changed. Ask another administrator."
    for get_blocking_reason in _blockers:
        if reason := get_blocking_reason(person):
            return reason
    return ""


@transaction.atomic
def erase(person: Person, *, by: Person | System) -> Person:
    """Permanently remove a person's name and email from all of their organisation's data.

    Revokes their access and deletes their user, unless it is used in another organisation. Returns the person with the
    placeholder name. Raises ApplicationError if `get_denial_reason` gives a reason against it.
    """
    person = lifecycle.lock_person(person)
    may(by, ADMINISTER, person).raise_if_denied()
    if denial_reason := get_denial_reason(person, by=by):
        raise ApplicationError(denial_reason)
    permission_loss = grants.describe_loss(person.roles.all() if person.active else [])
    if person.active:
        lifecycle.revoke_access(person, by=by)

    user = person.user
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL statement_timeout = '15min'")  # scans every table, possibly years of data
        cursor.execute("SELECT changed, entries, digest FROM erase_person(%s)", [person.pk])
        # This redacts audit log entries too. The event below stores a hash of them, so that tampering can be detected.
        newly_redacted_count, total_redacted_count, redacted_entries_hash = cursor.fetchone()
    Person.objects.filter(pk=person.pk).update(former_email="")
    person.refresh_from_db()  # load the placeholder name that erase_person() wrote

    for related_manager in (person.role_assignments, person.substitutes_for, person.tokens):
        related_manager.all().delete()
    provisioning.delete_scim_data(person)
    for cleanup in _cleanup_hooks:
        cleanup(person)
    if user:
        address_reuse.remove_account(user, person.organisation_id)
    record_event(
        PERSON_ERASED,
        person,
        by=by,
        name=person.name,
        changed=newly_redacted_count,
        entries=total_redacted_count,
        digest=redacted_entries_hash,
        **permission_loss,
    )
    return person
