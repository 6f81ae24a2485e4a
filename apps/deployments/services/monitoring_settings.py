"""Validates and saves an environment's monitoring settings, including its secret headers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import fields, replace
from datetime import datetime
from urllib.parse import urlsplit

from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_text
from apps.deployments.models import (
    DEFAULT_ERROR_THRESHOLD_PERCENT,
    MAX_INTERVAL_SECONDS,
    MAX_PATHS,
    MAX_REQUIRED_TEXT_LENGTH,
    MAX_WARM_UP_SECONDS,
    MIN_INTERVAL_SECONDS,
    Environment,
    Monitoring,
    MonitoringChange,
    MonitoringHeaders,
)
from apps.deployments.services.monitored_paths import PATHS_FIELD, clean_path, clean_paths
from apps.deployments.services.runner_assignments import find_probe_route
from apps.deployments.services.secret_headers import NO_HEADERS, SecretHeaders, get_origin, split_header_key
from apps.deployments.validation import HEADER_NAME_RE
from apps.providers import encryption
from apps.providers.runners import ProbeRoute, borrow_connection

HEADERS_FIELD = "monitoring.headers"
TEXT_FIELD = "monitoring.required_text"
SEPARATELY_STORED = ("headers", "notifies_outages")  # the fields of a change that `Monitoring` does not have
MAX_HEADERS = 5  # for each path, and for the whole origin
MAX_HEADER_NAME_LENGTH = 100
MAX_HEADER_VALUE_LENGTH = 4000
HOP_BY_HOP_HEADERS = frozenset({"connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"})
PROXY_HEADERS = frozenset({"proxy-authenticate", "proxy-authorization"})
CLIENT_HEADERS = frozenset({"accept-encoding", "content-length", "expect", "host", "trailer"})  # set by the HTTP client
RESERVED_HEADERS = HOP_BY_HOP_HEADERS | PROXY_HEADERS | CLIENT_HEADERS


def load_headers(environment: Environment) -> SecretHeaders:
    """Return the stored secret headers. Runs no query if there are none."""
    if not environment.monitoring.header_names:
        return NO_HEADERS
    with borrow_connection():  # checks can run in threads of their own
        row = MonitoringHeaders.objects.filter(environment=environment).first()
    if row is None:  # removed since the environment was loaded
        return NO_HEADERS
    try:
        stored = encryption.decrypt(row.ciphertext, row.encryption_context)
    except encryption.DecryptionError, encryption.EncryptionKeysError:
        problem = "Could not decrypt the secret headers. Restore the key in ENCRYPTION_KEYS, or enter them again."
        return SecretHeaders(get_origin(environment.public_url), problem=problem)
    base_path = urlsplit(environment.public_url).path
    # Earlier versions stored no time.
    saved_at = datetime.fromisoformat(stored["saved_at"]) if "saved_at" in stored else environment.created_at
    return SecretHeaders(
        stored["origin"], stored["values"], base_path=base_path, enrolment=stored.get("enrolment"), saved_at=saved_at
    )


def save_monitoring(environment: Environment, change: MonitoringChange, *, old_url: str) -> list[str]:
    """Validate and save the change to a locked environment, and describe each difference. Raises InvalidInputError.

    The secret headers are removed if the public URL has another origin than `old_url`, unless the change has new ones.
    """
    old = environment.monitoring
    new = apply_change(old, change, environment.public_url)
    changes = _describe_differences(old, new)
    has_new_origin = get_origin(environment.public_url) != get_origin(old_url)
    if change.headers:
        # Always a change. Comparing with the stored values would let an editor confirm a guess.
        _save_headers(environment, clean_headers(change.headers, environment.public_url, find_probe_route(environment)))
        changes.append(f"secret headers set ({', '.join(new.header_names)})")
    elif old.header_names and (has_new_origin or change.headers is not None):
        MonitoringHeaders.objects.filter(environment=environment).delete()
        new = replace(new, header_names=())
        reason = " because the public URL has another origin" if has_new_origin else ""
        changes.append(f"secret headers removed{reason}")
    if changes:
        environment.probe_settings = new.to_stored()
        environment.error_threshold_percent = new.error_threshold_percent
        environment.save(update_fields=["probe_settings", "error_threshold_percent"])
    return changes


def confirm_required_text(environment: Environment, paths: Collection[str]) -> None:
    """Record that the paths had their required text, unless the settings have changed since they were loaded."""
    monitoring = environment.monitoring
    unconfirmed = tuple(path for path in monitoring.unconfirmed_paths if path not in paths)
    if unconfirmed != monitoring.unconfirmed_paths:
        unchanged = Environment.objects.filter(pk=environment.pk, probe_settings=environment.probe_settings)
        unchanged.update(probe_settings=replace(monitoring, unconfirmed_paths=unconfirmed).to_stored())


def describe_monitoring(monitoring: Monitoring) -> str:
    """Describe the settings other than the paths: the error threshold, and any that is not the default."""
    others = replace(monitoring, paths=(), error_threshold_percent=DEFAULT_ERROR_THRESHOLD_PERCENT)
    descriptions = [f"error threshold {monitoring.error_threshold_percent:g}%"]
    descriptions += _describe_differences(Monitoring(), others)
    if monitoring.header_names:
        descriptions.append(f"secret headers ({', '.join(monitoring.header_names)})")
    return ", ".join(descriptions)


def apply_change(monitoring: Monitoring, change: MonitoringChange, public_url: str) -> Monitoring:
    """Return the settings after the change, without saving them. Raises InvalidInputError."""
    _check_range(change.interval_seconds, "interval_seconds", MIN_INTERVAL_SECONDS, MAX_INTERVAL_SECONDS)
    _check_range(change.error_threshold_percent, "error_threshold_percent", 0, 100)
    _check_range(change.warm_up_seconds, "warm_up_seconds", 0, MAX_WARM_UP_SECONDS)
    values = {spec.name: getattr(change, spec.name) for spec in fields(change) if spec.name not in SEPARATELY_STORED}
    paths = monitoring.paths
    if change.paths is not None:
        paths = clean_paths(change.paths, public_url)
    required_text = _merge_required_text(monitoring, change, paths, public_url)
    unconfirmed_paths = tuple(
        path
        for path, text in required_text.items()
        if path in monitoring.unconfirmed_paths or text != monitoring.required_text.get(path)
    )
    values |= {"paths": paths, "required_text": required_text, "unconfirmed_paths": unconfirmed_paths}
    if change.headers is not None:
        values["header_names"] = tuple(clean_headers(change.headers, public_url).values)
    return replace(monitoring, **{name: value for name, value in values.items() if value is not None})


def clean_headers(headers: Mapping[str, str], public_url: str, route: ProbeRoute | None = None) -> SecretHeaders:
    """Validate headers for the public URL's origin. Raises InvalidInputError, whose message has no value."""
    values = {_clean_header_key(key, public_url): value.strip() for key, value in headers.items()}
    if values and not public_url:
        raise InvalidInputError("Secret headers require a public URL.", field=HEADERS_FIELD)
    counts = Counter(split_header_key(key)[0] for key in values)
    if max(counts.values(), default=0) > MAX_HEADERS or len(counts.keys() - {""}) > MAX_PATHS:
        message = f"At most {MAX_HEADERS} secret headers are allowed for the site, and for each of {MAX_PATHS} paths."
        raise InvalidInputError(message, field=HEADERS_FIELD)
    if len({(path, name.lower()) for path, name in map(split_header_key, values)}) < len(headers):
        raise InvalidInputError("Each header can be given only once.", field=HEADERS_FIELD)
    for key, value in values.items():
        _, name = split_header_key(key)
        if not HEADER_NAME_RE.match(name) or len(name) > MAX_HEADER_NAME_LENGTH:
            raise InvalidInputError(  # it may be a misplaced secret, so it is not quoted
                f"A header name must be at most {MAX_HEADER_NAME_LENGTH} letters, digits and hyphens.",
                field=HEADERS_FIELD,
            )
        if name.lower() in RESERVED_HEADERS:
            raise InvalidInputError(f"The {name} header cannot be set.", field=HEADERS_FIELD)
        if not (value.isascii() and value.isprintable() and 0 < len(value) <= MAX_HEADER_VALUE_LENGTH):
            raise InvalidInputError(
                f"A header value must be 1 to {MAX_HEADER_VALUE_LENGTH:,} printable ASCII characters.",
                field=HEADERS_FIELD,
            )
    if not values:
        return NO_HEADERS
    enrolment = route.enrolment if route else ""
    return SecretHeaders(get_origin(public_url), values, base_path=urlsplit(public_url).path, enrolment=enrolment)


def _clean_header_key(key: str, public_url: str) -> str:
    path, name = split_header_key(" ".join(key.split()))
    if not path:
        return name
    error = InvalidInputError(  # it may be a misplaced secret, so it is not quoted
        "Only one path, without a query or wildcard, can precede a header's name, as in “/api Authorization”.",
        field=HEADERS_FIELD,
    )
    if not path.startswith("/") or any(character in path for character in " ?*#"):
        raise error
    try:
        return f"{clean_path(path, public_url).rstrip('/') or '/'} {name}"
    except InvalidInputError:
        raise error from None


def _merge_required_text(
    monitoring: Monitoring, change: MonitoringChange, paths: Sequence[str], public_url: str
) -> dict[str, str]:
    texts = dict(monitoring.required_text) if change.required_text is None else {}
    for name, text in (change.required_text or {}).items():
        path = clean_path(name, public_url)
        # A client that removes a path may send its text back unchanged.
        if path not in paths and text != monitoring.required_text.get(path):
            raise InvalidInputError(f"{path} is not monitored. Add it to “{PATHS_FIELD}”.", field=TEXT_FIELD)
        texts[path] = _clean_required_text(text, TEXT_FIELD)
    entered: dict[str, str] = {}
    for entry in change.paths or ():
        if isinstance(entry, str):
            continue
        text = _clean_required_text(entry.contains, PATHS_FIELD)
        entry_paths = clean_paths([entry], public_url)
        if text and len(entry_paths) != 1:
            raise InvalidInputError(f"Enter exactly one path for the text “{text}”.", field=PATHS_FIELD)
        for path in entry_paths:
            if text and entered.get(path, "") not in ("", text):
                raise InvalidInputError(f"{path} can require only one text.", field=PATHS_FIELD)
            entered[path] = text or entered.get(path, "")
    texts |= entered
    return {path: texts[path] for path in paths if texts.get(path)}


def _clean_required_text(text: str, field_name: str) -> str:
    text = " ".join(text.split())
    if len(text) > MAX_REQUIRED_TEXT_LENGTH:
        message = f"Required text must be at most {MAX_REQUIRED_TEXT_LENGTH} characters."
        raise InvalidInputError(message, field=field_name)
    return clean_text(text, field_name, limit=MAX_REQUIRED_TEXT_LENGTH, required=False)


def _check_range(value: float | None, name: str, minimum: int, maximum: int) -> None:
    if value is not None and (isinstance(value, bool) or not minimum <= value <= maximum):  # NaN is in no range
        field_name = f"monitoring.{name}"
        raise InvalidInputError(f"“{field_name}” must be a number from {minimum} to {maximum:,}.", field=field_name)


def _save_headers(environment: Environment, headers: SecretHeaders) -> None:
    MonitoringHeaders.objects.filter(environment=environment).delete()
    row = MonitoringHeaders(organisation_id=environment.organisation_id, environment=environment)
    stored = {
        "origin": headers.origin,
        "values": headers.values,
        "enrolment": headers.enrolment,
        "saved_at": database_now().isoformat(),
    }
    row.ciphertext = encryption.encrypt(stored, row.encryption_context)
    row.save(force_insert=True)


def _describe_differences(old: Monitoring, new: Monitoring) -> list[str]:
    texts = ", ".join(f"“{text}” on {path}" for path, text in new.required_text.items())
    descriptions = {
        "paths": f"monitored paths {' '.join(new.paths) or 'removed'}",
        "required_text": f"required text {texts or 'removed'}",
        "interval_seconds": f"check interval {new.interval_seconds:g}s",
        "error_threshold_percent": f"error threshold {new.error_threshold_percent:g}%",
        "warm_up_seconds": f"warm-up {new.warm_up_seconds}s",
        "is_static": "marked as a static site" if new.is_static else "no longer marked as a static site",
        "is_continuous": "continuous checks" if new.is_continuous else "checks only around releases and incidents",
        "requests_per_path": f"{new.requests_per_path} requests per path",
    }
    return [text for name, text in descriptions.items() if getattr(old, name) != getattr(new, name)]
