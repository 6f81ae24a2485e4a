"""Views for linking and unlinking chat accounts."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.chat import accounts
from apps.notifications.models import ChatAccount
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


class ConfirmOwnershipForm(forms.Form):
    """Confirmation of ownership, required if the chat profile's email does not match the person's."""

    mine = forms.BooleanField(label="I confirm that this is my chat account")


@require_http_methods(["GET", "POST"])
def link_chat_account(request: Request, token: str) -> HttpResponse:
    """Confirm that a chat account belongs to the user, and link it."""
    require_recent_sign_in(request, next_url=request.path)
    link_token = accounts.parse_link_token(token, request.organisation.pk)
    profile = accounts.fetch_profile(link_token)
    email_matches = False
    if profile and profile.email:
        email_matches = profile.email.casefold() == request.person.email.casefold()
    # A matching email address is enough. Otherwise the user must tick a box to confirm that they own the account.
    form = ConfirmOwnershipForm(request.POST if request.method == "POST" else None)
    if request.method == "POST" and (email_matches or form.is_valid()):
        chat_account = accounts.link_account(link_token, by=request.person)
        messages.success(
            request, f"{chat_account.connection_name} account {chat_account.name} is now linked to your profile."
        )
        return redirect(f"{reverse('people:profile')}#chat-accounts")
    context = {"link_token": link_token, "profile": profile, "email_matches": email_matches, "form": form}
    return render(request, "chat/link_chat.html", context, status=422 if form.errors else 200)


@require_POST
def unlink_chat_account(request: Request, pk: UUID) -> HttpResponse:
    """Unlink one of the user's chat accounts. Administrators can unlink any."""
    chat_account = accounts.unlink_account(get_or_404(ChatAccount, request, pk=pk), by=request.person)
    messages.info(request, f"Chat account {chat_account.name} unlinked.")
    is_own = chat_account.person_id == request.person.pk
    page_url = reverse("people:profile") if is_own else reverse("people:person", args=[chat_account.person_id])
    return redirect(f"{page_url}#chat-accounts")
