"""A single-page application on loopback, whose assets can break."""

import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler

from apps.deployments.services import NO_HEADERS
from apps.health.assets import record_check
from apps.health.probes import check_assets, probe_paths, read_pages
from tests.support.servers import LocalThreadingHTTPServer

MISSING = (404, "text/plain", "Not found")
FALLBACK = (200, "text/html", "<!doctype html><title>Shop</title>")
RATE_LIMITED = (429, "text/plain", "Slow down")
SCRIPT = (200, "text/javascript", "render()")
STYLESHEET = (200, "text/css", "body {}")


class Application(LocalThreadingHTTPServer):
    """`responses` has a status, content type and body by path. Any other path returns the shell."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests = []
        self.head_status = None
        self.location = ""
        self.build("v1")

    def build(self, name, script=SCRIPT, stylesheet=STYLESHEET):
        self.responses = {f"/{name}.js": script, "/site.css": stylesheet}
        self.shell = (
            f'<!doctype html><title>Shop</title><script type="module" src="/{name}.js"></script>'
            f'<link rel="stylesheet" href="/site.css?{name}"><div id="app"><p>Loading</p></div>'
        )

    @property
    def asset_requests(self):
        return sorted(request for request in self.requests if request.endswith((".js", ".css")))


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        path = self.path.partition("?")[0]
        self.server.requests.append(f"{self.command} {path}")
        status, content_type, body = self.server.responses.get(path, (200, "text/html", self.server.shell))
        self.send_response(status if self.command == "GET" else self.server.head_status or status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Location", self.server.location)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body.encode())

    def do_HEAD(self):
        self.do_GET()

    def log_message(self, *args):
        """Keep the test output quiet."""


@contextmanager
def serve_application():
    with Application() as application:
        threading.Thread(target=application.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield application
        finally:
            application.shutdown()


def run_asset_check(environment, route=None):
    return check_assets(read_pages(probe_paths(environment, route, keep_bodies=True)), route, NO_HEADERS)


def record_live_assets(environment):
    return record_check(environment.live_periods.get(ended_at=None), run_asset_check(environment))
