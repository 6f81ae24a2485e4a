"""A small server-rendered site on loopback, whose pages and links can change."""

import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler

from tests.support.servers import LocalThreadingHTTPServer

LINKS = '<a href="/pricing">Pricing</a> <a href="/login?next=/">Sign in</a> <a href="/logout">Leave</a>'


class Shop(LocalThreadingHTTPServer):
    """`pages` has the body of each path. `statuses` overrides a status, or with a list, the next few."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.pages = {"/pricing": "<h1>Pricing</h1>", "/login": '<form><input type="password"></form>'}
        self.statuses = {}
        self.headers_by_path = {}
        self.requests = []
        self.received_headers = {}
        self.canonical_host = ""  # every other host redirects to it
        self.set_links(LINKS)

    def set_links(self, links):
        self.pages["/"] = f"<title>Shop</title><h1>Welcome to the shop</h1><nav>{links}</nav>"

    def redirect(self, path, location):
        self.statuses[path], self.headers_by_path[path] = 302, {"Location": location}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        shop, path = self.server, self.path.partition("?")[0]
        if shop.canonical_host not in ("", self.headers["Host"]):
            self.send_response(301)
            self.send_header("Location", f"http://{shop.canonical_host}{self.path}")
            self.end_headers()
            return
        shop.requests.append(self.path)
        shop.received_headers[path] = dict(self.headers)
        status = shop.statuses.get(path)
        if isinstance(status, list):
            status = status.pop(0) if status else None
        body = shop.pages.get(path, "").encode()
        self.send_response(status or (200 if path in shop.pages else 404))
        headers = {"Content-Type": "text/html", "Content-Length": str(len(body)), **shop.headers_by_path.get(path, {})}
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        """Keep the test output quiet."""


@contextmanager
def serve_shop():
    with Shop() as shop:
        threading.Thread(target=shop.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield shop
        finally:
            shop.shutdown()
