"""A password in a URL setting reaches every client library as typed, or is refused without being quoted."""

import base64
import os
import random
import string
import subprocess
import sys
import traceback
from unittest import mock
from urllib.parse import quote, unquote

import kombu
import pytest
from django.core.exceptions import ImproperlyConfigured
from psycopg.conninfo import conninfo_to_dict
from redis.connection import parse_url

from apps.portal.monitoring import dependency_audit
from apps.providers.connections.anchor_webhooks import deliver_anchors
from apps.timeline.anchors import webhooks
from rollback_portal import environment as env
from rollback_portal.distribution import ROOT
from rollback_portal.runner.network.local_errors import LocalNetworkError
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.network.proxy import get_proxy_for
from rollback_portal.url_settings import has_credentials, normalise_url

pytestmark = pytest.mark.core

SECRET = "Kettle"
PASSWORD_PARTS = [*string.punctuation, *"#/?@:" * 3, " ", "ü", "／", "2024", "2024", "z", "%41"]
SERVER = "server.example:1234"


def read_email(password):
    config = env.parse_email_url(f"smtp://ops@shop.example:{password}@{SERVER}")
    return f"{config.host}:{config.port}", config.password


def read_database(password):
    config = env.build_database_config(f"postgresql://ops:{password}@{SERVER}/portal?sslmode=require")
    params = conninfo_to_dict(env.build_conninfo(config))
    assert params["password"] == config["PASSWORD"]
    return f"{params['host']}:{params['port']}", params["password"]


def read_broker(password):
    url = env.clean_url("REDIS_URL", f"rediss://:{password}@{SERVER}/0")
    params, broker = parse_url(url), kombu.Connection(env.build_celery_broker_url(url))
    assert (broker.host, broker.password) == (f"{params['host']}:{params['port']}", params["password"])
    assert SECRET not in broker.as_uri()
    return broker.host, broker.password


def read_proxy(password):
    with mock.patch.dict(os.environ, https_proxy=f"http://ops:{password}@{SERVER}", no_proxy=""):
        proxy = get_proxy_for("shop.example", 443)
    return f"{proxy.host}:{proxy.port}", base64.b64decode(proxy.basic_auth).decode().removeprefix("ops:")


@pytest.mark.parametrize("read", [read_email, read_database, read_broker, read_proxy])
def test_password_is_read_as_typed_or_refused_with_advice_that_works(read):
    generator = random.Random(8)
    for _ in range(300):
        parts = [SECRET, *generator.choices(PASSWORD_PARTS, k=generator.randrange(1, 6))]
        generator.shuffle(parts)
        password = "".join(parts)
        assert read(quote(password, safe="")) == (SERVER, password)
        if set(password).isdisjoint("#/?"):
            assert read(password) == (SERVER, unquote(password))
        else:
            with pytest.raises((ImproperlyConfigured, LocalNetworkError), match="%23") as refusal:
                read(password)
            assert SECRET.lower() not in "".join(traceback.format_exception(refusal.value)).lower()


@pytest.mark.parametrize(
    "url",
    [
        "postgresql:///portal?host=/run/postgresql@16",
        "postgresql://ops:p@%2Frun%2FPostgres/portal",
        "postgresql://ops:p@[::1]:5432/portal@eu",
        "postgresql://db.example:5432/portal?user=ops@server&password=p@ss&sslmode=require",
        "postgresql://db.example/portal?password=two+words&options=-c+jit=on",
        "redis://:p@broker.example/0#production",
        "unix:///run/valkey@portal/valkey.sock?db=1",
        "unix://:p@/run/valkey@portal/valkey.sock",
        "smtp://ops:p@mail.example:587/?from=ops@shop.example",
        "postmark://?server_token=a/b==&",
    ],
)
def test_unambiguous_url_is_unchanged(url):
    assert normalise_url("URL", url) == url


@pytest.mark.parametrize(
    "url",
    [
        *(f"postmark://?server_token=Kettle{character}z" for character in "#&+"),
        "postgres://ops:12/Kettle@db",
        "smtp://ops:Kettle%ff@mail.example",
        "smtp://ops:Kettle",
        "smtp://office/ops:Kettle@mail.example",
        "ops:Kettle@mail.example",
        '"smtp://ops:Kettle@mail.example"',
        "unix://:12/Kettle@/run/valkey.sock",
    ],
)
def test_malformed_url_is_refused_without_its_secret(url):
    with pytest.raises(ImproperlyConfigured, match="SOME_URL") as refusal:
        env.clean_url("SOME_URL", url)
    assert SECRET not in "".join(traceback.format_exception(refusal.value))


def test_socket_password_reaches_celery():
    assert env.build_celery_broker_url("unix://:p@/run/v.sock") == "redis+socket://:p@/run/v.sock?virtual_host=0"


def test_credentials_in_an_http_url_are_told_from_its_path():
    assert all(has_credentials(f"https://ops:{password}@hooks.example/") for password in ("p", "p/q", "1#p", "[p"))
    assert not has_credentials("https://hooks.example:8443/team@tenant?to=ops@shop.example")


@pytest.mark.parametrize("password", [SECRET, f"[{SECRET}]", f"p@{SECRET}/q"])
def test_optional_service_refuses_credentials_without_quoting_them(settings, password):
    url = f"https://ops:{password}@localhost"
    settings.ADVISORIES_URL, settings.ANCHOR_WEBHOOKS = url, [url]
    settings.ANCHOR_FOLDER.mkdir()
    settings.ANCHOR_FILE.write_text("{}\n")
    assert deliver_anchors() == 0
    state = webhooks.load_state(url)
    assert "ANCHOR_WEBHOOKS" in state.error
    with pytest.raises(ProviderError) as refusal:
        dependency_audit._request_json("GET", "/")
    assert SECRET.lower() not in f"{state} {refusal.value}".lower()


def test_command_reports_an_invalid_setting_in_one_line():
    variables = {**os.environ, "DATABASE_OWNER_URL": f"postgresql://ops:{SECRET}/1@localhost/none"}
    command = [sys.executable, "manage.py", "prepare", "--settings=rollback_portal.settings"]
    result = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True)
    [line] = result.stderr.splitlines()
    assert result.returncode == 1
    assert "DATABASE_OWNER_URL" in line
    assert SECRET not in line
