"""Takes the password that a form brings along, so that whoever approves presses one button and not two."""

from __future__ import annotations

from typing import cast

from allauth.account.forms import ReauthenticateForm
from django.http import HttpRequest

from apps.accounts import reauthentication
from apps.accounts.models import User
from apps.accounts.sign_in import audit


def take_password(request: HttpRequest) -> str:
    """Count the field `password` as proof of who is there; return why it is none, or an empty text.

    Nothing is asked of somebody who has proved it lately, and wrong ones are limited as at the sign-in.
    """
    given = request.POST.get("password", "")
    if not given or reauthentication.is_fresh(request):
        return ""
    user = cast(User, request.user)
    form = ReauthenticateForm(user=user, data={"password": given})
    if form.is_valid():
        reauthentication.prove(request, form)
        return ""
    audit.keep_failure(request, user.email, audit.WRONG_PROOF)
    return " ".join(form.errors.get("password", ["This password is not right."]))
