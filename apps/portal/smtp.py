"""The email backend for an `smtp://` or `smtps://` EMAIL_URL: Django's, with OAuth and UTF-8 passwords."""

from __future__ import annotations

import smtplib
from typing import Any, cast

from django.conf import settings
from django.core.mail.backends import smtp

from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.shared.smtp_client import SmtpClient
from rollback_portal.sdk.shared.smtp_oauth import build_token_request


class ImplicitTlsClient(SmtpClient, smtplib.SMTP_SSL):
    """An SmtpClient that starts TLS as soon as it connects."""


class EmailBackend(smtp.EmailBackend):
    """Authenticates through SmtpClient. Every failure is an SMTPException or OSError, as in Django's backend."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._password = self.password
        self.password = ""  # without a password, Django skips its own login()

    @property
    def connection_class(self) -> type[SmtpClient]:
        return ImplicitTlsClient if self.use_ssl else SmtpClient

    def open(self) -> bool | None:
        """Connect and authenticate. Return whether the connection is new, or None after a silent failure."""
        is_new = super().open()
        if not is_new:
            return is_new
        client = cast("SmtpClient", self.connection)
        try:
            self._authenticate(client)
        except OSError:  # includes SMTPException
            client.disconnect()
            self.connection = None
            if not self.fail_silently:
                raise
            return None
        return True

    def _authenticate(self, client: SmtpClient) -> None:
        try:
            token_request = build_token_request(self.host, {**settings.MAIL.oauth_options, "user": self.username})
            if token_request:
                client.authenticate_with_oauth(self.username, token_request)
            elif self.username and self._password:
                client.authenticate_with_password(self.username, self._password)
        except ProviderError as error:
            raise smtplib.SMTPException(str(error)) from None
