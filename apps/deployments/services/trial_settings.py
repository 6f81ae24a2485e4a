"""Consent to request a rollback target at its deployment URL, and to send the secret headers there.

The host chooses those URLs, and stored headers are write-only. Consent to send them is therefore given together with
their values, and for one hosting project. `Environment.trial_headers_host` stores a hash that identifies it.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services.monitoring_settings import load_headers
from apps.deployments.services.secret_headers import NO_HEADERS, SecretHeaders, get_origin
from apps.providers.models import Connection
from apps.providers.registry import get_provider


@dataclass(frozen=True)
class TrialChange:
    """New settings for target trials. None keeps a setting."""

    enabled: bool | None = None
    send_headers: bool | None = None


def find_trial_host(environment: Environment) -> Connection | None:
    """Return the hosting connection if it reports a URL for each deployment."""
    host = Connection.objects.filter(uses__environment=environment, uses__role="hosting").first()
    return host if host and get_provider(host.provider).has_deployment_urls(host.settings) else None


def sends_trial_headers(environment: Environment) -> bool:
    """Return True if consent covers the present host. Runs no query if none was given."""
    if not environment.trial_headers_host:
        return False
    host = find_trial_host(environment)
    return host is not None and environment.trial_headers_host == _hash_host(host)


def load_trial_headers(environment: Environment, host: Connection, url: str) -> SecretHeaders:
    """Return the secret headers for a deployment URL that `host` reported, or none without consent."""
    if environment.trial_headers_host != _hash_host(host):
        return NO_HEADERS
    return replace(load_headers(environment), origin=get_origin(url), base_path=urlsplit(url).path)


def save_trial_settings(
    environment: Environment, change: TrialChange | None, monitoring: MonitoringChange | None
) -> list[str]:
    """Save the change, after the connections and headers, and describe each difference. Raises InvalidInputError."""
    change = change or TrialChange()
    is_wanted = environment.tries_target if change.enabled is None else change.enabled
    host = find_trial_host(environment) if is_wanted else None
    is_enabled = bool(host and environment.public_url)
    if is_wanted and not is_enabled and not environment.tries_target:
        raise InvalidInputError(
            "Trying the target requires a public URL and a host that keeps each deployment at its own URL, such as "
            "Vercel, Netlify or Cloudflare Pages.",
            field="target_trials.enabled",
        )
    headers_host = ""
    if host and is_enabled:
        has_new_headers = bool(monitoring and monitoring.headers)
        headers_host = _resolve_consent(environment, host, change.send_headers, has_new_headers=has_new_headers)

    changes = []
    if is_enabled != environment.tries_target:
        changes.append(f"target trials turned {'on' if is_enabled else 'off'}")
    if headers_host != environment.trial_headers_host:
        changes.append(f"secret headers {'sent' if headers_host else 'no longer sent'} to deployment URLs")
    if changes:
        environment.tries_target = is_enabled
        environment.trial_headers_host = headers_host
        environment.save(update_fields=["tries_target", "trial_headers_host"])
    return changes


def _resolve_consent(
    environment: Environment, host: Connection, send_headers: bool | None, *, has_new_headers: bool
) -> str:
    """Return the new value of `trial_headers_host`."""
    host_hash = _hash_host(host)
    if has_new_headers:
        return host_hash if send_headers else ""
    if environment.trial_headers_host == host_hash:
        return host_hash if environment.monitoring.header_names and send_headers is not False else ""
    if send_headers:
        raise InvalidInputError(
            "To send the secret headers to this host's deployment URLs, enter them in the same change.",
            field="target_trials.send_headers",
        )
    return ""


def _hash_host(host: Connection) -> str:
    identity = [host.pk, host.base_url, host.runner_id, host.settings]
    return hashlib.sha256(json.dumps(identity, sort_keys=True, default=str).encode()).hexdigest()
