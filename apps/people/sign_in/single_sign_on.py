"""OpenID Connect sign-in: verifies the provider's identity and maps it to an existing user.

Accounts are never created from SSO. The first sign-in matches a user by verified email. Later sign-ins match by issuer
and subject, so an email that is later reassigned grants no access.
"""

from __future__ import annotations

import hashlib
import logging
import time
from collections.abc import Mapping
from datetime import timedelta
from typing import Any
from urllib.parse import urlsplit

from allauth.core.exceptions import ImmediateHttpResponse
from allauth.socialaccount.adapter import DefaultSocialAccountAdapter, get_adapter
from allauth.socialaccount.models import SocialAccount, SocialApp, SocialLogin, SocialToken
from allauth.socialaccount.providers.base.constants import AuthError, AuthProcess
from allauth.socialaccount.providers.oauth2.client import OAuth2Error
from allauth.socialaccount.providers.openid_connect.provider import OpenIDConnectProvider
from allauth.socialaccount.providers.openid_connect.views import OpenIDConnectOAuth2Adapter
from django.conf import settings
from django.contrib.auth.models import AnonymousUser
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils import timezone

from apps.accounts import membership
from apps.accounts.authentication import (
    list_active_people,
    may_enrol_first_factor,
    reclaim_account,
    store_sso_auth_time,
    store_sso_identification,
)
from apps.accounts.events import SSO_ACCOUNT_LINKED
from apps.accounts.models import Person, User
from apps.people.roles import directory_groups
from apps.people.sign_in import audit, id_tokens
from apps.people.sign_in import claims as oidc_claims
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.isolation.row_security import unrestricted
from rollback_portal.url_settings import has_credentials

log = logging.getLogger("apps.accounts")

PROVIDER = directory_groups.PROVIDER
MAX_CLOCK_SKEW_SECONDS = 60


class SignInRejectedError(Exception):
    """The identity from the provider may not sign in. The message is user-facing."""


def is_configured() -> bool:
    return settings.SINGLE_SIGN_ON is not None


def get_sso_config() -> Any:
    """Return the SSO settings: issuer, client, name and groups claim. Raises SocialApp.DoesNotExist if unset."""
    if settings.SINGLE_SIGN_ON is None:
        raise SocialApp.DoesNotExist("Single sign-on is not configured.")
    return settings.SINGLE_SIGN_ON


def get_portal_host() -> str:
    return urlsplit(settings.BASE_URL).hostname or ""


def compute_uid(claims: Mapping[str, object]) -> str:
    """Return the stable local identifier of an SSO identity: a digest of issuer and subject."""
    return hashlib.sha256(f"{claims['iss']}\n{claims['sub']}".encode()).hexdigest()


class OidcAdapter(OpenIDConnectOAuth2Adapter):
    """Handles the requests to the provider. `login_state` is what the session stored before the redirect."""

    def __init__(self, request: HttpRequest, provider_id: str = PROVIDER) -> None:
        super().__init__(request, provider_id)
        self.login_state: dict[str, Any] = {}
        self.uid = ""
        self.auth_time: float | None = None
        self.sso_session_id = ""  # the provider's `sid`, if it sends one

    @property
    def openid_config(self) -> dict[str, object]:
        """The provider's discovery document. Raises OAuth2Error if its issuer does not match."""
        if has_credentials(get_sso_config().issuer):
            raise OAuth2Error("The portal operator must remove the user name and password from OIDC_ISSUER.")
        discovery_document = super().openid_config
        if discovery_document.get("issuer") != get_sso_config().issuer:
            raise OAuth2Error("The issuer in the identity provider's discovery document does not match OIDC_ISSUER.")
        return discovery_document

    def get_callback_url(self, request: HttpRequest, app: SocialApp) -> str:
        """Build the callback URL from BASE_URL, because the request's Host header is not trusted."""
        return settings.BASE_URL + reverse("single_sign_on_return")

    def complete_login(
        self, request: HttpRequest, app: SocialApp, token: SocialToken, **kwargs: Mapping[str, object]
    ) -> SocialLogin:
        """Verify the ID token and return the login. Raises OAuth2Error if verification fails."""
        token_response = kwargs["response"]
        try:
            claims = id_tokens.verify_id_token(
                str(token_response.get("id_token", "")),
                keys=self.fetch_signing_keys(),
                issuer=get_sso_config().issuer,
                client_id=app.client_id,
                nonce=self.login_state.get("nonce", ""),
            )
        except id_tokens.InvalidTokenError as error:
            raise OAuth2Error(str(error)) from None
        self.uid = compute_uid(claims)
        self.auth_time = oidc_claims.get_auth_time(claims)
        self.sso_session_id = str(claims.get("sid") or "")
        provider = self.get_provider()
        complete_claims = self._complete_claims(claims, token)
        return provider.sociallogin_from_response(request, {"id_token": complete_claims})

    def fetch_signing_keys(self) -> list[dict[str, object]]:
        """Fetch the provider's current JWKS keys. Raises OAuth2Error."""
        with get_adapter().get_requests_session() as session:
            response = session.get(self.openid_config["jwks_uri"])
            response.raise_for_status()
        keys = response.json().get("keys", [])
        return [key for key in keys if isinstance(key, dict)]

    def _complete_claims(self, claims: oidc_claims.Claims, token: SocialToken) -> oidc_claims.Claims:
        """Fetch missing claims from the userinfo endpoint, which must return the same subject."""
        if (
            oidc_claims.is_complete(claims, get_sso_config().groups_claim)
            or "userinfo_endpoint" not in self.openid_config
        ):
            return claims
        userinfo = self._fetch_user_info(token.token)
        if userinfo.get("sub") != claims["sub"]:
            raise OAuth2Error("The identity provider's userinfo response does not match the subject of the ID token.")
        return oidc_claims.merge_userinfo(claims, userinfo)


class OidcProvider(OpenIDConnectProvider):
    """The OIDC provider configured through environment variables."""

    def get_oauth2_adapter(self, request: HttpRequest) -> OidcAdapter:
        return OidcAdapter(request, self.app.provider_id)

    def extract_uid(self, data: Mapping[str, oidc_claims.Claims]) -> str:
        """Return an identifier that cannot collide with one from another issuer."""
        return compute_uid(data["id_token"])


class SocialAccountAdapter(DefaultSocialAccountAdapter):
    """The allauth hooks for SSO sign-ins."""

    def list_apps(
        self, request: HttpRequest, provider: str | None = None, client_id: str | None = None
    ) -> list[SocialApp]:
        """Return the configured provider, if any. SocialApp rows in the database are ignored."""
        sso_config = settings.SINGLE_SIGN_ON
        if sso_config is None:
            return []
        return [
            SocialApp(
                provider=OpenIDConnectProvider.id,
                provider_id=PROVIDER,
                name=sso_config.name,
                client_id=sso_config.client_id,
                secret=sso_config.client_secret,
                settings={
                    "server_url": sso_config.issuer.rstrip("/") + "/.well-known/openid-configuration",
                    "oauth_pkce_enabled": True,
                    "scope": list(sso_config.scopes),
                },
            )
        ]

    def get_provider(self, request: HttpRequest, provider: str, client_id: str | None = None) -> OidcProvider:
        """Return the provider. Raises SocialApp.DoesNotExist if none is configured."""
        return OidcProvider(request, app=self.get_app(request, provider, client_id))

    def is_open_for_signup(self, request: HttpRequest, sociallogin: SocialLogin) -> bool:
        """Never create accounts from SSO."""
        return False

    def pre_social_login(self, request: HttpRequest, sociallogin: SocialLogin) -> None:
        """Handle a reauthentication, or find the user, link the SSO identity and sync their groups."""
        claims = sociallogin.account.extra_data["id_token"]
        try:
            with transaction.atomic():
                is_reauthentication = sociallogin.state.get("process") == AuthProcess.REDIRECT
                if is_reauthentication:
                    _handle_reauthentication(request, sociallogin, claims)
                else:
                    _handle_sign_in(request, sociallogin, claims)
        except SignInRejectedError as error:
            audit.queue_failure(request, str(claims.get("email") or ""), audit.SSO_REJECTED)
            raise ImmediateHttpResponse(render_rejection(request, str(error))) from None

    def on_authentication_error(
        self,
        request: HttpRequest,
        provider: object,
        error: str | None = None,
        exception: Exception | None = None,
        extra_context: object = None,
    ) -> None:
        """Respond with a page that explains why sign-in failed."""
        if exception is not None:
            log.warning("Single sign-on failed: %s", exception)
            reason = (
                str(exception)
                if isinstance(exception, OAuth2Error)
                else "Could not process the identity provider's response."
            )
        elif error == AuthError.CANCELLED:
            reason = "Sign-in was cancelled."
        else:
            reason = "The identity provider's response does not match a sign-in started in this browser."
            if settings.SESSION_COOKIE_NAME not in request.COOKIES:
                reason += (
                    f" The session cookie is missing. Start at {settings.BASE_URL}{settings.BASE_PATH}/ (BASE_URL). "
                    "If you did, the portal operator must check that no proxy adds SameSite=Strict to Set-Cookie."
                )
        raise ImmediateHttpResponse(render_rejection(request, reason))


def is_recently_linked(user: User | AnonymousUser) -> bool:
    """Return whether the user was first linked to the provider within the reauthentication timeout."""
    cutoff = timezone.now() - timedelta(seconds=settings.ACCOUNT_REAUTHENTICATION_TIMEOUT)
    return SocialAccount.objects.filter(user=user, provider=PROVIDER, date_joined__gt=cutoff).exists()


def render_rejection(request: HttpRequest, reason: str) -> HttpResponse:
    """Return the 403 page that explains why sign-in failed."""
    context = {
        "reason": reason,
        "sso_provider": settings.SINGLE_SIGN_ON,
        "may_enrol_first_factor": may_enrol_first_factor(request),
    }
    return render(request, "socialaccount/denied.html", context, status=403)


def _handle_sign_in(request: HttpRequest, sociallogin: SocialLogin, claims: oidc_claims.Claims) -> None:
    """Link the SSO identity to its user and sync their roles. Raises SignInRejectedError if they have no access."""
    user = sociallogin.user if sociallogin.is_existing else _find_user_by_email(claims)
    deactivated_message = "Your account is deactivated. Ask an administrator of your organisation to reactivate it."
    if user is None:  # only narrows the type: an existing login always has a user
        raise SignInRejectedError(deactivated_message)
    if user.is_email_unverified:
        # An administrator who copied the invite link may have set this account's credentials, so revoke them.
        reclaim_account(user)
    is_first_sign_in = not sociallogin.is_existing and not user.has_usable_password()
    if is_first_sign_in:  # for a user with exactly one invitation, signing in implies accepting it
        membership.accept_sole_invitation(user)

    people = list_active_people(user)  # one Person per organisation
    has_access = user.is_active and (people or membership.list_invitations(user))
    if not has_access:
        raise SignInRejectedError(deactivated_message)

    if not sociallogin.is_existing:
        _link_account(sociallogin, user, people)
    groups = oidc_claims.get_groups(claims, get_sso_config().groups_claim)
    with unrestricted():  # bypass row-level security, which limits a signed-in user to one organisation
        for person in people:
            directory_groups.sync_roles(person, groups=groups)


def _find_user_by_email(claims: oidc_claims.Claims) -> User:
    email = oidc_claims.get_email(claims)
    if not email:
        raise SignInRejectedError(
            "The identity provider did not send your email address. Ask its administrator to enable the email claim."
        )
    if not (get_sso_config().trusts_emails or oidc_claims.is_email_verified(claims)):
        raise SignInRejectedError(
            f"The identity provider has not verified {email}. Verify the address there and sign in again. If "
            "the provider never reports verification, the portal operator can set OIDC_TRUST_EMAILS."
        )
    user = User.objects.select_for_update().filter(email=email).first()
    if user is None:
        raise SignInRejectedError(
            f"No account found for {email}. Ask an administrator of your organisation for an invitation."
        )
    if SocialAccount.objects.filter(user=user, provider=PROVIDER).exists():
        raise SignInRejectedError(f"{email} is already linked to a different SSO account. Contact an administrator.")
    return user


def _link_account(sociallogin: SocialLogin, user: User, people: list[Person]) -> None:
    sociallogin.user = user
    sociallogin.account.user = user
    sociallogin.account.save()
    for person in people:
        record_event(SSO_ACCOUNT_LINKED, person, by=SYSTEM, name=person.name, service=get_sso_config().name)


def _handle_reauthentication(request: HttpRequest, sociallogin: SocialLogin, claims: oidc_claims.Claims) -> None:
    """Record a reauthentication if the SSO provider made the current user sign in again after our redirect."""
    if not request.user.is_authenticated or sociallogin.user != request.user:
        raise SignInRejectedError("The SSO account does not match the signed-in user. Nothing was changed.")

    auth_time = oidc_claims.get_auth_time(claims)
    redirected_at = float(sociallogin.state.get("begun_at", time.time()))
    supports_reauthentication = get_sso_config().supports_reauthentication
    if not supports_reauthentication or auth_time is None:
        # The provider cannot prove a new sign-in, so the user needs local MFA instead. Briefly allow them to enrol.
        store_sso_identification(request)
    if not supports_reauthentication:
        return
    if auth_time is None or auth_time < redirected_at - MAX_CLOCK_SKEW_SECONDS:
        raise SignInRejectedError(
            "Reauthentication failed because the identity provider did not confirm a new sign-in. Nothing was changed. "
            "If this keeps happening, as with GitLab, the portal operator can set OIDC_REAUTHENTICATION=off."
        )
    store_sso_auth_time(request, auth_time)
