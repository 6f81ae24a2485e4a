"""The application's URL, from Traefik's labels."""

from pathlib import Path

import pytest

from rollback_portal.runner.installer.discovery import DiscoveredProject, choose_url
from rollback_portal.runner.installer.traefik import list_routes

HOST = "Host(`shop.test`)"


def choose(**labels_by_service):
    routes = []
    for service, labels in labels_by_service.items():
        labels = {key if key.startswith("traefik") else f"traefik.http.routers.{key}": labels[key] for key in labels}
        routes += list_routes({**labels, "com.docker.compose.service": service})
    return choose_url(DiscoveredProject(Path(), routes=sorted(routes))).url


@pytest.mark.parametrize(
    ("rule", "url"),
    [
        (HOST, "http://shop.test"),
        ('Host("shop.test", "a.test")', "http://shop.test"),
        (f"{HOST} || Host(`a.test`)", "http://shop.test"),
        (f"{HOST} || (Host(`a.test`) && PathPrefix(`/a`))", "http://shop.test"),
        (f"({HOST} || Host(`a.test`)) && PathPrefix(`/app`)", "http://shop.test/app"),
        (f"PathPrefix(`/app`) && {HOST}", "http://shop.test/app"),
        (f"{HOST} && PathPrefix(`/`)", "http://shop.test"),
        (f"{HOST} && !PathPrefix(`/api`) && !(Path(`/a`) || Path(`/b`))", "http://shop.test"),
        ("HostRegexp(`.+`)", ""),
        ("Host(``)", ""),
    ],
)
def test_rule_gives_its_first_host_and_its_path(rule, url):
    assert choose(web={"web.rule": rule}) == url


@pytest.mark.parametrize(
    ("labels", "url"),
    [
        ({"web.tls": "true"}, "https://shop.test"),
        ({"web.tls": "false", "other.tls": "true"}, "http://shop.test"),
        ({"web.tls.certresolver": "acme"}, "https://shop.test"),
        ({"web.entryPoints": "web, websecure"}, "https://shop.test"),
        ({"secure.rule": HOST, "secure.tls": "true"}, "https://shop.test"),
        ({"traefik.enable": "false"}, ""),
        ({"web.service": "api@internal"}, ""),
    ],
)
def test_other_labels_select_https_or_rule_the_route_out(labels, url):
    assert choose(web={"web.rule": HOST, **labels}) == url


def test_services_must_agree_on_the_host():
    assert choose(api={"api.rule": f"{HOST} && PathPrefix(`/api`)"}, web={"web.rule": HOST}) == "http://shop.test"
    assert choose(admin={"admin.rule": "Host(`admin.test`)"}, web={"web.rule": HOST}) == ""
