"""nginx with nchan as the fan-out baseline, installed from Debian packages."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path

from tests.support.waiting import wait_until

MODULE = Path("/usr/lib/nginx/modules/ngx_nchan_module.so")
PACKAGES = ("nginx-light", "libnginx-mod-nchan")
NGINX_CONFIG = """
load_module {module};
worker_processes 1;
daemon off;
pid {folder}/nginx.pid;
error_log {folder}/error.log;
events {{ worker_connections 4096; }}
http {{
  access_log off;
  client_body_temp_path {folder}; proxy_temp_path {folder}; fastcgi_temp_path {folder};
  uwsgi_temp_path {folder}; scgi_temp_path {folder};
  server {{
    listen 127.0.0.1:{port};
    location /pub {{ nchan_publisher; nchan_channel_id crowd; client_max_body_size 1m; client_body_buffer_size 1m; }}
    location /sub {{ nchan_subscriber eventsource; nchan_channel_id crowd; nchan_subscriber_first_message newest; }}
  }}
}}
"""


def ensure_installed() -> bool:
    """Install nchan if it is missing and we are root. Return whether it is available."""
    if not MODULE.exists() and os.geteuid() == 0 and shutil.which("apt-get"):
        apt_env = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
        command = ["apt-get", "install", "-y", "--no-install-recommends", *PACKAGES]
        subprocess.run(command, env=apt_env, stdin=subprocess.DEVNULL, capture_output=True)
    return MODULE.exists()


@contextmanager
def nchan(folder: Path, port: int) -> Iterator[None]:
    """Run nginx for the duration of the block."""
    config_path = folder / "nginx.conf"
    config_path.write_text(NGINX_CONFIG.format(module=MODULE, folder=folder, port=port))
    server = subprocess.Popen(["nginx", "-p", str(folder), "-c", str(config_path)])
    try:
        wait_until(lambda: _is_responding(port), 10)
        yield
    finally:
        server.terminate()
        server.wait(10)


def publish(port: int, body: bytes) -> None:
    """Publish one message."""
    http_connection = HTTPConnection("127.0.0.1", port, timeout=10)
    http_connection.request("POST", "/pub", body)
    assert http_connection.getresponse().status < 300
    http_connection.close()


def _is_responding(port: int) -> bool:
    http_connection = HTTPConnection("127.0.0.1", port, timeout=1)
    try:
        http_connection.request("GET", "/")
        return bool(http_connection.getresponse().status)
    except OSError:
        return False
    finally:
        http_connection.close()
