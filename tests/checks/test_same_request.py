"""A step's URL check passes on a page that monitoring passes."""

import gzip

import pytest

from apps.checks.url_checks import run_check
from tests.adapters.conftest import allow_loopback, serve
from tests.adapters.support.raw import respond_with, respond_with_bytes
from tests.checks.conftest import create_production_environment

__all__ = ["allow_loopback", "serve"]
pytestmark = pytest.mark.django_db
PAGE = b"<h1>Welcome</h1>"
send_page = respond_with(200, gzip.compress(PAGE), {"Content-Encoding": "gzip"})
break_off = respond_with_bytes(b"HTTP/1.1 200 OK\r\nContent-Length: 9000\r\n\r\n<h1>")


def serve_only_with(serve, header, value, otherwise):
    def respond(request, connection):
        (send_page if value in request.headers[header] else otherwise)(request, connection)

    server = serve(respond)
    return server, create_production_environment(public_url=server.url)


def test_text_check_accepts_gzip_and_any_content_type(serve):
    server, environment = serve_only_with(serve, "accept-encoding", "gzip", break_off)
    assert run_check(environment, {"path": "/about", "contains": "Welcome"}).passed
    assert [request.headers["accept"] for request in server.requests] == ["*/*"]
    assert run_check(environment, {"path": "/about", "contains": "Goodbye"}).passed is False


@pytest.mark.parametrize("failure", [break_off, respond_with(500)], ids=["incomplete", "error"])
def test_only_a_monitored_page_is_requested_as_a_browser_after_a_server_failure(serve, failure):
    _, environment = serve_only_with(serve, "accept", "text/html", failure)
    assert run_check(environment, {"path": "/", "contains": "Welcome"}).passed
    assert run_check(environment, {"path": "/api/orders", "contains": "Welcome"}).passed is False
