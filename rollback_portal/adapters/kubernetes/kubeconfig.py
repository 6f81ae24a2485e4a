"""Fill in a connection from a pasted kubeconfig.

Only inline values are used. Paths and credential plugins refer to the user's machine; reading or running them here
would give the user access to the portal's host. Messages never quote a value, other than a name.
"""

from __future__ import annotations

import base64
import json
import re
import textwrap
from collections.abc import Mapping
from dataclasses import replace
from itertools import pairwise
from urllib.parse import urlsplit

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from rollback_portal.adapters.kubernetes.cloud_credentials import CLOUD_CREDENTIALS, add_eks_defaults
from rollback_portal.sdk.capabilities.config_files import ConfigFileError
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text

KUBECONFIG, CONTEXT = "kubeconfig", "context"
MAX_LENGTH = 200_000  # about 35 clusters with client certificates
MAX_LISTED_CONTEXTS = 10
EXPORT_COMMAND = "kubectl config view --minify --flatten"
EXPORT_ADVICE = f"Paste the output of: {EXPORT_COMMAND}"
SERVICE_ACCOUNT_ADVICE = (
    "Apply role.yaml and enter its service account token together with this kubeconfig, which then supplies only the "
    "URL and the CA certificate."
)
CLOUDS = (  # (pattern of the plugin's name, service, its cloud credentials)
    ("aws", "Amazon EKS", "an AWS access key or role"),
    ("gke|gcloud|gcp", "Google GKE", "a Google service account key"),
    ("kubelogin|azure", "Azure AKS", "a Microsoft Entra ID app registration"),
)
EKS_OPTIONS = {
    "--cluster-name": "cluster_name",
    "--cluster-id": "cluster_name",
    "-i": "cluster_name",
    "--region": "region",
}
NULLS = ("", "~", "null")  # the base loader returns every scalar as a string


def import_kubeconfig(access: ConnectionConfig) -> ConnectionConfig:
    """Fill in the URL, namespace and credentials from a pasted kubeconfig, then drop it. Raises ConfigFileError.

    Values that the user entered separately take precedence.
    """
    credentials = {name: value for name, value in access.credentials.items() if value not in (None, "")}
    text = credentials.pop(KUBECONFIG, "")
    context_name = credentials.pop(CONTEXT, "")
    if re.search(r'\bclusters"?:', str(credentials.get("token"))):  # the `clusters` key, in YAML or JSON
        raise ConfigFileError("This is a kubeconfig, not a token. Paste it into the kubeconfig field.", "token")
    if not isinstance(text, str) or not isinstance(context_name, str):
        raise _error("The kubeconfig and the context must be strings.")
    if not text.strip():
        return replace(access, credentials=credentials)

    document = _parse(text)
    context = _select_context(document, context_name.strip())
    cluster = _find_entry(document, "cluster", _get_text(context, "cluster"))
    base_url = access.base_url.strip() or _get_server(cluster)

    if "certificate" not in credentials:
        credentials |= _get_ca_certificate(cluster)
    cloud_json = credentials.get(CLOUD_CREDENTIALS)
    if isinstance(cloud_json, str):  # signing in to EKS also needs the cluster's name and region
        credentials[CLOUD_CREDENTIALS] = add_eks_defaults(cloud_json, _get_eks_defaults(document, context, base_url))
    has_user_credentials = any(name in credentials for name in ("token", "client_certificate", CLOUD_CREDENTIALS))
    if not has_user_credentials:
        credentials |= _get_user_credentials(document, _get_text(context, "user"))

    namespace = access.settings.get("namespace") or _get_text(context, "namespace") or "default"
    return replace(
        access, base_url=base_url, settings={**access.settings, "namespace": namespace}, credentials=credentials
    )


def _parse(text: str) -> Mapping[str, object]:
    """Parse YAML or JSON, also if it is base64-encoded (a CI secret), or indented or fenced (from a document)."""
    if len(text) > MAX_LENGTH:
        raise _error(f"The kubeconfig must be at most {MAX_LENGTH:,} characters. {EXPORT_ADVICE}")

    # Pasted text may contain a byte order mark, non-breaking spaces and Windows line endings.
    text = text.replace("\ufeff", "").replace("\xa0", " ").replace("\r\n", "\n").strip()
    text = re.sub(r"\A```\w*\n|\n```\Z", "", text)  # Markdown code fences
    text = _decode_base64(text) or text
    # strip() has already unindented the first line, so the others are dedented separately.
    first_line, _, other_lines = text.partition("\n")
    document = _load(f"{first_line}\n{textwrap.dedent(other_lines)}")
    if not isinstance(document, dict) or not isinstance(document.get("clusters"), list):
        raise _error(f"This is not a kubeconfig: it has no clusters. {EXPORT_ADVICE}")
    return dict(document)


def _load(text: str) -> object:
    yaml = YAML(typ="base", pure=True)  # constructs no objects and expands no merge keys
    yaml.composer.warn_double_anchors = False  # the warning would quote the document
    looks_like_json = re.match(r'\{\s*"', text)
    try:
        return json.loads(text) if looks_like_json else yaml.load(text)
    except (YAMLError, ValueError, TypeError, AssertionError, OverflowError, RecursionError) as error:
        # YAML errors have a 0-based `problem_mark`, and JSON errors a 1-based `lineno`.
        mark = getattr(error, "problem_mark", None)
        line = mark.line + 1 if mark else getattr(error, "lineno", None)
        location = f" (line {line})" if line else ""
        raise _error(f"The kubeconfig is not a valid YAML or JSON document{location}. {EXPORT_ADVICE}") from None


def _select_context(document: Mapping[str, object], requested: str) -> object:
    """Return the requested context, else the current one, else the only one."""
    entry_names = [_get_text(entry, "name") for entry in _list_entries(document, "context")]
    names = [name for name in entry_names if name]
    if not names:
        raise _error(f"The kubeconfig has no contexts. {EXPORT_ADVICE}")
    only_name = names[0] if len(names) == 1 else ""
    name = requested or _get_text(document, "current-context") or only_name
    if name not in names:
        problem = f"has no context “{sanitise_text(name)}”" if name else "has several contexts and no current one"
        choices = ", ".join(sanitise_text(choice) for choice in names[:MAX_LISTED_CONTEXTS])
        more = f" and {len(names) - MAX_LISTED_CONTEXTS} more" if len(names) > MAX_LISTED_CONTEXTS else ""
        raise ConfigFileError(f"The kubeconfig {problem}. Enter one of these as the context: {choices}{more}.", CONTEXT)
    return _find_entry(document, "context", name)


def _get_server(cluster: object) -> str:
    server = _get_text(cluster, "server")
    if not server:
        raise _error("The kubeconfig's cluster has no server. Enter the API server URL.")
    url = server if "://" in server else f"https://{server}"
    try:
        host = urlsplit(url).hostname
    except ValueError:
        raise _error("The kubeconfig's server is not a valid URL.") from None
    overrides_server_name = _get_text(cluster, "tls-server-name") not in ("", host)
    if _get_text(cluster, "proxy-url") or overrides_server_name:
        raise _error(
            "The kubeconfig sets proxy-url or tls-server-name, which are not supported. Enter a URL that matches the "
            "API server's certificate, and use a runner if the portal cannot reach it."
        )
    return url


def _get_ca_certificate(cluster: object) -> dict[str, str]:
    if certificate := _get_data(cluster, "certificate-authority"):
        return {"certificate": certificate}
    if _get_text(cluster, "insecure-skip-tls-verify").lower() in ("true", "yes"):
        raise _error(
            "The kubeconfig sets insecure-skip-tls-verify, but the portal always verifies the server. Enter the "
            "cluster's CA certificate, or remove that line if the server uses a public CA."
        )
    return {}


def _get_user_credentials(document: Mapping[str, object], name: str) -> dict[str, str]:
    """Return a kubeconfig user's token or client certificate. Raises ConfigFileError for any other method."""
    user = _find_entry(document, "user", name) if name else {}
    if _get_text(user, "as"):  # ignoring it would act with the permissions of the impersonating user
        raise _error(f"The kubeconfig impersonates another user, which is not supported. {SERVICE_ACCOUNT_ADVICE}")
    if token := _get_text(user, "token"):
        _reject_redacted(token)
        return {"token": token}

    plugin = _get_text(dig(user, "exec"), "command") or _get_text(dig(user, "auth-provider"), "name")
    if plugin:
        raise _error(_describe_plugin(plugin))

    certificate = _get_data(user, "client-certificate")
    key = _get_data(user, "client-key")
    if certificate and key:
        return {"client_certificate": f"{certificate.strip()}\n{key.strip()}"}
    if _get_text(user, "tokenFile"):
        raise _error("The kubeconfig refers to a token file, which the portal does not read. Enter the token itself.")
    raise _error(f"The kubeconfig's user has no token, or client certificate and key. {SERVICE_ACCOUNT_ADVICE}")


def _get_eks_defaults(document: Mapping[str, object], context: object, server: str) -> dict[str, str]:
    """Return an EKS cluster's name and region, from the server's host name and the credential plugin's arguments.

    The AWS role and profile in those arguments belong to the person who exported the kubeconfig, so they are ignored.
    """
    defaults = {}
    if host_match := re.search(r"\.(?P<region>[a-z0-9-]{1,30})\.eks\.amazonaws\.com", server):
        defaults["region"] = host_match["region"]
    arguments = _list_plugin_arguments(document, _get_text(context, "user"))
    for option, value in pairwise(arguments):
        if option in EKS_OPTIONS:
            defaults[EKS_OPTIONS[option]] = value
    return defaults


def _list_plugin_arguments(document: Mapping[str, object], user_name: str) -> list[str]:
    """Return the arguments of a user's credential plugin, with "--option=value" split in two."""
    users = _list_entries(document, "user")
    user = next((entry for entry in users if _get_text(entry, "name") == user_name), None)
    arguments = dig(user, "user", "exec", "args")
    if not isinstance(arguments, list):
        return []
    words: list[str] = []
    for argument in arguments:
        if isinstance(argument, str):
            words += argument.split("=", 1)
    return words


def _describe_plugin(command: str) -> str:
    """Explain that the kubeconfig's credential plugin is not supported, and what to enter instead."""
    without_directory = re.split(r"[/\\]", command)[-1]
    executable, _, _arguments = without_directory.partition(" ")
    binary = sanitise_text(executable)
    for pattern, service, identity in CLOUDS:
        if re.match(pattern, binary):
            return (
                f"The kubeconfig signs in with “{binary}” ({service}), but the portal runs no plugins. Enter "
                f"{identity} as the cloud credentials, or the token from role.yaml, together with this kubeconfig."
            )
    return f"The kubeconfig signs in with “{binary}”, but the portal runs no plugins. {SERVICE_ACCOUNT_ADVICE}"


def _get_data(section: object, key: str) -> str:
    """Return the PEM text in a kubeconfig's base64 `<key>-data`, or "". A file path in `<key>` is rejected."""
    encoded = _get_text(section, f"{key}-data")
    if not encoded and _get_text(section, key):
        raise _error(f"The kubeconfig's {key} is a file path, which the portal does not read. {EXPORT_ADVICE}")
    _reject_redacted(encoded)
    pem = _decode_base64(encoded)
    if encoded and "-----BEGIN " not in pem:
        raise _error(f"The kubeconfig's {key}-data is not base64-encoded PEM. {EXPORT_ADVICE}")
    return pem


def _reject_redacted(value: str) -> None:
    if value in ("REDACTED", "DATA+OMITTED"):
        raise _error(f"kubectl has redacted the credentials in this kubeconfig. {EXPORT_ADVICE}")


def _decode_base64(text: str) -> str:
    """Return the decoded text, or "" unless it is base64-encoded UTF-8."""
    try:
        return base64.b64decode("".join(text.split()), validate=True).decode()
    except ValueError:
        return ""


def _find_entry(document: Mapping[str, object], kind: str, name: str) -> object:
    matches = [entry for entry in _list_entries(document, kind) if _get_text(entry, "name") == name]
    if len(matches) != 1:
        quantity = "more than one" if matches else "no"
        raise _error(f"The kubeconfig has {quantity} {kind} named “{sanitise_text(name)}”.")
    return dig(matches[0], kind)


def _list_entries(document: Mapping[str, object], kind: str) -> list[object]:
    entries = document.get(f"{kind}s")
    return entries if isinstance(entries, list) else []


def _get_text(section: object, key: str) -> str:
    value = dig(section, key)
    text = str(value).strip() if isinstance(value, str | int) else ""
    return "" if text in NULLS else text


def _error(message: str) -> ConfigFileError:
    return ConfigFileError(message, KUBECONFIG)
