"""Invitation emails, with a link to set a password or to accept with an existing account."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from datetime import timedelta

from django.conf import settings
from django.contrib import messages
from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now
from django.http import HttpRequest
from django.template.loader import render_to_string

from apps.accounts.models import Person
from apps.core.email_errors import is_worth_resending
from apps.core.leases import Lease, claim, process_due
from apps.core.periodic_tasks import periodic_task
from apps.core.wakeups import Channel, Topic
from apps.people.sign_in.account_emails import send_account_email
from apps.people.sign_in.password_resets import build_reset_url
from apps.people.users import invite_links

log = logging.getLogger("apps.accounts")
BATCH_SIZE = 20
RETRY_DELAY = timedelta(minutes=10)
INVITATION_QUEUED = Topic(Channel.QUEUES, "invitations")


def build_password_link(person: Person) -> str:
    """Return a URL at which the person, who must have a `user`, can set a password."""
    user = person.user
    assert user is not None
    # `has_account` is False until the user has set a password, signed in or linked a social account.
    needs_invite_link = person.is_invited or not invite_links.has_account(user)
    if needs_invite_link:
        return invite_links.build_url(person)
    return build_reset_url(user)


def needs_verification(person: Person) -> bool:
    """Return whether the person joined through a copied invite link and has not verified their email address."""
    return person.active and person.user is not None and person.user.is_email_unverified


def needs_reset_link(person: Person) -> bool:
    """Return whether only an administrator can start a password reset, because another account owns the address."""
    shares_email = person.user is not None and bool(person.user.shared_email)
    return person.active and shares_email and not needs_verification(person)


def _needs_link(person: Person) -> bool:
    return person.is_invited or not person.has_password or needs_verification(person) or needs_reset_link(person)


def send_invitation(person: Person) -> bool:
    """Email a link if the person needs one to set a password, accept the invitation or verify their address.

    Return False if sending failed, and True otherwise, including when no email was needed. A failed invitation is
    queued for a retry, unless its mailbox was refused or it may have arrived.
    """
    if person.user is None or not _needs_link(person):
        return True
    context = {
        **invite_links.describe_invitation(person),
        "person": person,
        "link": build_password_link(person) if needs_reset_link(person) else invite_links.build_url(person),
        "needs_reset_link": needs_reset_link(person),
        "needs_verification": needs_verification(person),
        "has_account": invite_links.has_account(person.user),
    }
    if needs_verification(person):
        subject = "Verify your email address for Rollback Portal"
    elif needs_reset_link(person):
        subject = "Reset your password for Rollback Portal"
    else:
        opening = f"{context['inviter']} invited you" if context["inviter"] else "You have been invited"
        subject = f"{opening} to join {person.organisation.name} on Rollback Portal"
        subject = " ".join(subject.split())  # a header cannot contain line breaks
    try:
        body = render_to_string("account/email/invitation.txt", context)
        send_account_email(subject, body, person.email, [person])
    except OSError as error:  # includes SMTPException
        log.exception("Failed to send the invitation email to user %s.", person.pk)
        due_at = Now() + RETRY_DELAY if person.is_invited and is_worth_resending(error) else None
        Person.objects.filter(pk=person.pk).update(invitation_due_at=due_at)
        return False
    return True


def send_and_report(request: HttpRequest, person: Person) -> None:
    """Send the invitation and report the outcome as a flash message."""
    if not _needs_link(person):
        messages.info(request, f"{person.name} already has a password and can sign in.")
        return
    was_sent = send_invitation(person)
    if was_sent:
        Person.objects.filter(pk=person.pk).update(invitation_due_at=None)  # a queued retry would be a duplicate
        messages.info(request, _describe_delivery(person))
    else:
        messages.error(
            request,
            f"Could not send the email to {person.email}. The user has been added. "
            "Resend the invitation or copy the invite link.",
        )


@transaction.atomic
def send_on_commit(person: Person) -> None:
    """Queue the invitation, and make the first attempt once the transaction commits. Workers make any further ones."""
    enqueue([person])
    if lease := claim(Person.objects.filter(pk=person.pk), "invitation_due_at", RETRY_DELAY):
        transaction.on_commit(lambda: send_invitation(person) and lease.held.update(invitation_due_at=None))


def enqueue(people: Sequence[Person]) -> None:
    """Queue invitations for the workers, which send them one by one after the transaction commits."""
    Person.objects.filter(pk__in=[person.pk for person in people]).update(invitation_due_at=Now())
    INVITATION_QUEUED.notify()


def get_due_invitees() -> QuerySet[Person]:
    return Person.objects.filter(invitation_due_at__lte=Now())


@periodic_task("send bulk invitations", interval_seconds=5, due=[get_due_invitees], wake_on=INVITATION_QUEUED)
def send_due() -> int:
    """Send a batch of due invitations and return how many were handled. Failures are retried.

    Delivery is at least once: if a worker dies, another sends its invitation after RETRY_DELAY.
    """
    due = get_due_invitees().select_related("user", "organisation").order_by("invitation_due_at")
    return sum(process_due(due, "invitation_due_at", RETRY_DELAY, _send_claimed_invitation, limit=BATCH_SIZE))


def _send_claimed_invitation(lease: Lease[Person]) -> bool:
    """Send the invitation if it is still pending, and dequeue it. Return False if sending failed."""
    if lease.row.is_invited and not send_invitation(lease.row):
        return False
    lease.held.update(invitation_due_at=None)
    return True


def is_email_configured() -> bool:
    """Return whether the portal's email backend delivers to real recipients."""
    return not settings.EMAIL_BACKEND.endswith(("filebased.EmailBackend", "console.EmailBackend", "dummy.EmailBackend"))


def _describe_delivery(person: Person) -> str:
    """Say where the message went, which without a mail server is not to the person."""
    if is_email_configured():
        subject = "Invitation" if person.is_invited else "Password setup link"
        return f"{subject} sent to {person.email}."
    sentences = [f"Email is not configured, so nothing was sent to {person.email}."]
    if person.is_invited:
        sentences.append("Send them the invite link yourself.")
    if settings.EMAIL_BACKEND.endswith("filebased.EmailBackend"):
        sentences.append(f"The message was saved to {settings.EMAIL_FILE_PATH}.")
    return " ".join(sentences)
