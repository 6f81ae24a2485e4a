"""Reauthenticates with a password submitted in the same form, so that approving takes a single step."""

from __future__ import annotations

from typing import cast

from allauth.account.forms import ReauthenticateForm
from django.http import HttpRequest

from apps.accounts.authentication import complete_reauthentication, has_recent_sign_in
from apps.accounts.models import User
from apps.people.sign_in import audit


def verify_inline_password(request: HttpRequest) -> str:
    """Reauthenticate with the POSTed `password` field. Return an error message, or "".

    The check is skipped if the field is empty or the user authenticated recently. Wrong passwords are rate limited as
    at sign-in.
    """
    password = request.POST.get("password", "")
    if not password or has_recent_sign_in(request):
        return ""
    user = cast(User, request.user)
    form = ReauthenticateForm(user=user, data={"password": password})
    if form.is_valid():
        complete_reauthentication(request, form)
        return ""
    audit.queue_failure(request, user.email, audit.REAUTHENTICATION_FAILED)
    return " ".join(form.errors.get("password", ["Incorrect password."]))
