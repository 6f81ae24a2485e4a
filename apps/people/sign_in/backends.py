"""Password sign-in for accounts that share their address with another account. See `address_reuse`."""

from __future__ import annotations

from typing import Any

from django.contrib.auth.backends import ModelBackend
from django.http import HttpRequest

from apps.accounts.models import User


class SharedEmailBackend(ModelBackend):
    """Authenticates by `User.shared_email`, after the account that owns the address has rejected the password."""

    def authenticate(
        self, request: HttpRequest | None, username: str | None = None, password: str | None = None, **credentials: Any
    ) -> User | None:
        email = credentials.get("email", "").strip().lower()
        if not email or not password:
            return None
        users = User.objects.filter(shared_email=email, is_active=True).order_by("-date_joined")
        return next((user for user in users if user.check_password(password)), None)
