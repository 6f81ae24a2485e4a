"""Google's OAuth token endpoint, and the dummy service account key that it accepts."""

from __future__ import annotations

import json

import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

PROJECT = "shop-production"
EMAIL = f"rollback-portal@{PROJECT}.iam.gserviceaccount.com"
ACCESS_TOKEN = "simulated-google-access-token"  # noqa: S105 - a dummy value
OAUTH_PATH = "/token"
OAUTH_URL = "https://oauth2.googleapis.com/token"
JWT_BEARER_GRANT = "urn:ietf:params:oauth:grant-type:jwt-bearer"
routes = Routes()


def _build_dummy_key() -> rsa.RSAPrivateKey:
    """Build the key from fixed primes, so that every process has the same one and no key file is committed."""
    # Two 1024-bit primes, written compactly as a round number plus an offset.
    p = (3 << 1022) + 1037
    q = (7 << 1021) + 309
    public_exponent = 65537
    totient = (p - 1) * (q - 1)
    private_exponent = pow(public_exponent, -1, totient)
    numbers = rsa.RSAPrivateNumbers(
        p=p,
        q=q,
        d=private_exponent,
        dmp1=rsa.rsa_crt_dmp1(private_exponent, p),
        dmq1=rsa.rsa_crt_dmq1(private_exponent, q),
        iqmp=rsa.rsa_crt_iqmp(p, q),
        public_numbers=rsa.RSAPublicNumbers(public_exponent, p * q),
    )
    return numbers.private_key(unsafe_skip_rsa_key_validation=True)


KEY = _build_dummy_key()
KEY_FILE = json.dumps(
    {
        "type": "service_account",
        "project_id": PROJECT,
        "private_key_id": "simulated",
        "private_key": KEY.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        ).decode(),
        "client_email": EMAIL,
        "token_uri": OAUTH_URL,
    }
)


@routes.add("POST", OAUTH_PATH, mutates=False)
def issue_token(world: World, request: Request) -> Response:
    form = request.form()
    if form.get("grant_type") != JWT_BEARER_GRANT:
        return json_response(400, {"error": "unsupported_grant_type", "error_description": "Invalid grant_type."})
    try:
        jwt.decode(form.get("assertion", ""), KEY.public_key(), ["RS256"], audience=OAUTH_URL, issuer=EMAIL)
    except jwt.InvalidTokenError:
        return json_response(400, {"error": "invalid_grant", "error_description": "Invalid JWT Signature."})
    return json_response(200, {"access_token": ACCESS_TOKEN, "expires_in": 3599, "token_type": "Bearer"})
