"""An admission webhook that sees who changes a Deployment's pod template, and can hold such a request in flight."""

from __future__ import annotations

import base64
import json
import queue
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from tests.adapters.node.node import Node, write_certificates
from tests.runners.docker.host import listen_in_namespace
from tests.support.servers import LocalThreadingHTTPServer, read_body

WEBHOOKS_PATH = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
POD_NAME_KEY = "authentication.kubernetes.io/pod-name"  # the pod to which the sender's token is bound
MAX_HOLD_SECONDS = 30  # the longest timeout that Kubernetes allows


@dataclass(frozen=True)
class TemplateChange:
    """A request that the API server stores once `admitted` is set."""

    sender_pod: str
    admitted: threading.Event = field(default_factory=threading.Event)


class WebhookHandler(BaseHTTPRequestHandler):
    """Allows every request. Those of a pod that change the template wait in the server's `changes` queue first."""

    def do_POST(self) -> None:
        review = json.loads(read_body(self))
        request = review.pop("request")
        sender_pods = request["userInfo"].get("extra", {}).get(POD_NAME_KEY)
        changes_template = request["object"]["spec"]["template"] != request["oldObject"]["spec"]["template"]
        if sender_pods and changes_template and not request["dryRun"]:
            change = TemplateChange(sender_pods[0])
            self.server.changes.put(change)
            change.admitted.wait(MAX_HOLD_SECONDS)
        body = json.dumps(review | {"response": {"uid": request["uid"], "allowed": True}}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextmanager
def hold_template_changes(node: Node, namespace: str, directory: Path) -> Iterator[queue.Queue[TemplateChange]]:
    """Yield the queue of the changes that pods request in a namespace. The caller must admit each one."""
    server_pem, authority_pem = write_certificates(directory, "127.0.0.1")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(server_pem)
    with LocalThreadingHTTPServer(("", 0), WebhookHandler, bind_and_activate=False) as server:
        server.socket.close()
        server.socket = tls.wrap_socket(listen_in_namespace(node.namespaces.pid, "127.0.0.1"), server_side=True)
        server.changes = queue.Queue()
        webhook = {
            "name": "hold.example.com",
            "clientConfig": {
                "url": f"https://127.0.0.1:{server.socket.getsockname()[1]}/",
                "caBundle": base64.b64encode(authority_pem.read_bytes()).decode(),
            },
            "rules": [
                {"apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"], "operations": ["UPDATE"]}
            ],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "admissionReviewVersions": ["v1"],
            "sideEffects": "NoneOnDryRun",
            "timeoutSeconds": MAX_HOLD_SECONDS,
        }
        node.request("POST", WEBHOOKS_PATH, {"metadata": {"name": namespace}, "webhooks": [webhook]})
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.changes
        finally:
            server.shutdown()
            node.request("DELETE", f"{WEBHOOKS_PATH}/{namespace}")
