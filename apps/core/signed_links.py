"""Links that work without an account. Each carries a signed row ID, so it is unguessable and revocable."""

from __future__ import annotations

from base64 import urlsafe_b64decode, urlsafe_b64encode
from uuid import UUID

from django.core.signing import BadSignature, Signer


def sign_id(object_id: UUID, salt: str) -> str:
    """Return the signed URL token for a row ID. `salt` identifies the kind of link."""
    return Signer(salt=salt, sep=".").sign(urlsafe_b64encode(object_id.bytes).rstrip(b"=").decode())


def unsign_id(token: str, salt: str) -> UUID | None:
    """Return the ID in a signed token, or None if the token is forged, altered or signed with another salt."""
    try:
        unpadded_id = Signer(salt=salt, sep=".").unsign(token)
        return UUID(bytes=urlsafe_b64decode(unpadded_id + "=="))
    except BadSignature, ValueError:
        return None
