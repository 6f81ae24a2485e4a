"""Signed links with which an invited user sets their password and joins.

An emailed link proves that its holder owns the email address. A link that an administrator copied does not, so it only
works for an unused account that no other organisation has invited, and leaves that account marked as unverified.
It stops working when the person's permissions change, because copying it may then need approval.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass

from allauth.socialaccount.models import SocialAccount
from django.conf import settings
from django.contrib.auth.hashers import make_password
from django.core import signing
from django.db import transaction
from django.urls import reverse

from apps.accounts import membership
from apps.accounts.authentication import reclaim_account
from apps.accounts.dual_control import PendingChange, SensitiveChange, list_pending_changes, request_second_approval
from apps.accounts.events import EMAIL_CHANGED, INVITE_LINK_APPROVED, INVITE_LINK_COPIED, INVITE_LINK_USED, PERSON_ADDED
from apps.accounts.grants import get_combined_permissions
from apps.accounts.lifecycle import lock_person
from apps.accounts.models import Person, User
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.core.exceptions import ApplicationError, NotFoundError
from apps.timeline.audit_log import record_event
from apps.timeline.isolation.row_security import unrestricted
from apps.timeline.models import Event

COPY_ACTION = "invite_link.copy"
SALT = "accounts.invite_link"
INVALID_LINK_MESSAGE = "This link has expired, was revoked or has already been used."


@dataclass(frozen=True)
class InviteLink:
    """A valid link. `copied_by` is None if it was emailed."""

    person: Person
    user: User
    copied_by: Person | None


def has_account(user: User) -> bool:
    """Return whether someone has set up or used the account."""
    return user.has_usable_password() or user.last_login is not None or SocialAccount.objects.filter(user=user).exists()


def build_url(person: Person, *, copied_by: Person | None = None) -> str:
    """Return a signed URL at which the invitee sets a password or, if they have an account, their invitations page.

    `copied_by` is the administrator who will pass the link on by hand, or None if it is emailed.
    """
    is_copied = copied_by is not None
    if person.user is None or not _may_set_password(person.user, is_copied=is_copied):
        return settings.BASE_URL + reverse("people:invitations")
    version = _get_link_version(person, is_copied=is_copied)
    copier_id = str(copied_by.pk) if copied_by else None
    secret = signing.dumps([str(person.pk), version, copier_id], salt=SALT)
    return settings.BASE_URL + reverse("people:welcome", args=[secret])


def describe_invitation(person: Person) -> dict[str, object]:
    """Return the names of the person's roles and of their inviter, who is "" if a management command invited them."""
    with unrestricted():
        event = _find_invitation_event(person)
        role_names = list(person.roles.order_by("name").values_list("name", flat=True))
    return {"inviter": event.actor_name if event and event.actor_id else "", "role_names": role_names}


@transaction.atomic
def copy_link(person: Person, *, by: Person) -> str | PendingChange:
    """Return the person's invite link, or the pending approval that `by` needs first.

    Whoever has the link can act as the person, so it needs the same second approval as assigning their roles. Raises
    ForbiddenError or ApplicationError.
    """
    may(by, ADMINISTER, person).raise_if_denied()
    person = lock_person(person)
    if not person.is_invited or person.user is None:
        raise ApplicationError(f"{person.name} has no pending invitation.", state=person.membership)
    if has_account(person.user):
        return build_url(person, copied_by=by)  # only links to their invitations page, so it needs no approval
    if _has_other_memberships(person):  # the link's holder would also control the account in another organisation
        raise ApplicationError(
            f"The invitation for {person.email} can only be sent by email. Nothing was changed.", code="email_only"
        )
    if not _is_copy_approved(person, by):
        pending_change = _request_approval(person, by)
        if pending_change:  # None if the roles are not sensitive, or if no other user could approve
            return pending_change
    record_event(INVITE_LINK_COPIED, person, by=by, name=person.name, email=person.email)
    return build_url(person, copied_by=by)


def apply_approved_copy(by: Person, arguments: Mapping[str, str]) -> None:
    """Record an audit event that allows `by` to copy a person's invite link. `_is_copy_approved` looks it up."""
    person = Person.objects.get(pk=arguments["person"], organisation_id=by.organisation_id)
    invitation_id = arguments["invitation"]
    link_version = f"{invitation_id}:{_hash_permissions(person)}"  # the approval lapses if the permissions change
    record_event(INVITE_LINK_APPROVED, person, by=by, name=person.name, invitation=link_version)


def get_valid_link(secret: str) -> InviteLink:
    """Return the link for `secret`. Raises NotFoundError if it is forged, expired, revoked or used."""
    try:
        person_id, version, copier_id = signing.loads(secret, salt=SALT, max_age=settings.PASSWORD_RESET_TIMEOUT)
    except signing.BadSignature:
        raise NotFoundError(INVALID_LINK_MESSAGE) from None

    is_copied = bool(copier_id)  # copied by an administrator rather than emailed
    copied_by = None
    with unrestricted():
        person = Person.objects.select_related("user", "organisation").filter(pk=person_id).first()
        if person is None or person.user is None:
            raise NotFoundError(INVALID_LINK_MESSAGE)
        if version != _get_link_version(person, is_copied=is_copied):  # reinvited, or permissions changed since copying
            raise NotFoundError(INVALID_LINK_MESSAGE)
        if is_copied:
            # Whoever copied the link must still be active, and must not gain an account in another organisation.
            copied_by = Person.objects.filter(pk=copier_id, active=True).first()
            if copied_by is None or _has_other_memberships(person):
                raise NotFoundError(INVALID_LINK_MESSAGE)

    is_invited_or_active = person.is_invited or person.active
    if not is_invited_or_active or not person.user.is_active:
        raise NotFoundError(INVALID_LINK_MESSAGE)
    if not _may_set_password(person.user, is_copied=is_copied):  # the account has already been set up
        raise NotFoundError(INVALID_LINK_MESSAGE)
    return InviteLink(person, person.user, copied_by)


def redeem(secret: str, *, password: str) -> None:
    """Set the password and accept the invitation. Raises NotFoundError if the link is no longer valid."""
    link = get_valid_link(secret)
    password_hash = make_password(password)  # too slow for a transaction
    with transaction.atomic():
        User.objects.select_for_update(no_key=True).get(pk=link.user.pk)
        link = get_valid_link(secret)  # again under the row lock, because a concurrent request may have used it
        person = link.person
        user = link.user
        if user.is_email_unverified:
            # Someone else may have set up this account through a copied link, so revoke its existing credentials.
            reclaim_account(user)
        user.password = password_hash
        user.save(update_fields=["password"])
        if person.is_invited:
            membership.accept(person.pk, by=user)
        # A link that an administrator copied, unlike an emailed one, does not prove ownership of the email address.
        if link.copied_by:
            User.objects.filter(pk=user.pk).update(is_email_unverified=True)
            with unrestricted():  # suspends the row-level security filter on the current organisation
                Person.objects.filter(pk=person.pk).update(invite_link_copied_by=link.copied_by.pk)
                record_event(INVITE_LINK_USED, person, by=person, name=person.name, copied_by=link.copied_by.name)


def _may_set_password(user: User, *, is_copied: bool) -> bool:
    """Return True for an unused account, or for an unverified one if the link was emailed, which proves ownership."""
    return not has_account(user) or (user.is_email_unverified and not is_copied)


def _has_other_memberships(person: Person) -> bool:
    with unrestricted():
        return Person.objects.filter(user__people=person).exclude(pk=person.pk).exists()


def _find_invitation_event(person: Person) -> Event | None:
    return membership.get_events(person, PERSON_ADDED.name).first()


def _get_link_version(person: Person, *, is_copied: bool) -> str:
    """Return the value that is signed into an invite link. The link stops working when this value changes."""
    event = _find_invitation_event(person)
    invitation_id = str(event.pk) if event else ""  # a new invitation does not revive a revoked link
    if email_change := membership.get_events(person, EMAIL_CHANGED.name).first():
        invitation_id += f".{email_change.pk}"  # invalidates the links that were sent to the old address
    if is_copied:  # by an administrator, who may need a new approval if the person's permissions change
        return f"{invitation_id}:{_hash_permissions(person)}"
    return invitation_id


def _hash_permissions(person: Person) -> str:
    """Return a digest of the person's roles, with their organisation-wide and scoped permissions."""
    rows = person.roles.order_by("pk", "grants__pk").values_list(
        "pk", "permission_codes", "grants__pk", "grants__permission_codes"
    )
    return hashlib.sha256(json.dumps(list(rows), default=str).encode()).hexdigest()[:32]


def _is_copy_approved(person: Person, by: Person) -> bool:
    approvals = membership.get_events(person, INVITE_LINK_APPROVED.name)
    return approvals.filter(actor_id=by.pk, details__invitation=_get_link_version(person, is_copied=True)).exists()


def _request_approval(person: Person, by: Person) -> PendingChange | None:
    """Ask a second user to approve giving `by` the person's invite link. Return None if no approval is needed."""
    permissions = get_combined_permissions(person.roles.all())
    title = f"Give {by.name} the invite link for {person.name} ({person.email})"
    detail = f"Anyone who has the link can set up this account and act as {person.name}."
    invitation = _get_link_version(person, is_copied=False)
    approvals = membership.get_events(person, INVITE_LINK_APPROVED.name)
    if approvals.filter(actor_id=by.pk, details__invitation__startswith=f"{invitation}:").exists():
        title += ", whose permissions have changed since the link was approved"
    if list_pending_changes(person):
        detail += " Approve any pending roles first, because a change of roles cancels this approval."
        # Only sensitive permissions, such as APPROVE, need a second user. Assume that the pending change grants one.
        permissions |= {APPROVE}
    change = SensitiveChange(
        action=COPY_ACTION,
        subject=person,
        title=title,
        arguments={"person": str(person.pk), "invitation": invitation},
        affected_permissions=permissions,
        detail=detail,
    )
    return request_second_approval(change, by=by)
