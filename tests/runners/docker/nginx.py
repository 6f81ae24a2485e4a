"""An image with this machine's nginx, which passes requests to `web`."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.compose.shell import run
from tests.hosting.servers import find_program

MAIN = "user root; pid /pid; error_log stderr; events {} http { access_log off; include conf.d/*.conf; }"
STATIC_SITE = "server { listen 80; location / { proxy_pass http://web:8000; proxy_connect_timeout 1s; } }"
DYNAMIC_SITE = STATIC_SITE.replace(
    "proxy_pass http://web:8000", "resolver 127.0.0.11 valid=1s ipv6=off; set $web web; proxy_pass http://$web:8000"
)
ENTRYPOINT = ["/nginx", "-e", "stderr", "-g", "daemon off;"]
ROLES = 'services = ["web"]\n'
SITE_MOUNT = "./site.conf:/etc/nginx/conf.d/site.conf:ro"


@pytest.fixture(autouse=True)
def nginx_image(project):
    program = find_program("nginx")
    libraries = re.findall(r"(/\S+) \(", run(["ldd", program]))
    files = {path[1:]: Path(path).read_bytes() for path in libraries} | {
        "nginx": Path(program).read_bytes(),
        "etc/passwd": b"root:x:0:0::/:/\n",
        "etc/group": b"root:x:0:\n",
        "var/lib/nginx/.keep": b"",
        "etc/nginx/nginx.conf": MAIN.encode(),
        "etc/nginx/conf.d/site.conf": STATIC_SITE.encode(),
    }
    project.import_image("edge:1", "edge", port=80, files=files)
