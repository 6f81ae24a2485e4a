"""Verifies OIDC ID tokens and back-channel logout tokens.

Validation follows OpenID Connect Core 1.0, section 3.1.3.7. The signature is always checked, even though the token
comes directly from the provider, so that an intermediate proxy cannot impersonate a user.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence

import jwt

ALLOWED_ALGORITHMS = frozenset(
    {"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}
)
ALLOWED_KEY_TYPES = frozenset({"RSA", "EC", "OKP"})  # never "oct": shared secrets are not accepted
LEEWAY_SECONDS = 60
REQUIRED_ID_CLAIMS = ["iss", "sub", "aud", "exp", "iat", "nonce"]
LOGOUT_EVENT = "http://schemas.openid.net/event/backchannel-logout"
REQUIRED_LOGOUT_CLAIMS = ["iss", "sub", "aud", "exp", "iat", "jti", "events"]
WRONG_AUDIENCE_MESSAGE = "The identity provider's token was issued for another application."


class InvalidTokenError(Exception):
    """The token failed verification. The message is user-facing and contains nothing from the token."""


def verify_id_token(
    token: str, *, keys: Sequence[dict[str, object]], issuer: str, client_id: str, nonce: str
) -> dict[str, object]:
    """Return the claims of an ID token. Raises InvalidTokenError if any check fails."""
    claims = _decode_and_verify(token, keys, issuer, client_id, REQUIRED_ID_CLAIMS)
    # Some providers, such as Zitadel, list several clients in `aud`. The token must then have an `azp` (authorised
    # party) claim, whose value `_decode_and_verify` has checked.
    audience = claims["aud"]
    has_other_audiences = isinstance(audience, list) and set(audience) != {client_id}
    if has_other_audiences and "azp" not in claims:
        raise InvalidTokenError(WRONG_AUDIENCE_MESSAGE)
    token_nonce = str(claims["nonce"])
    if not nonce or not hmac.compare_digest(token_nonce.encode(), nonce.encode()):
        raise InvalidTokenError("The ID token's nonce does not match this sign-in attempt.")
    return claims


def verify_logout_token(
    token: str, *, keys: Sequence[dict[str, object]], issuer: str, client_id: str
) -> dict[str, object]:
    """Return the claims of a logout token (OpenID Connect Back-Channel Logout 1.0, section 2.6).

    Raises InvalidTokenError. A token without `sub` is rejected although the standard allows it, because users are
    identified by subject only.
    """
    claims = _decode_and_verify(token, keys, issuer, client_id, REQUIRED_LOGOUT_CLAIMS)
    events = claims["events"]
    has_logout_event = isinstance(events, dict) and isinstance(events.get(LOGOUT_EVENT), dict)
    if "nonce" in claims or not has_logout_event:  # the standard forbids a nonce, which marks an ID token
        raise InvalidTokenError("The token is not a valid logout token.")
    return claims


def _decode_and_verify(
    token: str, keys: Sequence[dict[str, object]], issuer: str, client_id: str, required_claims: list[str]
) -> dict[str, object]:
    """Return the claims of an unexpired token that the provider signed for this client."""
    try:
        header = jwt.get_unverified_header(token)
        algorithm = str(header.get("alg"))
        if algorithm not in ALLOWED_ALGORITHMS:
            raise InvalidTokenError("The identity provider's token uses an unsupported signing algorithm.")
        claims = jwt.decode(
            token,
            _select_signing_key(keys, header.get("kid"), algorithm),
            algorithms=[algorithm],
            audience=client_id,
            issuer=issuer,
            leeway=LEEWAY_SECONDS,
            options={"require": required_claims},
        )
    except jwt.PyJWTError as error:
        raise InvalidTokenError(_describe_jwt_error(error)) from None
    if claims.get("azp", client_id) != client_id:
        raise InvalidTokenError(WRONG_AUDIENCE_MESSAGE)
    return dict(claims)


def _select_signing_key(keys: Sequence[dict[str, object]], kid: object, algorithm: str) -> jwt.PyJWK:
    """Return the only JWKS key that fits the token's algorithm and key ID. `use`, `alg` and `kid` are optional."""
    signing_keys = [key for key in keys if key.get("kty") in ALLOWED_KEY_TYPES and key.get("use", "sig") == "sig"]
    matching_keys = [key for key in signing_keys if key.get("alg", algorithm) == algorithm]
    if kid:
        matching_keys = [key for key in matching_keys if key.get("kid") == kid]
    if len(matching_keys) != 1:
        raise InvalidTokenError("The identity provider's token is signed with an unknown key.")
    return jwt.PyJWK(matching_keys[0], algorithm=algorithm)


def _describe_jwt_error(error: jwt.PyJWTError) -> str:
    messages_by_type = {
        jwt.ExpiredSignatureError: "The identity provider's token has expired.",
        jwt.InvalidAudienceError: WRONG_AUDIENCE_MESSAGE,
        jwt.InvalidIssuerError: "The token's issuer does not match the configured identity provider.",
        jwt.InvalidSignatureError: "The identity provider's token has an invalid signature.",
    }
    for error_type, message in messages_by_type.items():
        if isinstance(error, error_type):
            return message
    return "The identity provider's token is invalid."
