"""Gives a leaver's email address to another person, without the leaver's account.

The leaver's `Person` keeps its history and roles, but gets a placeholder address and loses its `User`. If another
organisation still uses that user, two accounts sign in with one address and the password selects between them. Only one
has the address as its `email`, which password resets and the first SSO sign-in use. The other has it as `shared_email`.
"""

from __future__ import annotations

from uuid import UUID

from allauth.account.models import EmailAddress

from apps.accounts.authentication import revoke_sessions
from apps.accounts.events import EMAIL_RELEASED
from apps.accounts.models import FailedSignIn, Membership, Person, User
from apps.accounts.permissions import Actor
from apps.core.ids import new_id
from apps.timeline.audit_log import record_event
from apps.timeline.isolation.row_security import unrestricted


def release_address(leaver: Person, *, by: Actor) -> None:
    """Free the address of a person who has no access. The caller holds the organisation lock."""
    address = leaver.email
    user = User.objects.select_for_update().filter(pk=leaver.user_id).first() if leaver.user_id else None
    leaver.former_email = address
    leaver.email = _build_placeholder(leaver.pk)
    leaver.user = None
    leaver.save(update_fields=["former_email", "email", "user"])
    record_event(EMAIL_RELEASED, leaver, by=by, name=leaver.name, email=address)
    if user is None:
        return
    # Anyone can invite any address, so an organisation may take it only from an account whose owner has joined.
    has_joined = leaver.membership == Membership.ACCEPTED and not user.is_email_unverified
    if has_joined and user.email == address:
        user.shared_email = address
        user.email = _build_placeholder(user.pk)  # also invalidates password reset links
        user.save(update_fields=["shared_email", "email"])
        EmailAddress.objects.filter(user=user).delete()  # allauth would still find the user by the address
    remove_account(user, leaver.organisation_id)


def remove_account(user: User, organisation_id: UUID) -> None:
    """Delete a user who was unlinked from their person in an organisation, with sessions, passkeys and SSO links.

    A user who is staff or belongs to another organisation is kept, and marked so that SCIM does not link them again.
    """
    user = User.objects.select_for_update().get(pk=user.pk)
    with unrestricted():
        if user.is_staff or Person.objects.filter(user=user).exists():
            user.former_organisation_ids = sorted({*user.former_organisation_ids, organisation_id})
            user.save(update_fields=["former_organisation_ids"])
            return
        revoke_sessions(user)
        FailedSignIn.objects.filter(email=user.email).delete()
        user.delete()


def get_or_create_account(email: str, name: str, organisation_id: UUID) -> User:
    """Return the account to invite for an address, which is never that of one of the organisation's leavers."""
    user = User.objects.filter(email=email).first()
    if user is None:
        return User.objects.create_user(email, name=name)
    if organisation_id in user.former_organisation_ids:
        return User.objects.create_user(_build_placeholder(new_id()), name=name, shared_email=email)
    return user


def _build_placeholder(row_id: UUID) -> str:
    return f"{row_id.hex}@released.invalid"
