"""Declare and validate a connection's credentials, and warn before they expire."""

from __future__ import annotations

import base64
import json
import ssl
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.x509.oid import NameOID

from rollback_portal.adapters.kubernetes import cloud_credentials, kubeconfig
from rollback_portal.sdk.capabilities.config_files import SetupGuide
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, Field, Finding
from rollback_portal.sdk.network import certificates
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

EXPIRY_WARNING_PERIOD = timedelta(days=30)
EXPIRY_CODE = "credentials_expiry"
CLOUD_TOKEN_LIFETIMES = {"k8s-aws-v1.": "15 minutes", "ya29.": "an hour"}  # EKS and GKE tokens, by prefix
SERVICE_ACCOUNT_ADVICE = "Use the service account token that role.yaml creates, which does not expire."
SETUP_COMMANDS = f"""\
NAMESPACE=shop
kubectl apply -n $NAMESPACE -f role.yaml
# For Helm releases:
kubectl apply -n $NAMESPACE -f role-for-helm.yaml
# The token:
kubectl get secret rollback-portal -n $NAMESPACE -o jsonpath='{{.data.token}}' | base64 --decode
# The kubeconfig:
{kubeconfig.EXPORT_COMMAND}"""


def validate_client_certificate(pem: str) -> None:
    """Raise ValueError unless `pem` holds a certificate and its unencrypted private key."""
    try:
        x509.load_pem_x509_certificate(pem.encode())
        certificates.load_client_certificate(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), pem)
    except ValueError, x509.InvalidVersion, ssl.SSLError:
        raise ValueError(
            "The client certificate must be a PEM certificate followed by its own, unencrypted private key."
        ) from None


FIELDS = (
    Field(
        "token",
        "Service account token",
        required=False,
        help="A token replaces the kubeconfig's user. "
        "If the portal or the connection's runner runs in this cluster, leave the "
        "token, kubeconfig and URL blank to use that pod's service account.",
        source="Apply role.yaml, then read the token from the Secret “rollback-portal”.",
        scope="The Role in role.yaml, in the workload's namespace.",
    ),
    Field(
        kubeconfig.KUBECONFIG,
        "Kubeconfig",
        required=False,
        kind="lines",
        help="Supplies the URL, namespace and credentials that you leave blank. The file itself is not stored.",
        source=kubeconfig.EXPORT_COMMAND,
    ),
    Field(
        kubeconfig.CONTEXT,
        "Kubeconfig context",
        required=False,
        help="Leave blank for the current context.",
        source="kubectl config get-contexts",
    ),
    Field(
        "certificate",
        "Cluster CA certificate",
        required=False,
        kind="lines",
        help="Leave blank for a public CA, or if the kubeconfig contains it.",
        source="The cluster's ca.crt, or certificate-authority-data in a kubeconfig file.",
        is_destination=True,
    ),
    Field(
        "client_certificate",
        "Client certificate and key",
        required=False,
        kind="lines",
        help="An alternative to the token: a PEM certificate followed by its private key.",
        source="The kubeconfig, or your cluster's administrator.",
        scope="The Role in role.yaml, bound to the certificate's user.",
        validator=validate_client_certificate,
    ),
    cloud_credentials.FIELD,
)


def build_setup_guide() -> SetupGuide:
    """Return the commands and Roles for a service account with the minimum permissions."""
    return SetupGuide(
        "Save the files below, set your namespace and run the commands. Enter both the token and the kubeconfig: the "
        "portal then keeps only the URL and the CA certificate from the kubeconfig. On EKS, GKE and AKS, cloud "
        "credentials can replace the token.",
        SETUP_COMMANDS,
        {name: Path(__file__).with_name(name).read_text() for name in ("role.yaml", "role-for-helm.yaml")},
    )


def read_claims(token: str) -> object:
    """Return the unverified claims of a JWT, or None for any other token."""
    try:
        payload = token.split(".")[1]  # header.payload.signature
        padding = "=" * (-len(payload) % 4)
        return json.loads(base64.urlsafe_b64decode(payload + padding))
    except IndexError, ValueError, RecursionError:
        return None


def check_credentials(access: ConnectionConfig, now: datetime) -> list[Finding]:
    """Report expiring, unused and overprivileged stored credentials. A pod's own token is rotated and not stored."""
    token = str(access.credentials.get("token") or "").removeprefix("Bearer ").strip()
    findings = []
    for prefix, lifetime in CLOUD_TOKEN_LIFETIMES.items():
        if token.startswith(prefix):
            message = f"This cloud IAM token expires within {lifetime}. {SERVICE_ACCOUNT_ADVICE}"
            findings.append(Finding("warning", message, EXPIRY_CODE, category=ErrorCategory.CREDENTIALS))
    if token and access.credentials.get(cloud_credentials.CLOUD_CREDENTIALS):
        message = "The cloud credentials are not used while the connection has a token. Remove one of them."
        findings.append(Finding("warning", message, "unused_credentials"))
    if expires_at := _get_token_expiry(token):
        findings.append(_check_expiry("token", expires_at, now))

    if pem := access.credentials.get("client_certificate"):
        certificate = x509.load_pem_x509_certificate(pem.encode())
        findings.append(_check_expiry("client certificate", certificate.not_valid_after_utc, now))
        # Kubernetes reads a certificate's organisation names as the user's groups.
        groups = {name.value for name in certificate.subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)}
        if "system:masters" in groups or "kubeadm:cluster-admins" in groups:
            message = "The client certificate has full access to the cluster. Prefer the service account in role.yaml."
            findings.append(Finding("warning", message, "cluster_admin"))
    return findings


def _get_token_expiry(token: str) -> datetime | None:
    return parse_timestamp(dig(read_claims(token), "exp"), allow_epoch=True)


def _check_expiry(credential: str, expires_at: datetime, now: datetime) -> Finding:
    when = f"{expires_at:%Y-%m-%d at %H:%M} UTC"
    if expires_at <= now:
        message = f"The {credential} expired on {when}. {SERVICE_ACCOUNT_ADVICE}"
        return Finding("error", message, EXPIRY_CODE, category=ErrorCategory.CREDENTIALS, expires_at=expires_at)
    if expires_at - now < EXPIRY_WARNING_PERIOD:
        message = f"The {credential} expires on {when}, after which rollbacks fail. {SERVICE_ACCOUNT_ADVICE}"
        return Finding("warning", message, EXPIRY_CODE, expires_at=expires_at)
    return Finding("ok", f"The {credential} expires on {when}.", EXPIRY_CODE, expires_at=expires_at)
