"""Bearer tokens for EKS, GKE and AKS from cloud credentials.

To keep the form short, all three clouds share one JSON credential. Its keys are the field names of that cloud's own
providers, or the names that its CLI prints. Messages never quote a value.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause, Field, ProviderError
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.shared import aws, azure, google_cloud

CLOUD_CREDENTIALS = "cloud_credentials"
CLI_ALIASES = {  # from `aws iam create-access-key` and `az ad sp create-for-rbac`
    "AccessKeyId": "access_key_id",
    "SecretAccessKey": "secret_access_key",
    "SessionToken": "session_token",
    "tenant": "azure_tenant_id",
    "appId": "azure_client_id",
    "password": "azure_client_secret",
}
CLI_METADATA = frozenset({"UserName", "Status", "CreateDate", "displayName", "name"})


@dataclass(frozen=True)
class ClusterService:
    """A managed Kubernetes service: the fields that it accepts, and how it turns them into a token."""

    name: str
    settings: tuple[Field, ...]
    credentials: tuple[Field, ...]
    get_token: Callable[[ConnectionConfig], str]
    list_ambient_credentials: Callable[[ConnectionConfig], tuple[Account, ...]]

    @property
    def fields(self) -> dict[str, Field]:
        return {spec.name: spec for spec in (*self.settings, *self.credentials)}


@dataclass(frozen=True)
class CloudCredentials:
    """The values of one service's fields."""

    service: ClusterService
    values: Mapping[str, str] = field(repr=False)


def _validate_cluster_name(name: str) -> None:
    if not re.fullmatch(r"[0-9A-Za-z][A-Za-z0-9_-]{0,99}", name):
        raise ValueError("Enter the EKS cluster's name, not its ARN.")


EKS = ClusterService(
    "Amazon EKS",
    (Field("cluster_name", "Cluster name", validator=_validate_cluster_name), *aws.AWS_SETTINGS),
    aws.AWS_CREDENTIALS,
    lambda access: aws.build_eks_token(access, access.settings["cluster_name"]),
    aws.list_ambient_credentials,
)
GKE = ClusterService(
    "Google GKE",
    (),
    google_cloud.declare_credentials(""),
    google_cloud.get_cluster_token,
    google_cloud.list_ambient_credentials,
)
AKS = ClusterService(
    "Azure AKS",
    azure.declare_settings(),
    azure.declare_credentials(""),
    lambda access: azure.get_access_token(access, azure.AKS_SCOPE),
    azure.list_ambient_credentials,
)


def parse(text: str) -> CloudCredentials:
    """Parse JSON cloud credentials, identifying EKS, GKE or AKS by their keys. Raises ValueError."""
    document = _load_object(text)
    if "type" in document:  # only Google's credential files have this key
        return CloudCredentials(GKE, {google_cloud.CREDENTIAL: text})

    access_key = document.pop("AccessKey", None)  # the AWS CLI nests its output under this key
    if isinstance(access_key, dict):
        document |= access_key
    # Pasted cloud CLI output has its own key names, and metadata that is not part of the credentials.
    values = {
        CLI_ALIASES.get(key, key): value
        for key, value in document.items()
        if key not in CLI_METADATA and value not in (None, "")
    }
    if not all(isinstance(value, str) for value in values.values()):
        raise ValueError("The values of the cloud credentials must be strings.")

    for service in (EKS, AKS):
        if values and all(name in service.fields for name in values):
            return CloudCredentials(service, {name: value.strip() for name, value in values.items()})
    raise ValueError(
        f"The cloud credentials have unknown keys. EKS accepts {', '.join(EKS.fields)}. AKS accepts "
        f"{', '.join(AKS.fields)}. For GKE, paste a service account key or a credential configuration."
    )


def validate(text: str) -> None:
    """Raise ValueError unless the credentials are complete and well-formed."""
    credentials = parse(text)
    service = credentials.service
    for name, spec in service.fields.items():
        value = credentials.values.get(name)
        if not value:
            if spec.required:
                raise ValueError(f"The cloud credentials for {service.name} need “{name}”.")
            continue
        if spec.choices and value not in spec.choices:
            raise ValueError(f"“{name}” must be one of: {', '.join(spec.choices)}.")
        if spec.validator:
            spec.validator(value)


def add_eks_defaults(text: str, defaults: Mapping[str, str]) -> str:
    """Return EKS credentials with their missing values filled in, and any other text as it is."""
    try:
        credentials = parse(text)
    except ValueError:
        return text  # `validate` reports it
    return json.dumps({**defaults, **credentials.values}) if credentials.service is EKS else text


def is_in_use(access: ConnectionConfig) -> bool:
    """Return True if the connection authenticates with cloud credentials. A token takes precedence."""
    return bool(access.credentials.get(CLOUD_CREDENTIALS)) and not access.credentials.get("token")


def get_token(access: ConnectionConfig) -> str:
    """Return a bearer token for the cluster, or raise NotSentError.

    Other errors are converted to that: callers would mistake the cloud's AccessDeniedError for an RBAC denial.
    """
    try:
        credentials = parse(str(access.credentials[CLOUD_CREDENTIALS]))
    except ValueError as error:
        raise NotSentError(f"{error} The request was not sent.", cause=ErrorCause(ErrorCategory.CREDENTIALS)) from None
    try:
        return credentials.service.get_token(_build_cloud_config(access, credentials))
    except ProviderError as error:
        raise NotSentError(str(error), cause=error.cause) from None


def list_ambient_credentials(access: ConnectionConfig) -> tuple[Account, ...]:
    """Return the cloud identities that the connection uses without a secret of its own, such as an assumed role."""
    try:
        credentials = parse(str(access.credentials[CLOUD_CREDENTIALS]))
    except ValueError:  # they cannot be used for requests either
        return ()
    return credentials.service.list_ambient_credentials(_build_cloud_config(access, credentials))


def _build_cloud_config(access: ConnectionConfig, credentials: CloudCredentials) -> ConnectionConfig:
    """Return a copy of the cluster's connection that calls its cloud service (EKS, GKE or AKS) instead."""
    service = credentials.service
    values = credentials.values
    return replace(
        access,
        settings={spec.name: values.get(spec.name, "") for spec in service.settings},
        credentials={spec.name: values.get(spec.name, "") for spec in service.credentials},
        runner=None,  # call the cloud directly: the runner's allowlist may cover only the cluster
    )


def _load_object(text: str) -> dict[str, Any]:
    try:
        document = json.loads(text.lstrip("\ufeff"))  # ignore a byte order mark
    except ValueError, RecursionError:
        document = None
    if not isinstance(document, dict):
        raise ValueError("The cloud credentials must be a JSON object.")
    return document


FIELD = Field(
    CLOUD_CREDENTIALS,
    "Cloud credentials",
    required=False,
    kind="lines",
    help="For EKS, GKE or AKS, as JSON, instead of a token.",
    source="The output of “aws iam create-access-key” or “az ad sp create-for-rbac”, or a Google service account key.",
    scope="The Role in role.yaml, bound to the cloud identity.",
    validator=validate,
)
