"""AWS credentials, Signature Version 4 requests and error classification.

botocore only signs. Requests go through the portal's HTTP client, and the default credential chain is never used.
"""

from __future__ import annotations

import base64
import hashlib
import html
import json
import logging
import os
import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause, Field, Outcome, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError, MisconfiguredError, NotSentError, Request, Response
from rollback_portal.sdk.outcomes import (
    classify_error_response,
    dig,
    rejected_outcome,
    retry_later_outcome,
    sanitise_text,
)
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.shared.portal_identity import read_identity_token
from rollback_portal.sdk.timestamps import parse_timestamp

ENDPOINT_TEMPLATE = "https://{service}.{region}.{domain}"
DOMAIN_BY_REGION_PREFIX = {"cn": "amazonaws.com.cn", "eusc": "amazonaws.eu"}
STS_VERSION = "2011-06-15"
SESSION_NAME = "rollback-portal"
REFRESH_MARGIN_SECONDS = 300
EKS_TOKEN_SECONDS = 60
THROTTLING_DELAY_SECONDS = 2.0

CATEGORY_BY_CODE = {  # without the suffix "Exception", which only some services add
    **dict.fromkeys(("Throttling", "TooManyRequests", "RequestLimitExceeded"), ErrorCategory.RATE_LIMIT),
    **dict.fromkeys(("AccessDenied", "NotAuthorized", "OptInRequired"), ErrorCategory.PERMISSION),
    **dict.fromkeys(
        (
            *("ExpiredToken", "InvalidClientTokenId", "InvalidIdentityToken", "UnrecognizedClient", "RequestExpired"),
            *("IncompleteSignature", "InvalidSignature", "SignatureDoesNotMatch", "MissingAuthenticationToken"),
        ),
        ErrorCategory.CREDENTIALS,
    ),
}
ADVICE_BY_CATEGORY = {
    ErrorCategory.CREDENTIALS: " Check the connection's credentials and region.",
    ErrorCategory.PERMISSION: " Check the IAM policy of the connection's user or role.",
    ErrorCategory.RATE_LIMIT: " The account has reached its rate limit.",
}


def validate_region(region: str) -> None:
    """Raise ValueError unless the text is a region code. It becomes part of a host name."""
    if not re.fullmatch(r"[a-z]{2,4}-(?:[a-z]{2,5}-)?[a-z]{2,12}-[0-9]{1,2}", region):
        raise ValueError("Enter a region code, such as us-east-1.")


def validate_role_arn(role_arn: str) -> None:
    """Raise ValueError unless the text is the ARN of an IAM role."""
    if not re.fullmatch(r"arn:aws[a-z-]{0,10}:iam::[0-9]{12}:role/[!-~]{1,576}", role_arn):
        raise ValueError("Enter a role ARN, such as arn:aws:iam::123456789012:role/rollback-portal.")


AWS_SETTINGS = (
    Field("region", "AWS region", placeholder="us-east-1", validator=validate_region, is_destination=True),
    Field(
        "role_arn",
        "Role ARN",
        required=False,
        help="The IAM role to assume. Its trust policy must require your organisation's external ID.",
        placeholder="arn:aws:iam::123456789012:role/rollback-portal",
        validator=validate_role_arn,
    ),
)
AWS_DISCOVERY_SETTINGS = ("region", "role_arn")
AWS_CREDENTIALS = (
    Field(
        "access_key_id",
        "Access key ID",
        required=False,
        help="Leave the keys empty only if the operator lets your organisation use the portal's AWS identity.",
        source="In the IAM console, open Users, select the user, then Security credentials and Create access key.",
        scope="With a role, only sts:AssumeRole on that role. Otherwise, the policy in this provider's guide.",
    ),
    Field(
        "secret_access_key",
        "Secret access key",
        required=False,
        source="The IAM console shows it once, when you create the access key.",
        scope="The same as the access key ID.",
    ),
    Field(
        "session_token",
        "Session token",
        required=False,
        help="Only for temporary credentials. The connection stops working when they expire.",
        source="AWS STS or IAM Identity Center issues it with a temporary access key.",
        scope="The same as the access key ID.",
    ),
)


@dataclass(frozen=True)
class AwsCredentials:
    """An access key. `expires_at` is in Unix time, and is known only for an assumed role."""

    access_key_id: str = field(repr=False)
    secret_access_key: str = field(repr=False)
    session_token: str = field(default="", repr=False)
    expires_at: float = 0.0

    def as_mapping(self) -> dict[str, str]:
        """Return the key in the form of a connection's credentials."""
        return {credential.name: getattr(self, credential.name) for credential in AWS_CREDENTIALS}


@dataclass(frozen=True)
class CallerIdentity:
    """The account and the user or role that a connection acts as."""

    account: str
    arn: str


_session_cache: dict[str, AwsCredentials] = {}  # by a hash of everything that was needed to obtain the session


@dataclass(frozen=True)
class AwsClient(ApiClient):
    """A client for one AWS service, such as `AwsClient("AWS Lambda", service="lambda")`.

    It signs each request, and sends it to the connection's base URL or else to the service's regional endpoint.
    """

    default_base_url: str = ""
    auth_headers: Callable[[ConnectionConfig], Mapping[str, str]] = lambda access: {}
    service: str = ""  # the signing name
    endpoint_prefix: str = ""  # if it differs from the signing name
    target_prefix: str = ""  # for services with the JSON protocol
    json_version: str = "1.1"

    def build_request(
        self, access: ConnectionConfig, method: str, path: str, query: Query | None = None, **request_kwargs: Any
    ) -> Request:
        """Build a signed request. Assumes the connection's role first, unless its session is cached."""
        request_kwargs["base_url"] = get_endpoint(access, self.endpoint_prefix or self.service)
        request = super().build_request(access, method, path, query, **request_kwargs)
        credentials = get_credentials(access)
        signed = _sign(request, credentials, self.service, get_region(access))
        # The request's secrets are redacted from logs and errors, so add those that it was signed with.
        signing_secrets = extract_secrets(credentials.as_mapping())
        return replace(signed, secrets=(*signing_secrets, *request.secrets))

    def build_call(self, operation: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Return the keyword arguments with which a POST to `/` calls an operation of the JSON protocol."""
        headers = {
            "X-Amz-Target": f"{self.target_prefix}.{operation}",
            "Content-Type": f"application/x-amz-json-{self.json_version}",
        }
        display_path = f"/ ({operation})"  # for the request log
        return {"body": body, "headers": headers, "shown": display_path}

    def call(self, access: ConnectionConfig, operation: str, body: Mapping[str, object], subject: str) -> Any:
        """Call a read-only operation of the JSON protocol, and return the parsed response. Raises ProviderError."""
        response = self.read(access, "/", method="POST", **self.build_call(operation, body))
        if not response.ok:
            raise self.build_read_error(access, response, subject)
        return response.json()

    def extract_error_text(self, access: ConnectionConfig, response: Response) -> str:
        """Return the error's code and message, with secrets redacted."""
        body = _parse_json(response)
        message = dig(body, "message") or dig(body, "Message") or get_xml_text(response, "Message")
        code = get_error_code(response)
        text = ": ".join(str(part) for part in (code, message) if part)

        # Redact the cached role sessions too, because a signature error quotes the session token.
        sessions = [session.as_mapping() for session in list(_session_cache.values())]
        secrets = extract_secrets([access.credentials, sessions])
        return sanitise_text(redact(text, secrets))

    def build_read_error(self, access: ConnectionConfig, response: Response, subject: str) -> ProviderError:
        """Return the error for a failed read. The error code takes precedence over the status."""
        category = get_error_category(response)
        if category is None:
            return super().build_read_error(access, response, subject)
        error_text = self.extract_error_text(access, response)
        # Apart from throttling, the recognised codes are about access.
        error_class = ProviderError if category is ErrorCategory.RATE_LIMIT else AccessDeniedError
        return error_class(
            f"{subject} could not be read: {response.name} returned {response.status}. Response: “{error_text}”."
            f"{ADVICE_BY_CATEGORY[category]}",
            cause=ErrorCause(category, response.status, error_text),
        )

    def classify_error(self, access: ConnectionConfig, response: Response, operation: str) -> Outcome | None:
        """Return the outcome of a mutating request that did not succeed, or None if it did."""
        if response.ok:
            return None
        error_text = self.extract_error_text(access, response)
        category = get_error_category(response)
        if category is None:
            return classify_error_response(response, operation, error_text)
        message = (
            f"{response.name} returned {response.status} for the request to {operation}. Response: “{error_text}”. "
            f"Nothing was changed.{ADVICE_BY_CATEGORY[category]}"
        )
        if category is ErrorCategory.RATE_LIMIT:
            outcome = retry_later_outcome(message, response, THROTTLING_DELAY_SECONDS)
            return replace(outcome, cause=ErrorCause(category, response.status, error_text))
        return rejected_outcome(message, response=response, error_text=error_text, category=category)


STS = AwsClient("AWS STS", service="sts")
_UNSIGNED_STS = ApiClient(STS.name, "", lambda access: {})


def get_region(access: ConnectionConfig) -> str:
    """Return the connection's region. An invalid one raises AccessDeniedError, which marks a failure as permanent."""
    region = str(access.settings.get("region") or "").strip()
    try:
        validate_region(region)
    except ValueError as error:
        raise AccessDeniedError(f"“{sanitise_text(region)}” is not an AWS region. {error}") from None
    return region


def get_endpoint(access: ConnectionConfig, service: str) -> str:
    """Return the official URL of a service in the connection's region."""
    region = get_region(access)
    region_prefix, _, _ = region.partition("-")
    domain = DOMAIN_BY_REGION_PREFIX.get(region_prefix, "amazonaws.com")
    return ENDPOINT_TEMPLATE.format(service=service, region=region, domain=domain)


def get_credentials(access: ConnectionConfig) -> AwsCredentials:
    """Return the connection's access key or, if it names an IAM role, a temporary session of that role.

    Raises AccessDeniedError if AWS or the portal denies it, and NotSentError for any other failure.
    """
    role_arn = str(access.settings.get("role_arn") or "").strip()
    has_own_key = any(access.credentials.get(credential.name) for credential in AWS_CREDENTIALS)
    if role_arn and not has_own_key:
        credentials = _get_portal_session(access)  # assume the role with the portal's own AWS identity
    else:
        credentials = AwsCredentials(
            require_credential(access, "access_key_id", "AWS"),
            require_credential(access, "secret_access_key", "AWS"),
            str(access.credentials.get("session_token") or "").strip(),
        )
    if role_arn:
        return _assume_role(access, credentials, role_arn)
    return credentials


def list_ambient_credentials(access: ConnectionConfig) -> tuple[Account, ...]:
    """Return the IAM role that the connection assumes, if any."""
    role_arn = str(access.settings.get("role_arn") or "").strip()
    if not role_arn:
        return ()
    account_prefix, _, path = role_arn.partition(":role/")
    _, _, role_name = path.rpartition("/")  # a role's name is unique in its account, whatever its path
    return (Account.from_names("AWS role", role=f"{account_prefix} {role_name}"),)


def get_caller_identity(access: ConnectionConfig) -> CallerIdentity:
    """Return who the connection acts as. This needs no permission. Raises ProviderError."""
    response = _call_sts(STS, access, {"Action": "GetCallerIdentity"})
    if not response.ok:
        raise STS.build_read_error(access, response, "The AWS identity")
    identity = CallerIdentity(get_xml_text(response, "Account"), sanitise_text(get_xml_text(response, "Arn")))
    if not re.fullmatch(r"[0-9]{12}", identity.account):
        raise InvalidResponseError(f"{STS.name} did not return an account ID.")
    return identity


def build_eks_token(access: ConnectionConfig, cluster_name: str) -> str:
    """Return a bearer token for an EKS cluster: a presigned GetCallerIdentity URL that is bound to the cluster's name.

    The connection's base URL and runner are for reaching the cluster, so they are dropped for the calls to STS.
    """
    access = replace(access, base_url="", runner=None)
    url = f"{get_endpoint(access, 'sts')}/?Action=GetCallerIdentity&Version={STS_VERSION}"
    request = Request(STS.name, "GET", url, {"x-k8s-aws-id": cluster_name})
    signed = _sign(request, get_credentials(access), "sts", get_region(access), presign_seconds=EKS_TOKEN_SECONDS)
    encoded_url = base64.urlsafe_b64encode(signed.url.encode()).decode().rstrip("=")
    return f"k8s-aws-v1.{encoded_url}"


def get_error_code(response: Response) -> str:
    """Return the code of an error response in any of the JSON and XML protocols, or ""."""
    error_type = response.headers.get("x-amzn-errortype") or dig(_parse_json(response), "__type")
    if not error_type:
        error_type = get_xml_text(response, "Code")
    # The full form is "namespace#Code:URL", where the namespace and the URL are optional.
    qualified_code, _, _url = str(error_type).partition(":")
    _namespace, _, code = qualified_code.rpartition("#")
    return code


def get_error_category(response: Response) -> ErrorCategory | None:
    """Return the category that a client error's code implies, if any. Throttling, for example, arrives as 400."""
    if not 400 <= response.status < 500:
        return None
    return CATEGORY_BY_CODE.get(get_error_code(response).removesuffix("Exception"))


def get_xml_text(response: Response, tag: str) -> str:
    """Return the text of the first element with this name, or "". Enough for STS, and expands no custom entities."""
    match = re.search(f"<{tag}>([^<]*)<", response.body.decode("utf-8", "replace"))
    return html.unescape(match[1]).strip() if match else ""


def _parse_json(response: Response) -> Any:
    try:
        return response.json()
    except InvalidResponseError:
        return None  # XML, or a proxy's error page


def _sign(request: Request, key: AwsCredentials, service: str, region: str, presign_seconds: int = 0) -> Request:
    """Return the request signed with Signature Version 4: in its headers or, with `presign_seconds`, in its URL."""
    from botocore.auth import SigV4Auth, SigV4QueryAuth
    from botocore.awsrequest import AWSRequest
    from botocore.credentials import Credentials

    logging.getLogger("botocore.auth").setLevel(logging.INFO)  # its debug messages contain the session token
    credentials = Credentials(key.access_key_id, key.secret_access_key, key.session_token or None)
    try:
        aws_request = AWSRequest(request.method, request.url, dict(request.headers), request.body)
        if presign_seconds:
            SigV4QueryAuth(credentials, service, region, presign_seconds).add_auth(aws_request)
        else:
            SigV4Auth(credentials, service, region).add_auth(aws_request)
    except ValueError, TypeError:  # such as a URL without a host
        raise MisconfiguredError(f"The URL or credentials for {request.name} are invalid. Nothing was sent.") from None
    return replace(request, url=aws_request.url, headers=dict(aws_request.headers.items()))


def _get_portal_session(access: ConnectionConfig) -> AwsCredentials:
    """Exchange the portal's web identity token for a session of the portal's own role."""
    #: AWS_WEB_IDENTITY_TOKEN_FILE [providers]: The portal's OIDC token for AWS.
    token = read_identity_token(access, "AWS_WEB_IDENTITY_TOKEN_FILE")
    denied = ErrorCause(ErrorCategory.CREDENTIALS)
    if access.base_url or access.runner:  # either could expose the portal's identity to a server that a user controls
        raise AccessDeniedError(
            "The portal's AWS identity cannot be used with a custom URL or a runner. Enter an access key.", cause=denied
        )
    #: AWS_ROLE_ARN [providers]: The role that the portal assumes with its token, before any organisation's role.
    role_arn = os.environ.get("AWS_ROLE_ARN", "").strip()
    if not role_arn:
        raise AccessDeniedError("The portal has no identity for this cloud: AWS_ROLE_ARN is not set.", cause=denied)
    form = {"Action": "AssumeRoleWithWebIdentity", "RoleArn": role_arn, "WebIdentityToken": token}
    sts_access = ConnectionConfig(
        base_url=get_endpoint(access, "sts"), settings=access.settings, credentials={"token": token}
    )
    return _get_session(_UNSIGNED_STS, sts_access, form, advice="Ask the portal's operator to check its AWS identity.")


def _assume_role(access: ConnectionConfig, credentials: AwsCredentials, role_arn: str) -> AwsCredentials:
    """Return a session of the role, assumed with `credentials`. The external ID ties it to this organisation."""
    if not access.external_id:
        raise MisconfiguredError("A role cannot be assumed without the organisation's external ID. Nothing was sent.")
    form = {"Action": "AssumeRole", "RoleArn": role_arn, "ExternalId": access.external_id}
    # Leave the role out of the settings, so that the STS request itself is signed with `credentials`.
    sts_access = replace(access, settings={"region": get_region(access)}, credentials=credentials.as_mapping())
    advice = f"Check the access key, and that the role's trust policy allows the external ID {access.external_id}."
    return _get_session(STS, sts_access, form, advice)


def _get_session(client: ApiClient, source: ConnectionConfig, form: Mapping[str, str], advice: str) -> AwsCredentials:
    """Return temporary credentials for the STS request in `form`, from the cache unless they expire soon."""
    # The cache key includes the secrets, so only a caller that has them gets a hit.
    endpoint = source.base_url or get_endpoint(source, "sts")
    key_material = json.dumps([endpoint, dict(source.credentials), form], sort_keys=True)
    cache_key = hashlib.sha256(key_material.encode()).hexdigest()
    session = _session_cache.get(cache_key)
    if session and session.expires_at - time.time() >= REFRESH_MARGIN_SECONDS:
        return session
    try:
        session = _fetch_session(client, source, form, advice)
    except AccessDeniedError, NotSentError:
        raise
    except ProviderError as error:  # only the STS call failed, so report the caller's own request as not sent
        raise NotSentError(f"{error} Nothing was changed.", cause=error.cause) from None

    # Evict expired sessions. Other threads share the cache, so iterate over a copy.
    for key, cached in list(_session_cache.items()):
        if cached.expires_at < time.time():
            _session_cache.pop(key, None)
    _session_cache[cache_key] = session
    return session


def _fetch_session(client: ApiClient, source: ConnectionConfig, form: Mapping[str, str], advice: str) -> AwsCredentials:
    """Request temporary credentials from STS as the identity in `source`. `advice` is added if access is denied."""
    response = _call_sts(client, source, {**form, "RoleSessionName": SESSION_NAME})
    if not response.ok:
        error = STS.build_read_error(source, response, "The role's credentials")
        if not isinstance(error, AccessDeniedError):
            raise error
        error_text = STS.extract_error_text(source, response)
        raise AccessDeniedError(f"The role could not be assumed. Response: “{error_text}”. {advice}", cause=error.cause)

    key_id = get_xml_text(response, "AccessKeyId")
    secret = get_xml_text(response, "SecretAccessKey")
    token = get_xml_text(response, "SessionToken")
    expiration = parse_timestamp(get_xml_text(response, "Expiration"))
    if expiration is None or not all((key_id, secret, token)):
        raise InvalidResponseError(f"{STS.name} did not return credentials.")
    return AwsCredentials(key_id, secret, token, expiration.timestamp())


def _call_sts(client: ApiClient, access: ConnectionConfig, form: Mapping[str, str]) -> Response:
    form = {**form, "Version": STS_VERSION}
    headers = {"Accept": "text/xml"}
    return client.read(access, "/", method="POST", form=form, headers=headers, shown=f"/ ({form['Action']})")
