"""An image with this machine's nginx, and the sites that it serves."""

from __future__ import annotations

import re
from pathlib import Path

from tests.compose.shell import run
from tests.runners.docker.generated.images import Image

NGINX_IMAGE = "nginx:1"
SITE_PATH = "/etc/nginx/conf.d/default.conf"
STATIC_PATH, MEDIA_PATH = "/srv/static", "/srv/media"
MAIN_CONFIGURATION = f"""user root; pid /run/nginx.pid; error_log stderr; events {{}}
http {{ access_log off; include {SITE_PATH}; }}
"""
# Like the official image, it can fill in its site from variables.
START = f"""[ -z "$SITE" ] || echo "$SITE" | sed "s/UPSTREAM_PORT/$UPSTREAM_PORT/; s/UPSTREAM/$UPSTREAM/" > {SITE_PATH}
exec nginx -e stderr -g 'daemon off;'
"""
# `nginx -s reload` returns while the old worker still accepts requests.
RELOAD = """set -e
until [ -s /run/nginx.pid ] && worker=$(pidof nginx | xargs -n 1 | grep -vx 1); do sleep 0.05; done
nginx -e stderr -s reload
while kill -0 $worker 2>/dev/null; do sleep 0.05; done
"""


def build_nginx_image(program: str) -> Image:
    """Return an image with the program and its libraries. Its command `reload` rereads the site."""
    libraries = re.findall(r"(/\S+) \(", run(["ldd", program]))
    files = {
        "etc/passwd": "root:x:0:0::/:/\n",
        "etc/group": "root:x:0:\n",
        "etc/nginx/nginx.conf": MAIN_CONFIGURATION,
        **dict.fromkeys((SITE_PATH[1:], "run/.keep", "var/lib/nginx/.keep"), ""),
    }
    binaries = {"bin/nginx": Path(program), **{library[1:]: Path(library) for library in libraries}}
    return Image(NGINX_IMAGE, {"start": START, "reload": RELOAD}, files, ("EXPOSE 80",), binaries)


def build_site(upstream: str, *, resolves_once: bool, serves_static_files: bool, has_draft: bool = False) -> str:
    """Return a `server` block. `upstream` is a host and a port."""
    # With a variable in `proxy_pass`, nginx asks Docker's name server again.
    dynamic_pass = f"resolver 127.0.0.11 valid=1s ipv6=off; set $upstream {upstream}; proxy_pass http://$upstream;"
    directives = [
        "listen 80;",
        "proxy_connect_timeout 1s;",
        "proxy_next_upstream off;",  # which would hide a replica that is unreachable
        f"location / {{ {f'proxy_pass http://{upstream};' if resolves_once else dynamic_pass} }}",
        f"location /media/ {{ alias {MEDIA_PATH}/; }}",
    ]
    if serves_static_files:
        directives.append(f"location /static/ {{ alias {STATIC_PATH}/; }}")
    if has_draft:
        directives.append("location /draft { return 200 draft; }")
    return "server {\n" + "".join(f"    {directive}\n" for directive in directives) + "}\n"
