"""Django settings, read once from the environment. See docs/reference/settings.md for the variables."""

import gc
import re
import warnings
from pathlib import Path

from csp.constants import NONE, SELF
from django.urls import reverse_lazy

from rollback_portal import distribution
from rollback_portal import environment as env

gc.disable()  # until the apps are ready (apps.py): collection took a fifth of startup time

BASE_DIR = distribution.ROOT
CALLED = distribution.format_command  # formats command names in messages for this kind of install
DEBUG = env.get_bool("DEBUG")
MODE = env.get_str("PORTAL_MODE", "up")  # demo mode shows credentials and simulators
INSTANCE = env.get_str("PORTAL_INSTANCE", "portal")  # separates the cookies of instances on one host
DATA_DIR = Path(env.get_str("PORTAL_DATA_DIR", str(distribution.get_default_data_dirs().installation)))

SECRET_KEY = env.get_required("SECRET_KEY", f"Set it to a long random string, or use {CALLED('up')} to generate one.")
ENCRYPTION_KEYS = env.get_list("ENCRYPTION_KEYS")
# The variable's path goes into BASE_PATH, under which all URLs are mounted, so BASE_URL + reverse(…) is absolute.
BASE_URL, BASE_PATH = env.split_base_url(env.get_str("BASE_URL", "http://localhost:8000"))
ALLOWED_HOSTS = [*env.get_list("ALLOWED_HOSTS", "127.0.0.1,[::1]"), "localhost"]  # for local /readyz probes
CSRF_TRUSTED_ORIGINS = [BASE_URL]
OUTBOUND_ALLOW = env.get_list("OUTBOUND_ALLOW")
# Anonymous lookups in registries without a connection. The demo's images are fictional.
PUBLIC_REGISTRY_CHECKS = env.get_bool("PUBLIC_REGISTRY_CHECKS", default=MODE != "demo")
METRICS_TOKEN = env.get_str("METRICS_TOKEN")
RETENTION_DAYS = env.get_list("RETENTION_DAYS")  # see retention.py
ADVISORIES_URL = env.get_str("ADVISORIES_URL", "https://api.osv.dev").rstrip("/")  # used by `doctor --audit`

# The audit log's anchors and their signing key are stored outside the database.
ANCHOR_FOLDER = DATA_DIR / "anchors"
ANCHOR_FILE = Path(env.get_str("ANCHOR_FILE", str(ANCHOR_FOLDER / "record.jsonl")))
ANCHOR_WEBHOOKS = env.get_list("ANCHOR_WEBHOOKS")
ANCHOR_KEYS = env.get_list("ANCHOR_KEYS")
ANCHOR_KEY_FILE = DATA_DIR / "anchor-key"
LAST_BACKUP_FILE = DATA_DIR / "last-backup"  # time of the last `backup`
SIMULATORS_URL = env.get_str("PORTAL_SIMULATORS_URL")

INSTALLED_APPS = [
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.messages",
    "django.contrib.postgres",
    "django.contrib.staticfiles",
    "django.forms",
    "django_htmx",
    "csp",
    "guardian",
    "allauth",
    "allauth.account",
    "allauth.mfa",
    "allauth.socialaccount",
    "allauth.socialaccount.providers.openid_connect",
    "allauth.usersessions",
    "apps.timeline",
    "apps.accounts",
    "apps.providers",
    "apps.approvals",
    "apps.deployments",
    "apps.notifications",
    "apps.health",
    "apps.releases",
    "apps.playbooks",
    "apps.incidents",
    "apps.checks",
    "apps.databases",
    "apps.checklists",
    "apps.rollbacks",
    "apps.detection",
    "apps.status_pages",
    "apps.chat",
    "apps.paging",
    "apps.communications",
    "apps.metrics",
    "apps.postmortems",
    "apps.drills",
    "apps.readiness",
    "apps.webhooks",
    "apps.getting_started",
    "apps.dashboard",
    "apps.assistants",
    "apps.demo",
    "apps.portal",
]
MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.middleware.gzip.GZipMiddleware",  # skips streams, which set Content-Encoding: identity
    "apps.portal.assets.static_files.StaticFilesMiddleware",
    "apps.portal.http.deprecated_urls.DeprecatedUrlMiddleware",
    "csp.middleware.CSPMiddleware",
    "apps.portal.http.errors.RestoreInProgressMiddleware",  # before any middleware that queries the database
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "apps.accounts.middleware.PersonMiddleware",
    "django.contrib.auth.middleware.LoginRequiredMiddleware",
    "apps.accounts.sign_in.session_policy.SessionPolicyMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
    "django_htmx.middleware.HtmxMiddleware",
    "allauth.account.middleware.AccountMiddleware",
    "apps.accounts.middleware.ApplicationErrorMiddleware",
]
ROOT_URLCONF = "apps.portal.urls"
# Workers and management commands turn this off. They only link to pages, and the REST and MCP APIs are slow to import.
SERVES_API = True
ASGI_APPLICATION = "rollback_portal.asgi.application"
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "DIRS": [BASE_DIR / "templates"],
        "OPTIONS": {
            "loaders": [
                (
                    "django.template.loaders.cached.Loader",
                    ["apps.portal.assets.template_whitespace.Loader", "django.template.loaders.app_directories.Loader"],
                )
            ],
            "builtins": ["apps.portal.templatetags.builtins"],
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
                "apps.portal.navigation.context_processors.page_shell",
            ],
        },
    }
]
FORM_RENDERER = "django.forms.renderers.TemplatesSetting"  # our templates override Django's

DATABASE_URL = env.get_required(
    "DATABASE_URL", f"Set it to the URL of a Postgres 16 or newer server, or use {CALLED('demo')} or {CALLED('up')}."
)
DATABASE_OWNER_URL = env.get_str("DATABASE_OWNER_URL")
DATABASES = {"default": env.build_database_config(DATABASE_URL)}
if DATABASE_OWNER_URL:
    DATABASES["owner"] = {**env.build_database_config(DATABASE_OWNER_URL), "TEST": {"MIRROR": "default"}}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

REDIS_URL = env.get_str("REDIS_URL", "redis://localhost:6379/0")
CELERY_BROKER_URL = env.build_celery_broker_url(REDIS_URL)
CELERY_TASK_IGNORE_RESULT = True
CELERY_TASK_ACKS_LATE = False
CELERY_WORKER_PREFETCH_MULTIPLIER = 1
CELERY_TASK_SERIALIZER = "json"
CELERY_ACCEPT_CONTENT = ["json"]
CELERY_TASK_DEFAULT_QUEUE = "default"
CELERY_TASK_ROUTES = {"apps.rollbacks.tasks.advance_rollback": {"queue": "rollback"}}
CELERY_BROKER_CONNECTION_RETRY_ON_STARTUP = True
CELERY_BROKER_CONNECTION_MAX_RETRIES = None
CELERY_BROKER_TRANSPORT_OPTIONS = {
    "socket_timeout": 5,
    "socket_connect_timeout": 1,
    "health_check_interval": 10,
    "visibility_timeout": 3600,
    "max_retries": 0,  # publishers try once; workers reconnect indefinitely
}
CELERY_TASK_PUBLISH_RETRY = False
CELERY_TIMEZONE = "UTC"

# Attempt counters (sign-in, tokens) must survive the loss of Valkey, so the cache is in Postgres. MAX_ENTRIES is high
# enough never to be reached, because culling would reset counters.
CACHES = {
    "default": {
        "BACKEND": "django.core.cache.backends.db.DatabaseCache",
        "LOCATION": "django_cache",
        "OPTIONS": {"MAX_ENTRIES": 1_000_000},
    }
}

AUTH_USER_MODEL = "accounts.User"
AUTHENTICATION_BACKENDS = [
    "django.contrib.auth.backends.ModelBackend",
    "allauth.account.auth_backends.AuthenticationBackend",
    "apps.accounts.sign_in.backends.SharedEmailBackend",
    "guardian.backends.ObjectPermissionBackend",
]
GUARDIAN_MONKEY_PATCH_USER = False
ANONYMOUS_USER_NAME = None
AUTH_PASSWORD_VALIDATORS = [
    {"NAME": "django.contrib.auth.password_validation.UserAttributeSimilarityValidator"},
    {"NAME": "django.contrib.auth.password_validation.MinimumLengthValidator", "OPTIONS": {"min_length": 10}},
    {"NAME": "django.contrib.auth.password_validation.CommonPasswordValidator"},
]
LOGIN_URL = reverse_lazy("account_login")
LOGIN_REDIRECT_URL = ACCOUNT_LOGOUT_REDIRECT_URL = reverse_lazy("incidents:home")
ACCOUNT_LOGIN_METHODS = {"email"}
ACCOUNT_SIGNUP_FIELDS = ["email*", "password1*"]
ACCOUNT_USER_MODEL_USERNAME_FIELD = None
ACCOUNT_EMAIL_VERIFICATION = "none"
ACCOUNT_ADAPTER = "apps.accounts.sign_in.allauth_adapter.AccountAdapter"
ACCOUNT_REAUTHENTICATION_TIMEOUT = 300  # seconds; a vote needs a sign-in this recent
ACCOUNT_RATE_LIMITS = {
    "login": "120/m/ip",
    "login_failed": "100/15m/ip,10/15m/key",  # keyed by account and IP address
    "reset_password": "20/m/ip,5/15m/key",
    "reauthenticate": "30/m/user",
}
ACCOUNT_EMAIL_UNKNOWN_ACCOUNTS = False  # send no email to unknown accounts
ACCOUNT_SESSION_REMEMBER = True
ACCOUNT_LOGOUT_ON_GET = False
ACCOUNT_LOGOUT_ON_PASSWORD_CHANGE = False
ACCOUNT_LOGIN_ON_PASSWORD_RESET = True  # MFA is still required, as at every sign-in

SINGLE_SIGN_ON = env.build_sso_config(
    env.get_str("OIDC_ISSUER"),
    client_id=env.get_str("OIDC_CLIENT_ID"),
    client_secret=env.get_str("OIDC_CLIENT_SECRET"),
    name=env.get_str("OIDC_NAME", "single sign-on"),
    scopes=env.get_list("OIDC_SCOPES", "openid,email,profile"),
    groups_claim=env.get_str("OIDC_GROUPS_CLAIM", "groups"),
    trusts_emails=env.get_bool("OIDC_TRUST_EMAILS"),
)
SOCIALACCOUNT_ADAPTER = "apps.providers.connections.allauth_adapters.SingleSignOnAdapter"
SOCIALACCOUNT_STORE_TOKENS = False
MFA_ADAPTER = "apps.providers.connections.allauth_adapters.SecondFactorAdapter"
MFA_SUPPORTED_TYPES = ["totp", "webauthn", "recovery_codes"]
MFA_TOTP_ISSUER = "Rollback Portal"
MFA_TOTP_TOLERANCE = 1  # one time step, for phone clock drift
MFA_PASSKEY_LOGIN_ENABLED = True
MFA_WEBAUTHN_USER_VERIFICATION = "required"

MESSAGE_STORAGE = "django.contrib.messages.storage.session.SessionStorage"
SESSION_COOKIE_HTTPONLY = True
SESSION_COOKIE_SAMESITE = "Lax"
SESSION_COOKIE_AGE = 60 * int(env.get_str("SESSION_MINUTES", "20160"))  # absolute, from sign-in: 14 days
SESSION_IDLE_SECONDS = 60 * int(env.get_str("SESSION_IDLE_MINUTES", "20160"))  # since the last page view
CSRF_COOKIE_HTTPONLY = True
CSRF_FAILURE_VIEW = "apps.portal.http.errors.csrf_failure"
SECURE = BASE_URL.startswith("https://")
COOKIE_PREFIX = "__Host-" if SECURE else ""  # binds cookies to this host, this path and https
SESSION_COOKIE_NAME = f"{COOKIE_PREFIX}session_{INSTANCE}"
CSRF_COOKIE_NAME = f"{COOKIE_PREFIX}csrf_{INSTANCE}"
SESSION_COOKIE_SECURE = CSRF_COOKIE_SECURE = SECURE
SECURE_SSL_REDIRECT = SECURE and env.get_bool("SSL_REDIRECT", True)
SECURE_REDIRECT_EXEMPT = [rf"^{re.escape(BASE_PATH[1:])}/?(readyz|metrics)$"]  # requested by IP, without TLS
HSTS_SCOPE = env.get_choice("HSTS_SCOPE", "host", "subdomains", "preload", "off")
SECURE_HSTS_SECONDS = 31_536_000 if SECURE and HSTS_SCOPE != "off" else 0
SECURE_HSTS_INCLUDE_SUBDOMAINS = HSTS_SCOPE in {"subdomains", "preload"}
SECURE_HSTS_PRELOAD = HSTS_SCOPE == "preload"
SILENCED_SYSTEM_CHECKS = ["security.W005", "security.W021"]  # they demand HSTS for hosts that are not the portal's
if env.get_bool("BEHIND_PROXY"):
    SECURE_PROXY_SSL_HEADER = ("HTTP_X_FORWARDED_PROTO", "https")
    ALLAUTH_TRUSTED_PROXY_COUNT = 1
SECURE_REFERRER_POLICY = "same-origin"
X_FRAME_OPTIONS = "DENY"
DATA_UPLOAD_MAX_NUMBER_FIELDS = 10_000  # the playbook editor posts six for each checklist item
DATA_UPLOAD_MAX_MEMORY_SIZE = 1_048_576  # bytes; larger bodies get 413
LARGEST_UPLOAD = 106 * 1_048_576  # bytes, for signed-in uploads: 10 files of 10 MB
CONTENT_SECURITY_POLICY = {
    "DIRECTIVES": {
        "default-src": [SELF],
        "script-src": [SELF],
        "style-src": [SELF],
        "img-src": [SELF, "data:"],
        "font-src": [SELF],
        "connect-src": [SELF],
        "object-src": [NONE],
        "base-uri": [NONE],
        "form-action": [SELF],
        "frame-ancestors": [NONE],
    }
}

USE_TZ = True
TIME_ZONE = "UTC"
LANGUAGE_CODE = "en"
USE_I18N = False
STATIC_URL = f"{BASE_PATH}/static/"
WHITENOISE_STATIC_PREFIX = "/static/"  # the middleware looks files up without BASE_PATH
STATIC_ROOT = BASE_DIR / "staticfiles"
STATICFILES_DIRS = [BASE_DIR / "static"]
STORAGES = {
    "default": {"BACKEND": "django.core.files.storage.FileSystemStorage"},
    "staticfiles": {"BACKEND": "apps.portal.assets.static_files.VersionedStorage"},
}
WHITENOISE_ROOT = BASE_DIR / "static" / "root"  # a service worker's scope is limited to its own path
WHITENOISE_MIMETYPES = {".webmanifest": "application/manifest+json"}
WHITENOISE_USE_FINDERS = True  # serve source files without collectstatic
warnings.filterwarnings("ignore", message="No directory at", category=UserWarning)  # from WhiteNoise
warnings.filterwarnings("ignore", message="StreamingHttpResponse must consume")  # WhiteNoise's files are small
WHITENOISE_AUTOREFRESH = DEBUG
WHITENOISE_MAX_AGE = 60 if MODE == "demo" or DEBUG else 3600  # for unversioned URLs

MAIL = env.parse_email_url(env.get_str("EMAIL_URL"))
EMAIL_BACKEND = env.get_str("EMAIL_BACKEND", MAIL.backend)
EMAIL_HOST, EMAIL_PORT = MAIL.host, MAIL.port
EMAIL_HOST_USER, EMAIL_HOST_PASSWORD = MAIL.user, MAIL.password
EMAIL_USE_TLS, EMAIL_USE_SSL = MAIL.starttls, MAIL.tls
EMAIL_TIMEOUT = 10  # seconds
ANYMAIL = {"REQUESTS_TIMEOUT": EMAIL_TIMEOUT, **MAIL.anymail_settings}
EMAIL_FILE_PATH = DATA_DIR / "mail"
DEFAULT_FROM_EMAIL = env.get_str("DEFAULT_FROM_EMAIL", "portal@localhost")

LOG_FORMAT = env.get_choice("LOG_FORMAT", "line", "json")
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "formatters": {
        "line": {"format": "%(asctime)s %(levelname)s %(name)s %(message)s"},
        "json": {"()": "apps.portal.monitoring.json_logging.JsonFormatter"},
    },
    "filters": {
        "links": {"()": "apps.portal.monitoring.log_masking.UrlSecretFilter"},
        # A 503 from /readyz during startup or shutdown is a normal response, not an error.
        "readiness": {
            "()": "django.utils.log.CallbackFilter",
            "callback": lambda line: line.args != ("Service Unavailable", f"{BASE_PATH}/readyz"),
        },
    },
    "handlers": {"stderr": {"class": "logging.StreamHandler", "formatter": LOG_FORMAT, "filters": ["links"]}},
    "root": {"handlers": ["stderr"], "level": env.get_str("LOG_LEVEL", "WARNING")},
    "loggers": {
        "apps": {"level": env.get_str("LOG_LEVEL", "INFO")},
        "django.request": {"filters": ["readiness"]},
        "uvicorn.error": {"handlers": ["stderr"], "propagate": False},  # all server logs, not only errors
    },
}

# Engine timings in seconds. These are production values; tests scale them down.
ENGINE_LEASE_SECONDS = float(env.get_str("ENGINE_LEASE_SECONDS", "30"))
ENGINE_HEARTBEAT_SECONDS = float(env.get_str("ENGINE_HEARTBEAT_SECONDS", "5"))
ENGINE_POLL_SECONDS = float(env.get_str("ENGINE_POLL_SECONDS", "1"))
ENGINE_CALL_SECONDS = float(env.get_str("ENGINE_CALL_SECONDS", "20"))
WORKER_BEAT_FILE = env.get_str("WORKER_BEAT_FILE")  # touched on each heartbeat, for per-worker health checks
WORKER_LIVENESS_FILE = env.get_str("WORKER_LIVENESS_FILE")  # touched even while Postgres is down
ENGINE_SEND_WITHIN_SECONDS = 1.0  # older intents are not sent, so the kill switch is honoured
