"""The allauth account adapter: sign-up policy, redirects, password changes and sign-in rate limits."""

from __future__ import annotations

import contextvars
from threading import Thread

from allauth.account.adapter import DefaultAccountAdapter
from allauth.core import context
from django.conf import settings
from django.contrib.auth.hashers import make_password
from django.core.exceptions import PermissionDenied
from django.db import connections, transaction
from django.http import HttpRequest
from django.urls import reverse
from django.utils import timezone
from django.utils.http import url_has_allowed_host_and_scheme

from apps.accounts import membership
from apps.accounts.authentication import list_active_people, revoke_sessions
from apps.accounts.events import PASSWORD_CHANGED
from apps.accounts.models import User
from apps.core.exceptions import ApplicationError
from apps.people.sign_in import audit, password_resets
from apps.timeline.audit_log import record_event
from apps.timeline.isolation.row_security import unrestricted
from rollback_portal.text import format_count

EMAIL_THREAD_NAME = "password-reset-email"


class AccountAdapter(DefaultAccountAdapter):
    """Accounts are created only by an administrator or on the command line."""

    error_messages = {
        **DefaultAccountAdapter.error_messages,
        "email_password_mismatch": "Incorrect email or password. Try again or reset your password.",
        "too_many_login_attempts": "Too many failed attempts. Try again in 15 minutes or reset your password.",
        "incorrect_password": "Incorrect password.",
    }

    def is_open_for_signup(self, request: HttpRequest) -> bool:
        return False

    def is_safe_url(self, url: str) -> bool:
        return is_local_path(url)

    def format_email_subject(self, subject: str) -> str:
        """Add no prefix, because the subject already names the sender."""
        return subject

    def get_reset_password_from_key_url(self, key: str) -> str:
        """Build the reset URL from BASE_URL, because the request's Host header is not trusted."""
        uid, _, token = key.partition("-")
        path = reverse("account_reset_password_from_key", kwargs={"uidb36": uid, "key": token})
        return settings.BASE_URL + path

    def send_password_reset_mail(self, user: User, email: str, context: dict[str, object]) -> None:
        """Send the email in a background thread, so that response time does not reveal whether an account exists."""
        thread_context = contextvars.copy_context()
        arguments = (self._send_reset_email, user, email, str(context["password_reset_url"]))
        Thread(target=thread_context.run, args=arguments, name=EMAIL_THREAD_NAME).start()

    def _send_reset_email(self, user: User, email: str, url: str) -> None:
        try:
            password_resets.send_or_enqueue(user, email, url)
        finally:
            connections.close_all()  # this runs in its own thread, whose database connections Django does not close

    def set_password(self, user: User, password: str) -> None:
        """Save a new password, and revoke the user's API tokens and all sessions except the current one.

        Raises ApplicationError if the password has changed since `user` was loaded, so a reset link works only once.
        """
        is_first_password = not user.has_usable_password()
        password_hash = make_password(password)  # too slow for a transaction
        with transaction.atomic():
            updated_count = User.objects.filter(pk=user.pk, password=user.password).update(
                password=password_hash, reset_email_due_at=None
            )
            if not updated_count:
                raise ApplicationError(
                    "Another request has just changed your password, so this one changed nothing. "
                    "Sign in with the new password, or reset it.",
                    code="stale",
                )
            user.password = password_hash
            if is_first_password:  # for a user with exactly one invitation, setting a password implies accepting it
                membership.accept_sole_invitation(user)
            request = context.request
            current_session_key = request.session.session_key if request.user == user else None
            revoke_sessions(user, except_key=current_session_key)
            with unrestricted():  # bypass row-level security to reach all of the user's organisations
                for person in list_active_people(user):
                    revoked_count = person.tokens.filter(revoked_at=None).update(revoked_at=timezone.now())
                    token_suffix = f" and {format_count(revoked_count, 'token')}" if revoked_count else ""
                    revoked_description = f"Other sessions{token_suffix}"
                    record_event(PASSWORD_CHANGED, person, by=person, ended=revoked_description)

    @transaction.atomic
    def login(self, request: HttpRequest, user: User) -> None:
        """Start the session and record the sign-in in the audit log."""
        last_login = user.last_login
        super().login(request, user)
        has_access = list_active_people(user) or membership.list_invitations(user)
        if not has_access:  # the next request signs a deactivated user out, so this is no sign-in
            user.last_login = last_login
            user.save(update_fields=["last_login"])
        audit.record_sign_in(request, user)

    def logout(self, request: HttpRequest) -> None:
        """Record the sign-out in the audit log and end the session."""
        audit.record_sign_out(request.user)
        super().logout(request)

    def is_reauthentication_required(self, *, app: str, **kwargs: object) -> bool:
        """Return False: our views call `require_recent_sign_in` before they call allauth."""
        return False

    def get_client_ip(self, request: HttpRequest) -> str:
        """Return the client's address. Raises PermissionDenied, naming the header, if the proxy sent something else."""
        try:
            return str(super().get_client_ip(request))
        except PermissionDenied:
            raise PermissionDenied(
                "Your IP address is unknown. The portal operator must make the proxy put it last in X-Forwarded-For."
            ) from None

    def _get_login_attempts_cache_key(self, request: HttpRequest, **credentials: object) -> str:
        """Count per account and IP address, so that an attacker's guesses cannot lock out an approver elsewhere."""
        return f"{self.get_client_ip(request)}:{str(credentials.get('email', '')).lower()}"


def is_local_path(url: str) -> bool:
    """Return whether `url` is a local path that no browser would resolve to another host."""
    return bool(url) and url.startswith("/") and url_has_allowed_host_and_scheme(url, allowed_hosts=None)


def get_next_url(request: HttpRequest, default: str = "") -> str:
    """Return the `next` parameter if it is a local path, otherwise `default` or the overview's."""
    next_url = request.POST.get("next") or request.GET.get("next", "")
    return next_url if is_local_path(next_url) else default or reverse("incidents:home")
