"""Reads email, group and authentication time claims, allowing for differences between OIDC providers.

The standard claim is `email_verified`, but Microsoft Entra ID sends `xms_edov` or `verified_primary_email` instead, and
Authentik always sends `false`.
"""

from __future__ import annotations

import time
from collections.abc import Mapping

from apps.people.roles import directory_groups

Claims = Mapping[str, object]
VERIFICATION_CLAIMS = ("email_verified", "xms_edov", "verified_primary_email")
TRUE_VALUES = (True, "true", "True", "1")  # also matches 1 == True


def get_email(claims: Claims) -> str:
    """Return the normalised email from the claims, or ""."""
    if email := claims.get("email"):
        return str(email).strip().lower()
    verified_emails = _get_verified_emails(claims)
    return verified_emails[0] if verified_emails else ""


def is_email_verified(claims: Claims) -> bool:
    """Return whether the provider has verified the email."""
    # `xms_edov` (email domain owner verified) is Microsoft Entra ID's equivalent of `email_verified`.
    if claims.get("email_verified") in TRUE_VALUES or claims.get("xms_edov") in TRUE_VALUES:
        return True
    return get_email(claims) in _get_verified_emails(claims)


def merge_userinfo(claims: Claims, userinfo: Claims) -> dict[str, object]:
    """Merge userinfo into the token's claims, which take precedence.

    If userinfo has a different email, its verification claims are dropped.
    """
    token_email = get_email(claims)
    if token_email and get_email(userinfo) != token_email:
        userinfo = {name: value for name, value in userinfo.items() if name not in VERIFICATION_CLAIMS}
    return {**userinfo, **claims}


def get_groups(claims: Claims, claim_name: str) -> frozenset[str] | None:
    """Return the groups in the claim, or None if the provider omitted them because there are too many.

    Microsoft Entra ID omits the claim above 200 groups and adds an overage hint. Other providers omit it for a user
    with no groups, so a missing claim without that hint means no groups.
    """
    distributed_claims = claims.get("_claim_names")
    is_distributed = isinstance(distributed_claims, Mapping) and claim_name in distributed_claims
    has_overage = is_distributed or claims.get("hasgroups") in TRUE_VALUES
    if claim_name not in claims and has_overage:
        return None
    return directory_groups.parse_group_claim(claims.get(claim_name))


def is_complete(claims: Claims, groups_claim: str) -> bool:
    """Return whether the claims have a verified email and group information, so that userinfo is not needed."""
    # get_groups() returns None if the provider says that there are too many groups to list.
    has_group_info = groups_claim in claims or get_groups(claims, groups_claim) is None
    return has_group_info and bool(get_email(claims)) and is_email_verified(claims)


def get_auth_time(claims: Claims) -> float | None:
    """Return `auth_time` as a Unix timestamp no later than now, or None if it is missing or not a number."""
    auth_time = claims.get("auth_time")
    if isinstance(auth_time, bool) or not isinstance(auth_time, int | float):
        return None
    return min(float(auth_time), time.time())


def _get_verified_emails(claims: Claims) -> list[str]:
    claim = claims.get("verified_primary_email")
    entries = claim if isinstance(claim, list) else [claim]
    return [email.strip().lower() for email in entries if isinstance(email, str) and email.strip()]
