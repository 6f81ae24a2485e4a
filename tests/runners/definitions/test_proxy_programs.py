"""Which host names a proxy's configuration resolves only once."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from rollback_portal.runner.compose.container_files import ContainerFile
from rollback_portal.runner.compose.proxies import LoadedProxy
from rollback_portal.runner.compose.proxy_programs import ProxyConfig, identify_program


@dataclass
class Files:
    """Texts by path. A text that starts with "->" is a symbolic link."""

    texts: dict[str, str]

    def walk(self, root):
        for path, text in self.texts.items():
            if f"{path}/".startswith(f"{root}/"):
                yield ContainerFile(path, 0, text.encode(), False, text[2:] if text.startswith("->") else "")


def read_hosts(command, texts):
    config = ProxyConfig(identify_program(command.split()), Files(texts), {"UPSTREAM": "web"})
    config.read(command.split())
    return config.hosts


@pytest.mark.parametrize(
    ("text", "hosts"),
    [
        ("location / { proxy_pass http://web:8000/; }", {"web"}),
        ('location / {\r\n\tproxy_pass\r\n"https://Web.";\r\n}', {"web"}),
        ("fastcgi_pass php:9000; uwsgi_pass api:3031;grpc_pass grpc://rpc:1;", {"php", "api", "rpc"}),
        ("upstream app { server web:8000 fail_timeout=0; } proxy_pass http://app;", {"web"}),
        ("upstream web { server web:8000; } proxy_pass http://web$request_uri;", {"web"}),
        ("upstream web { zone web 64k; server web:8000 resolve; } proxy_pass http://web;", set()),
        ("set $target web; proxy_pass http://$target:8000;", set()),
        ("proxy_pass http://web:8000${request_uri};", set()),
        ("server { server_name web; # proxy_pass http://web;\n root /web; }", set()),
        ("return 302 /#top; proxy_pass http://web;", {"web"}),
    ],
)
def test_nginx(text, hosts):
    assert read_hosts("nginx: master process nginx -c /site.conf", {"/site.conf": text}) == hosts


@pytest.mark.parametrize(
    ("option", "hosts"),
    [
        *((option, {"web"}) for option in ("", "ipv6=off", "valid=0", "valid=30s", "valid=5m", "valid=1h")),
        *((option, set()) for option in ("valid=1s", "valid=5", "ipv6=off valid=10s")),
    ],
)
@pytest.mark.parametrize(
    "site",
    [
        "server { location / { set $app web; proxy_pass http://$app:8000; } }",
        "server { set $App http://web:8000; location / { proxy_pass $app$request_uri; } }",
        "server { set $a we; set $b ${a}b; set $port 1; location / { grpc_pass $scheme://${b}:$port; } }",
        "server { location / { proxy_pass http://web$request_uri; } }",
        "map $host $app { hostnames; default web:8000; } server { location / { proxy_pass http://$app; } }",
        "upstream app { server web:8000 resolve; } server { set $a app; location / { proxy_pass http://$a; } }",
    ],
)
def test_nginx_keeps_what_its_resolver_caches_for_long(site, option, hosts):
    assert (
        read_hosts("nginx -c /site.conf", {"/site.conf": f"http {{ {site} resolver 127.0.0.11 {option}; }}"}) == hosts
    )


def test_nginx_uses_the_resolver_of_the_nearest_block():
    texts = {
        "/etc/nginx/nginx.conf": """http {
            resolver 127.0.0.11 valid=300s;
            server { include fast.conf; location / { proxy_pass http://web$uri; } }
            server { location / { proxy_pass http://api$uri; include fast.conf; } location /a { include wiki.conf; } }
        }""",
        "/etc/nginx/fast.conf": "resolver 127.0.0.11 valid=2s;",
        "/etc/nginx/wiki.conf": "proxy_pass http://wiki$uri;",
    }

    assert read_hosts("nginx", texts) == {"wiki"}


@pytest.mark.parametrize(
    ("address", "is_kept"), [("$host", True), ("${name}b:8000", True), ("$bucket.example.com", False)]
)
def test_nginx_name_from_the_request_matches_any_service_but_is_not_needed_to_start(address, is_kept):
    text = f"resolver 127.0.0.11; proxy_pass http://{address};"
    config = ProxyConfig(identify_program(["nginx"]), Files({"/etc/nginx/nginx.conf": text}), {})
    config.read(["nginx"])

    assert LoadedProxy(config.program, config.hosts, config.startup_hosts, "").keeps_any({"web"}) is is_kept
    assert config.startup_hosts == set()


@pytest.mark.parametrize(
    ("text", "endpoints"),
    [
        ("listen 80; proxy_pass http://Web:8000/a:1;", {("web", 8000)}),
        ("set $upstream web:9000; proxy_pass http://$upstream;", {("web", 9000)}),
        ("upstream app { server web:8000; server api:3000 backup; }", {("web", 8000), ("api", 3000)}),
        ("proxy_pass http://web; # proxy_pass http://web:9000;", set()),
    ],
)
def test_endpoints_include_addresses_that_are_resolved_again(text, endpoints):
    config = ProxyConfig(identify_program(["nginx"]), Files({"/etc/nginx/nginx.conf": text}), {})
    config.read(["nginx"])
    assert config.endpoints == endpoints


def test_block_that_includes_its_own_file_is_read_to_an_end():
    assert read_hosts("nginx -c /a.conf", {"/a.conf": "server { include a.conf; proxy_pass http://web; }"}) == {"web"}


def test_only_included_files_count():
    texts = {
        "/etc/nginx/nginx.conf": "include conf.d/*.conf; include enabled/*; include more/*; include nginx.conf;",
        "/etc/nginx/conf.d/shop.conf": "proxy_pass http://web;",
        "/etc/nginx/conf.d/shop.conf.old": "proxy_pass http://old;",
        "/etc/nginx/enabled/api": "->../available/api",
        "/etc/nginx/available/api": "proxy_pass http://api;",
        "/etc/nginx/available/disabled": "proxy_pass http://disabled;",
        "/etc/nginx/more": "->/srv/sites",
        "/srv/sites/wiki": "proxy_pass http://wiki;",
    }

    assert read_hosts("/usr/sbin/nginx", texts) == {"web", "api", "wiki"}


@pytest.mark.parametrize(
    ("text", "hosts"),
    [
        ("backend shop\n  server one web:8000 check", {"web"}),
        ('backend shop\n  server one "${UPSTREAM}:8000"', {"web"}),
        ("backend shop\n  server one web:8000 resolvers docker", set()),
        ("backend shop\n  server-template app 1-3 web:8000 check", {"web"}),
        ("backend shop\n  server-template app 3 web:8000 resolvers docker", set()),
        ("defaults\n  default-server resolvers docker\nbackend shop\n  server one web:8000", set()),
        ("backend a\n  default-server resolvers docker\n  server a api\nbackend b\n  server b web", {"web"}),
    ],
)
def test_haproxy(text, hosts):
    assert read_hosts("haproxy -W -f /haproxy.cfg", {"/haproxy.cfg": text}) == hosts


@pytest.mark.parametrize(
    ("text", "hosts"),
    [
        ('ProxyPass "/" "http://web:8000/"', {"web"}),
        ("ProxyPass / balancer://shop/\nBalancerMember http://web:8000", {"web"}),
        ("ProxyPass / http://web:8000/ disablereuse=On", set()),
        ("ProxyPass / http://web:8000/ addressttl=5", set()),
        ("ProxyPass / http://web:8000/ addressttl=600", {"web"}),
        ("ProxyPassReverse / http://web:8000/", set()),
    ],
)
def test_apache(text, hosts):
    texts = {"/usr/local/apache2/conf/httpd.conf": "Include conf/site.conf", "/usr/local/apache2/conf/site.conf": text}

    assert read_hosts("httpd -DFOREGROUND", texts) == hosts


@pytest.mark.parametrize("command", ["traefik", "caddy run", "busybox httpd", "tail -f /var/log/nginx", ""])
def test_other_programs_are_not_taken_for_such_a_proxy(command):
    assert identify_program(command.split()) is None
