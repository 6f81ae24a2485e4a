"""Real nginx, Caddy and oidc-provider on loopback. The proxies use the manual's configuration."""

import getpass
import os
import re
import shutil
import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from rollback_portal.distribution import ROOT
from tests.accounts.live_server import run_server
from tests.chromium import shared_browser
from tests.compose.engine import run_daemon
from tests.compose.shell import read_tail
from tests.free_ports import find_free_port
from tests.support.node import build_node_command, ensure_project_built
from tests.support.waiting import wait_until

PREFIX = "/usr/local/lib/proxies-test"
HARDENING_HEADERS = {
    "Content-Security-Policy": "default-src 'self'; img-src 'self' data:; upgrade-insecure-requests",
    "Cross-Origin-Embedder-Policy": "require-corp",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Permissions-Policy": "camera=(), geolocation=(), microphone=()",
    "Referrer-Policy": "no-referrer",
    "Strict-Transport-Security": "max-age=63072000; includeSubDomains",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "SAMEORIGIN",
}


def find_program(name):
    path = shutil.which(name, path=os.pathsep.join([f"{PREFIX}/usr/sbin", f"{PREFIX}/usr/bin", *os.get_exec_path()]))
    return path or pytest.skip(f"{name} is missing. On Debian, run .ci/install-proxies.")


def read_documented_config(language, guide="administer/reverse-proxy.md"):
    text = (ROOT / "docs" / guide).read_text()
    return re.search(rf"```{language}\n(.*?)```", text, re.DOTALL)[1]


def configure_nginx(directory, port, upstream, *, omit="", site=""):
    """Write the configuration and return the command.

    `omit` removes the directive that sets this request header. `site` replaces the reverse proxy guide's configuration.
    """
    headers = "".join(f'add_header {name} "{value}" always;' for name, value in HARDENING_HEADERS.items())
    site = (site or read_documented_config("nginx")).replace("127.0.0.1:8000", upstream)
    site = re.sub(r"server \{\s+listen 80;[^}]*\}|listen \[::\].*", "", site)
    site = site.replace("listen 443", f"listen 127.0.0.1:{port}").replace("/etc/ssl/portal.example.com", str(directory))
    assert re.findall(r"listen (\S+)", site) == [f"127.0.0.1:{port}"]
    if omit:
        site = re.sub(rf"proxy_set_header {omit} .*", "", site)
    temp_paths = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (directory / "nginx.conf").write_text(
        f"user {getpass.getuser()}; daemon off; pid nginx.pid; error_log stderr; events {{}} "
        f"http {{ access_log off; gzip on; gzip_types *; {temp_paths} {headers} {site} }}"
    )
    return [find_program("nginx"), "-e", "stderr", "-p", str(directory), "-c", "nginx.conf"]


def configure_caddy(directory, port, upstream, *, site=""):
    """Write the configuration and return the command. `site` replaces the reverse proxy guide's configuration."""
    directives = [
        f"https://localhost:{port} {{",
        "bind 127.0.0.1",
        f"tls {directory}/fullchain.pem {directory}/privkey.pem",
        "encode zstd gzip",
        # `defer` replaces the portal's own headers, whereas nginx adds to them.
        *("header {", "defer", *(f'{name} "{value}"' for name, value in HARDENING_HEADERS.items()), "}"),
    ]
    site = (site or read_documented_config("caddyfile", "administer/install.md")).replace("127.0.0.1:8000", upstream)
    assert "portal.example.com {" in site
    site = site.replace("portal.example.com {", "\n".join(directives))
    options = "{\nadmin off\nauto_https off\ngrace_period 1ms\nservers {\nprotocols h1 h2\n}\n}\n"
    (directory / "Caddyfile").write_text(options + site)
    variables = [f"XDG_DATA_HOME={directory}", f"XDG_CONFIG_HOME={directory}"]
    return ["env", *variables, find_program("caddy"), "run", "--config", str(directory / "Caddyfile")]


@contextmanager
def run_listener(command, port, log_path):
    with run_daemon(command, log_path) as process:

        def is_listening():
            assert process.poll() is None, read_tail(log_path)
            with socket.socket() as client:
                return client.connect_ex(("127.0.0.1", port)) == 0

        wait_until(is_listening, description=f"port {port} to open")
        yield


@contextmanager
def open_proxied_page(settings, directory, configure_proxy, **options):
    """Serve the portal over HTTPS with the settings of such an installation, and yield a browser page."""
    port = find_free_port()
    settings.BASE_URL = f"https://localhost:{port}"
    settings.CSRF_TRUSTED_ORIGINS, settings.ALLOWED_HOSTS = [settings.BASE_URL], ["localhost"]
    settings.SECURE_SSL_REDIRECT = settings.SESSION_COOKIE_SECURE = settings.CSRF_COOKIE_SECURE = True
    settings.SESSION_COOKIE_NAME, settings.CSRF_COOKIE_NAME = "__Host-session", "__Host-csrf"
    settings.SECURE_PROXY_SSL_HEADER, settings.ALLAUTH_TRUSTED_PROXY_COUNT = ("HTTP_X_FORWARDED_PROTO", "https"), 1
    create_certificate = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost "
        "-addext subjectAltName=DNS:localhost -keyout privkey.pem -out fullchain.pem"
    )
    subprocess.run(create_certificate.split(), cwd=directory, check=True, capture_output=True)
    with run_server() as upstream_port:
        command = configure_proxy(directory, port, f"127.0.0.1:{upstream_port}", **options)
        with run_listener(command, port, directory / "proxy.log"), shared_browser() as browser:
            yield browser.new_page(base_url=settings.BASE_URL, ignore_https_errors=True)


@contextmanager
def run_openid_provider(directory, redirect_uri):
    """Start npm's oidc-provider and yield its issuer. Browsers treat it as a different site from `localhost`."""
    source = Path(__file__).parent / "openid_provider"
    project = ensure_project_built("openid-provider", source, ["node", "--check", "server.js"])
    port = find_free_port()
    command = build_node_command("node", str(project / "server.js"), str(port), redirect_uri)
    with run_listener(command, port, directory / "provider.log"):
        yield f"http://127.0.0.1:{port}"
