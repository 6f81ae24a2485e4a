"""What subscribers read in their mails: plain text, no more than one needs, and how to get no more of them."""

from __future__ import annotations

from base64 import urlsafe_b64decode, urlsafe_b64encode
from uuid import UUID

from django.conf import settings
from django.core.signing import BadSignature, Signer
from django.urls import reverse

from apps.communications import status_words
from apps.communications.models import Subscription, Update
from apps.communications.time_words import clock
from apps.timeline.exceptions import Missing


def question(subscription: Subscription) -> tuple[str, str]:
    """Return subject and text of the first mail: what would come, and that doing nothing is enough to be left alone.

    An address that has agreed before is only led to its own page.
    """
    incident = subscription.incident
    about = status_words.ABOUT_ONE.format(title=incident.title) if incident else status_words.ABOUT_ALL
    said = {"name": subscription.organisation.name, "about": about, "page": address_of(subscription)}
    if subscription.confirmed_at:
        return status_words.MAIL_KNOWN.format(**said), status_words.MAIL_KNOWN_TEXT.format(**said)
    return status_words.MAIL_QUESTION.format(**said), status_words.MAIL_QUESTION_TEXT.format(**said)


def news(update: Update, page: str) -> tuple[str, str]:
    """Return subject and text of an update. How to leave is added for each reader by whoever sends it."""
    incident = update.incident
    organisation = incident.organisation
    due = update.next_update_at
    paragraphs = (
        f"{organisation.name}, {clock(organisation, update.created_at)}",
        update.text,
        status_words.MAIL_PROMISED.format(time=clock(organisation, due)) if due else "",
        status_words.MAIL_PAGE.format(page=page) if page else "",
    )
    return f"{update.phase_words}: {incident.title}"[:200], "\n\n".join(filter(None, paragraphs))


SIGNER = Signer(salt="communications.subscription", sep=".")


BROKEN = status_words.LINK_BROKEN.format(source="mail")


def address_of(subscription: Subscription) -> str:
    """Return the whole address of its page."""
    return settings.BASE_URL + reverse("communications:subscription", args=[word_of(subscription)])


def word_of(subscription: Subscription) -> str:
    """Return the part of the address that names and proves a subscription."""
    return SIGNER.sign(urlsafe_b64encode(subscription.pk.bytes).rstrip(b"=").decode())


def subscription_of(word: str) -> Subscription | None:
    """Return what a word names, or None when it is over. Raises Missing for a word that is not ours."""
    rows = Subscription.objects.select_related("organisation", "incident")
    return rows.filter(pk=named(word)).first()


def named(word: str) -> UUID:
    """Return the id that a word proves, whether there still is such a row or not. Raises Missing."""
    try:
        return UUID(bytes=urlsafe_b64decode(SIGNER.unsign(word) + "=="))
    except (BadSignature, ValueError):
        raise Missing(BROKEN, says=BROKEN) from None
