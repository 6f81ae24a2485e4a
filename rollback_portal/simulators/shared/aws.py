"""What all AWS simulators share: dummy credentials, Signature Version 4 verification, error responses and STS.

The signature is computed from the specification, not with botocore, so it checks the adapters independently.
A simulator calls `authorize` for every request, and routes `POST /` to `serve_sts` if `is_sts_request`.
"""

from __future__ import annotations

import hashlib
import hmac
import html
import re
from typing import NamedTuple
from urllib.parse import quote, urlsplit

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, World

from .timestamps import format_iso_millis

ACCOUNT_ID, REGION = "123456789012", "us-east-1"
ROLE_ARN = f"arn:aws:iam::{ACCOUNT_ID}:role/rollback-portal"
PORTAL_ROLE_ARN = "arn:aws:iam::210987654321:role/portal"
WEB_IDENTITY_TOKEN = "simulated-web-identity-token"  # noqa: S105 - a dummy value
CREDENTIALS = {"access_key_id": "SIMULATEDACCESSKEYID", "secret_access_key": "simulated-secret-access-key"}
SESSION_KEY_ID, SESSION_SECRET = "SIMULATEDSESSIONKEYID", "simulated-session-secret"
SESSION_TOKEN = "simulated-session-token"  # noqa: S105 - a dummy value
SESSION_SECONDS = 3600

SECRET_AND_TOKEN_BY_KEY_ID = {
    CREDENTIALS["access_key_id"]: (CREDENTIALS["secret_access_key"], ""),
    SESSION_KEY_ID: (SESSION_SECRET, SESSION_TOKEN),
}
STS_ACTIONS = ("GetCallerIdentity", "AssumeRole", "AssumeRoleWithWebIdentity")
STS_NAMESPACE = "https://sts.amazonaws.com/doc/2011-06-15/"
STS_ERROR_CODES = {
    "MissingAuthenticationTokenException": "MissingAuthenticationToken",
    "UnrecognizedClientException": "InvalidClientTokenId",
    "InvalidSignatureException": "SignatureDoesNotMatch",
}
CODE_BY_STATUS = {401: "ExpiredTokenException", 403: "AccessDeniedException", 429: "ThrottlingException"}
AUTHORIZATION_RE = re.compile(
    r"AWS4-HMAC-SHA256 Credential=(?P<key_id>[^/]+)/(?P<scope>[0-9]{8}/(?P<region>[^/]+)/(?P<service>[^/]+)/"
    r"aws4_request), ?SignedHeaders=(?P<headers>[^,]+), ?Signature=(?P<signature>[0-9a-f]{64})"
)


class SignatureProblem(NamedTuple):
    """Why AWS would reject a request's signature."""

    code: str
    message: str


def json_error(status: int, code: str, message: str) -> Response:
    """Build an error response that clients of the JSON and REST-JSON protocols understand."""
    return json_response(status, {"__type": code, "message": message}, x_amzn_errortype=code)


def render_error(details: ErrorDetails) -> Response:
    """Render an error in AWS's JSON protocol, which reports throttling and authentication errors with status 400."""
    if details.status in CODE_BY_STATUS:
        response = json_error(400, CODE_BY_STATUS[details.status], details.message)
    else:
        code = "ServerException" if details.status >= 500 else "ClientException"
        response = json_error(details.status, code, details.message)
    if details.retry_after:
        response.headers["retry-after"] = details.retry_after
    return response


def get_signed_region(request: Request) -> str:
    """Return the region that a request is signed for. The simulated resources exist only in `REGION`."""
    match = AUTHORIZATION_RE.fullmatch(request.headers.get("authorization", ""))
    return match["region"] if match else ""


def is_sts_request(request: Request) -> bool:
    """Return True if the request calls STS. No such request changes a simulator's state."""
    return request.method == "POST" and request.path in ("", "/") and request.form().get("Action") in STS_ACTIONS


def authorize(request: Request, service: str, status: int = 400) -> Response | None:
    """Return an error unless the request is validly signed for the service, or for STS.

    `status` is the HTTP status of the service's denials. REST services use 403.
    """
    if not is_sts_request(request):
        error = _find_signature_error(request, service)
        return json_error(status, error.code, error.message) if error else None
    if request.form()["Action"] == "AssumeRoleWithWebIdentity":
        return None  # authenticated by its web identity token, not by a signature
    error = _find_signature_error(request, "sts")
    return _sts_error(403, STS_ERROR_CODES[error.code], error.message) if error else None


def serve_sts(world: World, request: Request) -> Response:
    """Serve STS. `ROLE_ARN` can be assumed with any external ID, and `PORTAL_ROLE_ARN` with `WEB_IDENTITY_TOKEN`."""
    form = request.form()
    action = form.get("Action", "")
    if action == "GetCallerIdentity":
        is_session = "x-amz-security-token" in request.headers
        arn = f"sts::{ACCOUNT_ID}:assumed-role/rollback-portal/session" if is_session else f"iam::{ACCOUNT_ID}:user/ci"
        return _sts_result(action, f"<Arn>arn:aws:{arn}</Arn><UserId>SIMULATED</UserId><Account>{ACCOUNT_ID}</Account>")

    if action == "AssumeRoleWithWebIdentity":
        if form.get("RoleArn") != PORTAL_ROLE_ARN or form.get("WebIdentityToken") != WEB_IDENTITY_TOKEN:
            return _sts_error(400, "InvalidIdentityToken", "The web identity token could not be validated.")
    elif form.get("RoleArn") != ROLE_ARN or not form.get("ExternalId"):  # any other action is treated as AssumeRole
        return _sts_error(403, "AccessDenied", f"Not authorized to perform sts:AssumeRole on {form.get('RoleArn')}")
    return _sts_result(
        action,
        f"<Credentials><AccessKeyId>{SESSION_KEY_ID}</AccessKeyId><SecretAccessKey>{SESSION_SECRET}</SecretAccessKey>"
        f"<SessionToken>{SESSION_TOKEN}</SessionToken>"
        f"<Expiration>{format_iso_millis(world.now() + SESSION_SECONDS)}</Expiration></Credentials>",
    )


def _find_signature_error(request: Request, service: str) -> SignatureProblem | None:
    """Verify the AWS Signature Version 4, and return the problem, or None if it is valid."""
    match = AUTHORIZATION_RE.fullmatch(request.headers.get("authorization", ""))
    if not match:
        return SignatureProblem("MissingAuthenticationTokenException", "Missing Authentication Token")
    secret, token = SECRET_AND_TOKEN_BY_KEY_ID.get(match["key_id"], ("", ""))
    if not secret or request.headers.get("x-amz-security-token", "") != token:
        return SignatureProblem("UnrecognizedClientException", "The security token included in the request is invalid.")
    if match["service"] != service:
        return SignatureProblem(
            "InvalidSignatureException", f"Credential should be scoped to correct service: '{service}'."
        )

    canonical_request = _build_canonical_request(request, match["headers"])
    digest = hashlib.sha256(canonical_request.encode()).hexdigest()
    string_to_sign = "\n".join(["AWS4-HMAC-SHA256", request.headers.get("x-amz-date", ""), match["scope"], digest])
    signing_key = f"AWS4{secret}".encode()
    for scope_part in match["scope"].split("/"):
        signing_key = hmac.digest(signing_key, scope_part.encode(), "sha256")
    signature = hmac.digest(signing_key, string_to_sign.encode(), "sha256")
    if signature.hex() != match["signature"]:
        # Like AWS, quote the canonical request in the error.
        message = f"The signature does not match. Canonical string: {canonical_request}"
        return SignatureProblem("InvalidSignatureException", message)
    return None


def _build_canonical_request(request: Request, signed_headers: str) -> str:
    """Return the canonical request as defined by AWS Signature Version 4."""
    path = urlsplit(request.base_url).path + (request.original_path or request.path)
    pairs = []
    for name, values in request.query.items():
        pairs += [(quote(name, safe=""), quote(value, safe="")) for value in values]
    query = "&".join(f"{name}={value}" for name, value in sorted(pairs))

    headers = ""
    for name in signed_headers.split(";"):
        raw_value = request.headers.get(name, "")
        collapsed_value = " ".join(raw_value.split())
        headers += f"{name}:{collapsed_value}\n"
    return "\n".join([request.method, quote(path or "/"), query, headers, signed_headers, request.digest])


def _sts_result(action: str, content: str) -> Response:
    body = f'<{action}Response xmlns="{STS_NAMESPACE}"><{action}Result>{content}</{action}Result></{action}Response>'
    return Response(200, body.encode(), {"content-type": "text/xml"})


def _sts_error(status: int, code: str, message: str) -> Response:
    error = f"<Error><Type>Sender</Type><Code>{code}</Code><Message>{html.escape(message)}</Message></Error>"
    body = f'<ErrorResponse xmlns="{STS_NAMESPACE}">{error}</ErrorResponse>'
    return Response(status, body.encode(), {"content-type": "text/xml"})
