"""Parses and validates the environment variables that configure an installation."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from urllib.parse import parse_qs, unquote, urlsplit

import dj_database_url
from django.core.exceptions import ImproperlyConfigured
from psycopg import pq
from psycopg.conninfo import make_conninfo

from apps.timeline.isolation.row_security import reset_pooled_connection
from rollback_portal.application_name import build_application_name
from rollback_portal.distribution import format_command
from rollback_portal.timeouts import get_timeout_scale
from rollback_portal.url_settings import InvalidUrlError, normalise_url

BASE_URL_RE = re.compile(r"(https?://[^/?#@\s]+)((?:/[\w~-][\w.~-]*)*)/*", re.ASCII | re.IGNORECASE)
MIN_SECRET_KEY_LENGTH = 32
SMTP_BACKEND = "apps.portal.smtp.EmailBackend"
MIN_SECRET_KEY_UNIQUE_CHARACTERS = 8


class QueryTimeouts(NamedTuple):
    statement_seconds: int
    lock_seconds: int

    def format_options(self) -> str:
        """Return the Postgres options, scaled by PORTAL_TIMEOUT_SCALE."""
        factor = 1000 * get_timeout_scale()
        return f"-c statement_timeout={self.statement_seconds * factor} -c lock_timeout={self.lock_seconds * factor}"


# A worker gives up on a lock early, because it tries again by itself. A request that gave up would
# refuse a person's action, and on an overloaded machine a worker's transaction can take several seconds.
DEFAULT_TIMEOUTS = QueryTimeouts(statement_seconds=10, lock_seconds=3)
REQUEST_TIMEOUTS = QueryTimeouts(statement_seconds=25, lock_seconds=12)


def get_str(name: str, default: str = "") -> str:
    """Return a variable, or `default` if it is unset or empty. Compose passes omitted variables as empty."""
    return os.environ.get(name, "").strip() or default


def get_bool(name: str, default: bool = False) -> bool:
    """Return True for 1, true, yes or on."""
    return get_str(name, "1" if default else "").lower() in {"1", "true", "yes", "on"}


def get_choice(name: str, default: str, *alternatives: str) -> str:
    """Return a variable restricted to the given choices. Raises ImproperlyConfigured for any other value."""
    choice = get_str(name, default).lower()
    choices = (default, *alternatives)
    if choice not in choices:
        expected = " or ".join(choices)
        raise ImproperlyConfigured(f"Invalid {name} value {choice}: expected {expected}.")
    return choice


class BaseUrl(NamedTuple):
    origin: str
    path: str


def split_base_url(url: str) -> BaseUrl:
    """Return the origin and the path of BASE_URL, without a trailing slash. Raises ImproperlyConfigured."""
    match = BASE_URL_RE.fullmatch(url)
    if match is None:
        raise ImproperlyConfigured(
            "Invalid BASE_URL: expected a URL such as https://portal.example.com or https://example.com/portal, "
            "without credentials, a query or special characters in its path."
        )
    origin, path = match.groups()
    return BaseUrl(origin.lower(), path)


def get_origin(name: str) -> str:
    """Return a URL without a path, or "" if the variable is unset. Raises ImproperlyConfigured for any other value."""
    url = get_str(name)
    if not url:
        return ""
    match = BASE_URL_RE.fullmatch(url)
    if match is None or match[2]:
        raise ImproperlyConfigured(
            f"Invalid {name}: expected a URL such as https://status.example.com, without credentials or a path."
        )
    return match[1].lower()


def require_strong_secret_key(key: str, *, allow_weak: bool) -> None:
    """Raise ImproperlyConfigured if SECRET_KEY, which signs sessions and links, is guessable.

    `allow_weak` skips the check for a demo or with DEBUG.
    """
    if allow_weak:
        return
    is_short = len(key) < MIN_SECRET_KEY_LENGTH
    is_repetitive = len(set(key)) < MIN_SECRET_KEY_UNIQUE_CHARACTERS
    is_example = key.startswith("django-insecure")
    if is_short or is_repetitive or is_example:
        raise ImproperlyConfigured(
            "Cannot start: SECRET_KEY is too weak or is an example value. Use at least 32 random characters. "
            f"{format_command('up')} generates a key automatically; for Docker Compose, run bin/secrets."
        )


def get_list(name: str, default: str = "") -> list[str]:
    """Return a comma-separated variable as a list without empty entries."""
    return [entry.strip() for entry in get_str(name, default).split(",") if entry.strip()]


def get_required(name: str, hint: str) -> str:
    """Return a mandatory variable. Raises ImproperlyConfigured, including `hint`, if it is unset."""
    if value := get_str(name):
        return value
    raise ImproperlyConfigured(f"{name} is not set. {hint}")


def clean_url(name: str, url: str) -> str:
    """Return a URL setting in the form that every library reads alike. Raises ImproperlyConfigured."""
    try:
        return normalise_url(name, url)
    except InvalidUrlError as error:
        raise ImproperlyConfigured(str(error)) from None


def build_celery_broker_url(redis_url: str) -> str:
    """Convert a redis-py URL to a Celery broker URL, which has a different syntax for Unix sockets.

    Also requires certificate verification for `rediss://`, which Celery skips by default.
    """
    parts = urlsplit(redis_url)
    if parts.scheme not in {"redis", "rediss", "unix", "redis+socket"}:
        raise ImproperlyConfigured("Invalid REDIS_URL: it must start with redis://, rediss:// or unix://.")
    query = parse_qs(parts.query)
    if parts.scheme == "rediss" and "ssl_cert_reqs" not in query:
        separator = "&" if parts.query else "?"
        return f"{redis_url}{separator}ssl_cert_reqs=required"
    if parts.scheme != "unix":
        return redis_url
    database = query["db"][0] if "db" in query else "0"
    credentials, at_sign, _ = parts.netloc.rpartition("@")
    return f"redis+socket://{credentials}{at_sign}{parts.path}?virtual_host={database}"


@dataclass(frozen=True)
class EmailConfig:
    """Outgoing email settings: SMTP, an Anymail service, or files if neither is configured."""

    backend: str = "apps.portal.filebased.EmailBackend"
    host: str = ""
    port: int = 0
    user: str = ""
    password: str = field(default="", repr=False)
    starttls: bool = False
    tls: bool = False
    anymail_settings: Mapping[str, str] = field(default_factory=dict, repr=False)
    oauth_options: Mapping[str, str] = field(default_factory=dict, repr=False)


# The SDK has the same table, but is too slow to import while settings load.
SMTP_OAUTH_OPTIONS = {
    "microsoft": ("tenant", "client_id", "client_secret"),
    "google": ("client_id", "client_secret", "refresh_token"),
}
ANYMAIL_SCHEMES = frozenset(
    {"brevo", "mailersend", "mailgun", "mailjet", "mailtrap", "mandrill", "postal", "postmark"}
    | {"resend", "scaleway", "sendgrid", "sparkpost", "unisender-go"}
)


def parse_email_url(url: str) -> EmailConfig:
    """Parse `smtp://user:password@host:587` (STARTTLS) or `smtps://…:465`. An empty URL writes emails to files.

    `?starttls=no` is for a local relay. `postmark://?server_token=…` selects an Anymail service with its settings.
    `?authentication=microsoft&…` or `google` selects OAuth. Raises ImproperlyConfigured for anything else.
    """
    if not url:
        return EmailConfig()
    parts = urlsplit(clean_url("EMAIL_URL", url))
    if parts.scheme in ANYMAIL_SCHEMES:
        return _build_anymail_config(parts.scheme.replace("-", "_"), parse_qs(parts.query))

    if parts.scheme not in {"smtp", "smtps"} or not parts.hostname:
        raise ImproperlyConfigured(
            "Invalid EMAIL_URL: expected smtp://user:password@mail.example.com:587, smtps://… or "
            "postmark://?server_token=…"
        )

    tls = parts.scheme == "smtps"
    default_port = 465 if tls else 587
    options = {name: values[0] for name, values in parse_qs(parts.query).items()}
    starttls = not tls and options.get("starttls") != "no"
    return EmailConfig(
        backend=SMTP_BACKEND,
        host=parts.hostname,
        port=parts.port or default_port,
        user=unquote(parts.username or ""),
        password=unquote(parts.password or ""),
        starttls=starttls,
        tls=tls,
        oauth_options=_parse_oauth_options(options, has_user=bool(parts.username), is_encrypted=tls or starttls),
    )


def _parse_oauth_options(options: Mapping[str, str], *, has_user: bool, is_encrypted: bool) -> Mapping[str, str]:
    """Validate and return the EMAIL_URL query options if they select OAuth. Return {} for password authentication."""
    method = options.get("authentication", "password")
    if method == "password":
        return {}
    if method not in SMTP_OAUTH_OPTIONS:
        raise ImproperlyConfigured("Invalid EMAIL_URL: authentication must be password, microsoft or google.")
    missing_names = [name for name in SMTP_OAUTH_OPTIONS[method] if name not in options]
    if missing_names:
        raise ImproperlyConfigured(f"Invalid EMAIL_URL: authentication={method} requires {', '.join(missing_names)}.")
    if not has_user or not is_encrypted:
        raise ImproperlyConfigured(
            "Invalid EMAIL_URL: OAuth requires TLS and a user name, as in smtp://portal%40example.com@HOST:587"
        )
    return options


def _build_anymail_config(service: str, query: Mapping[str, list[str]]) -> EmailConfig:
    if not query:
        raise ImproperlyConfigured(
            f"EMAIL_URL has no credentials for {service}. Add the Anymail settings as lowercase query "
            "parameters, such as postmark://?server_token=… or mailgun://?api_key=…&sender_domain=…"
        )
    # Anymail's settings have names such as POSTMARK_SERVER_TOKEN. The last value of a repeated parameter wins.
    options = {f"{service}_{option}".upper(): values[-1] for option, values in query.items()}
    return EmailConfig(f"anymail.backends.{service}.EmailBackend", anymail_settings=options)


# Google rejects prompt=login. GitLab updates auth_time at most once an hour, however often a user signs in.
ISSUERS_WITHOUT_REAUTH = frozenset({"https://accounts.google.com", "https://gitlab.com"})


@dataclass(frozen=True)
class SingleSignOnConfig:
    """The OpenID Connect provider for single sign-on. The client secret is excluded from the repr."""

    issuer: str
    client_id: str
    client_secret: str = field(repr=False)
    name: str
    scopes: tuple[str, ...]
    groups_claim: str
    trusts_emails: bool = False
    reauthentication: str = "auto"

    @property
    def supports_reauthentication(self) -> bool:
        """Whether the provider can be forced to reauthenticate a user."""
        if self.reauthentication == "auto":
            return self.issuer not in ISSUERS_WITHOUT_REAUTH
        return self.reauthentication == "on"


def build_sso_config(
    issuer: str,
    *,
    client_id: str,
    client_secret: str,
    name: str,
    scopes: list[str],
    groups_claim: str,
    trusts_emails: bool = False,
    reauthentication: str = "auto",
) -> SingleSignOnConfig | None:
    """Return the SSO configuration, or None without an issuer. Raises ImproperlyConfigured if incomplete.

    The issuer must use https; plain http is accepted only for localhost.
    """
    if not issuer:
        return None
    try:
        parts = urlsplit(issuer)
    except ValueError:  # its message can quote a password
        raise ImproperlyConfigured("Invalid OIDC_ISSUER: expected a URL such as https://sign-in.example.com.") from None
    is_local_http = parts.scheme == "http" and parts.hostname in {"localhost", "127.0.0.1", "::1"}
    has_allowed_scheme = parts.scheme == "https" or is_local_http
    has_valid_origin = has_allowed_scheme and parts.hostname
    has_query_or_fragment = parts.query or parts.fragment
    if not has_valid_origin or has_query_or_fragment:
        raise ImproperlyConfigured(
            "Invalid OIDC_ISSUER: expected a URL such as https://sign-in.example.com, with no query string or fragment."
        )
    if not client_id or not client_secret:
        raise ImproperlyConfigured("OIDC_CLIENT_ID and OIDC_CLIENT_SECRET are required when OIDC_ISSUER is set.")
    return SingleSignOnConfig(
        issuer, client_id, client_secret, name, tuple(scopes), groups_claim, trusts_emails, reauthentication
    )


def build_database_config(url: str, name: str = "DATABASE_URL") -> dict[str, Any]:
    """Return the DATABASES entry for a Postgres URL, with defaults for pooling, timeouts and query planning."""
    try:
        config: dict[str, Any] = {**dj_database_url.parse(clean_url(name, url))}
    except dj_database_url.UnknownSchemeError:
        raise ImproperlyConfigured(f"Invalid {name}: it must start with postgresql://.") from None
    try:
        scale = get_timeout_scale()
    except ValueError as error:
        raise ImproperlyConfigured(str(error)) from None
    config["CONN_HEALTH_CHECKS"] = True
    config["CONN_MAX_AGE"] = 0  # Django requires this with a connection pool
    options: dict[str, object] = {**config.get("OPTIONS", {})}
    # A socket URL has its host and port in the query string, but `dbshell` reads only HOST and PORT.
    config["HOST"] = options.pop("host", config["HOST"])
    config["PORT"] = options.pop("port", config["PORT"])

    # The pool must fit a worker's dozen concurrent runs, their lease renewal threads and its periodic tasks.
    # Reconnection backs off exponentially until `reconnect_timeout`, so a short one speeds up recovery from an outage.
    # `max_idle` outlasts the tasks that run every 30 seconds, which would otherwise open new connections each time.
    pool_timeouts = {"timeout": 5 * scale, "reconnect_timeout": 5, "max_idle": 40}
    options.setdefault("pool", {"min_size": 0, "max_size": 24, **pool_timeouts, "reset": reset_pooled_connection})
    options.setdefault("connect_timeout", 5 * scale)
    server_options = (
        f"{DEFAULT_TIMEOUTS.format_options()} -c idle_in_transaction_session_timeout={15000 * scale} -c timezone=UTC"
        # Overestimated subquery costs would trigger JIT compilation, which takes longer than the query itself.
        " -c jit=off"
        # Limit join reordering. Planning eight joins takes 20 ms, ten times the query's run time; four take 1 ms.
        " -c join_collapse_limit=4 -c from_collapse_limit=4"
    )
    # Postgres uses the last value of a parameter, so the URL overrides only the defaults that it names.
    options["options"] = f"{server_options} {options.get('options', '')}".rstrip()
    options["application_name"] = build_application_name(str(options.get("application_name", "")))
    options.setdefault("tcp_user_timeout", 10000)  # milliseconds
    # The same few hundred statements recur, so prepare them: Postgres then plans each once per connection.
    options.setdefault("server_side_binding", True)
    options.setdefault("prepare_threshold", 2)
    config["OPTIONS"] = options
    return config


def build_conninfo(config: Mapping[str, Any]) -> str:
    """Return libpq's connection string for a DATABASES entry, without the options that only Django understands."""
    keywords = {option.keyword.decode() for option in pq.Conninfo.get_defaults()}
    params = {name: value for name, value in config["OPTIONS"].items() if name in keywords}
    params |= {name.lower(): config[name] for name in ("USER", "PASSWORD", "HOST", "PORT") if config[name]}
    return make_conninfo(**{"dbname": config["NAME"], **params})


def apply_request_timeouts(options: dict[str, Any]) -> None:
    """Give a database's OPTIONS the web server's timeouts. Those in its URL still take precedence."""
    options["options"] = options["options"].replace(
        DEFAULT_TIMEOUTS.format_options(), REQUEST_TIMEOUTS.format_options(), 1
    )
