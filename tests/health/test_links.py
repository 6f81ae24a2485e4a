"""Which links are safe to request, and which endpoint a health check command names."""

import random
from urllib.parse import urlsplit

import pytest

from apps.health.links import get_safe_path, parse_links, sort_by_variety
from rollback_portal.runner.health_commands import find_health_path
from rollback_portal.sdk.http_client import Response

SITE = "https://shop.example"


def list_safe_paths(markup, public_url=SITE, **headers):
    response = Response(
        "site", status=200, headers={"content-type": "text/html", **headers}, body=markup.encode(), seconds=0
    )
    links = parse_links(response, f"{public_url}/")
    return [path for link in links if not link.is_excluded and (path := get_safe_path(link.url, public_url))]


@pytest.mark.parametrize(
    ("markup", "path"),
    [
        ('<a href="pricing#plans">Check out our plans</a>', "/pricing"),
        (f'<A HREF="{SITE}:443/docs/">Docs</A>', "/docs/"),
        ('<a href="/users/sign_in?return_to=%2F&utm_source=nav">Log in</a>', "/users/sign_in"),
        ('<a href="/index.php?page=about">About</a>', "/index.php?page=about"),
        ('<base href="/en/"><a href="orders">Orders</a>', "/en/orders"),
        ('<a href="/über-uns">Über uns</a>', "/%C3%BCber-uns"),
    ],
)
def test_ordinary_link_is_kept(markup, path):
    assert list_safe_paths(markup) == [path]


@pytest.mark.parametrize(
    "href",
    [
        *("/logout", "/user/signOut", "/accounts/log-out/", "/%6Cogout", "/posts/1/delete", "/unsubscribe"),
        *("/cart/add/1", "/abmelden", "/d%C3%A9connexion", "/index.php?page=logout", "/?action=purge"),
        *("/demo", "/demo/", "/guest_login", "/free-trial", "/lang/de", "/locale/fr", "/i18n/setlang/", "/theme/dark"),
        *("/news?token=abc", "/?add-to-cart=7", "/s/9f8e7d6c5b4a39281706f5e4", "/a;jsessionid=1", "/report.pdf"),
        *("https://other.example/", "//other.example/a", "http://shop.example/a", "https://www.shop.example/a"),
        *("https://shop.example:8443/a", "https://me:pw@shop.example/a", "/a/%2e%2e/b", "/cdn-cgi/l/x", "/a%0Ab"),
        *("mailto:a@shop.example", "javascript:go()", "#top", "https://[/"),
    ],
)
def test_url_that_may_act_or_is_elsewhere_is_skipped(href):
    assert list_safe_paths(f'<a href="{href}">More</a>') == []


@pytest.mark.parametrize(
    "markup",
    [
        *(f'<a href="/a" {attribute}>More</a>' for attribute in ('rel="ugc NoFollow"', 'data-method="post"')),
        *(f'<a href="/a" {attribute}>More</a>' for attribute in ('data-turbo-method="put"', 'hx-post="/a"')),
        *(f'<a href="/a" {attribute}>More</a>' for attribute in ('onclick="go()"', 'data-confirm="Sure?"', "download")),
        '<a href="/a"><b>Sign</b> out</a>',
        '<a href="/a">Add to basket</a>',
        '<a href="/a">Try out the demo</a>',
        '<a href="/a"><img alt="Delete"></a>',
        '<a href="/a" aria-label="Log out"></a>',
        '<a href="/a">More</a><meta name="ROBOTS" content="noindex, nofollow">',
        '<meta name="robots" content="none"><a href="/a">More</a>',
        '<template><a href="/a">More</a></template><!-- <a href="/a"> --><script>"<a href=/a>"</script>',
    ],
)
def test_markup_can_exclude_a_link(markup):
    assert list_safe_paths(markup) == []


def test_header_can_exclude_every_link():
    assert list_safe_paths('<a href="/a">More</a>', **{"x-robots-tag": "noindex, nofollow"}) == []
    assert list_safe_paths('<a href="/a">More</a>', **{"x-robots-tag": "noindex"}) == ["/a"]


def test_paths_are_relative_to_a_public_url_with_a_path():
    markup = '<a href="a">A</a><a href="/shop/b">B</a><a href="/shopping">C</a><a href="../d">D</a>'
    assert list_safe_paths(markup, f"{SITE}/shop") == ["/a", "/b"]


def test_sections_take_turns():
    assert sort_by_variety(["/blog/1", "/blog/2", "/faq", "/team/"]) == ["/blog/1", "/faq", "/team/", "/blog/2"]


def test_any_markup_gives_only_paths_on_the_site():
    generator = random.Random(1)
    parts = ['<a href="', '<base href="', '">', "</a>", "<![", "<!--", "&#", "9" * 5000, "\x00", "é", "℀", "page", "p="]
    parts += [*"/\\.?#@:%[]; \n", "//", "..", "%2f", "https://", "shop.example", "other.example", '<a href="/']
    paths = [
        path for _ in range(2000) for path in list_safe_paths("".join(generator.choices(parts, k=12)) + '">More</a>')
    ]
    assert paths
    for path in paths:
        assert urlsplit(SITE + path).netloc == "shop.example"
        assert get_safe_path(SITE + path, SITE) == path


@pytest.mark.parametrize(
    ("command", "path"),
    [
        (["CMD", "curl", "-f", "http://localhost:8000/healthz"], "/healthz"),
        ("wget -qO- 127.0.0.1:${PORT:-80}/api/health || exit 1", "/api/health"),
        (["CMD", "node", "-e", "fetch('http://localhost/up')"], "/up"),
        ("curl http://localhost/health?token=secret", ""),
        ("curl http://localhost/health/$TOKEN", ""),
        ("curl https://other.example/health", ""),
        (["CMD", "pg_isready"], ""),
        (None, ""),
    ],
)
def test_health_command_names_a_local_path(command, path):
    assert find_health_path([command]) == path
