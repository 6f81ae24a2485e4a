"""`doctor --audit` reports known vulnerabilities and never treats a failed lookup as clean."""

from __future__ import annotations

import json
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from threading import Thread
from typing import Any

import pytest
from django.core.management import call_command

from apps.portal.monitoring import dependency_audit
from apps.portal.monitoring.dependency_audit import EXIT_CLEAN, EXIT_INCOMPLETE, EXIT_VULNERABLE, NOT_AUDITED, Package
from apps.portal.monitoring.doctor import ERROR, OK
from tests.support.servers import LocalThreadingHTTPServer, read_body

SAFE_PACKAGE, VULNERABLE_PACKAGE, LOCAL_PACKAGE = (
    Package("sound", "1.0"),
    Package("leaky", "2.0"),
    Package("ours", "0", "it is ours."),
)
ADVISORY = {
    "id": "PYSEC-2026-1",
    "summary": "It leaks",
    "affected": [{"package": {"name": "Leaky"}, "ranges": [{"events": [{"introduced": "0"}, {"fixed": "2.1"}]}]}],
}


class AdvisoryHandler(BaseHTTPRequestHandler):
    """A fake advisory API with one vulnerability; `response_override` replaces its query response."""

    response_override: tuple[int, Any] | None = None
    withdrawn = False

    def do_POST(self) -> None:
        """Respond to a batch query with the override, if set; otherwise only "leaky" has a vulnerability."""
        queries = json.loads(read_body(self))["queries"]
        vulnerabilities = {"leaky": {"vulns": [{"id": ADVISORY["id"]}]}}
        self._respond(
            *(
                self.response_override
                or (200, {"results": [vulnerabilities.get(query["package"]["name"], {}) for query in queries]})
            )
        )

    def do_GET(self) -> None:
        """Return the advisory's details, marked as withdrawn if the test asks for it."""
        self._respond(200, {**ADVISORY, **({"withdrawn": "2026-11-01T00:00:00Z"} if self.withdrawn else {})})

    def _respond(self, status: int, payload: Any) -> None:
        body = payload if isinstance(payload, bytes) else json.dumps(payload).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args: Any) -> None:
        """Suppress request logging."""


@pytest.fixture
def advisory_server(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[type[AdvisoryHandler]]:
    """Serve the fake advisory API at ADVISORIES_URL."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    handler_class = type("PerTestHandler", (AdvisoryHandler,), {})  # a subclass, so overrides do not leak
    with LocalThreadingHTTPServer(("127.0.0.1", 0), handler_class) as server:
        Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
        settings.ADVISORIES_URL = f"http://127.0.0.1:{server.server_port}"
        yield handler_class
        server.shutdown()


def test_vulnerability_is_reported_with_id_and_fixed_version(advisory_server: type[AdvisoryHandler]) -> None:
    report = dependency_audit.audit_packages([SAFE_PACKAGE, VULNERABLE_PACKAGE])
    assert [(finding.level, finding.text) for finding in report.findings] == [
        (ERROR, "leaky 2.0 has a known vulnerability (PYSEC-2026-1): It leaks. Fixed in 2.1.")
    ]
    assert report.exit_code == EXIT_VULNERABLE


def test_package_without_vulnerabilities_is_clean(advisory_server: type[AdvisoryHandler]) -> None:
    report = dependency_audit.audit_packages([SAFE_PACKAGE])
    assert [finding.level for finding in report.findings] == [OK]
    assert report.exit_code == EXIT_CLEAN


def test_withdrawn_advisory_is_ignored(advisory_server: type[AdvisoryHandler]) -> None:
    advisory_server.withdrawn = True
    assert dependency_audit.audit_packages([VULNERABLE_PACKAGE]).exit_code == EXIT_CLEAN


def test_unauditable_package_is_reported_and_audit_is_incomplete(advisory_server: type[AdvisoryHandler]) -> None:
    report = dependency_audit.audit_packages([SAFE_PACKAGE, LOCAL_PACKAGE])
    assert [(finding.level, finding.text) for finding in report.findings] == [
        (NOT_AUDITED, "ours 0 was not audited: it is ours.")
    ]
    assert report.exit_code == EXIT_INCOMPLETE


@pytest.mark.parametrize(
    "bad_response",
    # (status, body): error statuses, malformed bodies, a redirect, an advisory without an ID and a partial page.
    [
        (500, {}), (429, {}), (200, {}), (200, {"results": []}), (200, b"<html>"), (200, []), (302, {}),
        (200, {"results": [{"vulns": [{}]}]}), (200, {"results": [{"next_page_token": "more"}]}),
    ],
    ids=str,
)  # fmt: skip
def test_bad_advisory_response_is_never_treated_as_clean(
    advisory_server: type[AdvisoryHandler], bad_response: tuple[int, Any]
) -> None:
    advisory_server.response_override = bad_response
    report = dependency_audit.audit_packages([SAFE_PACKAGE])
    assert [finding.level for finding in report.findings] == [NOT_AUDITED]
    # "sound" is the name of SAFE_PACKAGE.
    assert "sound" in report.findings[0].text
    assert report.exit_code == EXIT_INCOMPLETE


def test_command_exits_incomplete_when_advisory_api_is_unreachable(
    settings: Any, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    settings.ADVISORIES_URL = "http://127.0.0.1:1"
    with pytest.raises(SystemExit) as exc_info:
        call_command("doctor", "--audit")
    assert exc_info.value.code == EXIT_INCOMPLETE
    output = capsys.readouterr().out
    assert "not audited" in output
    assert "no known vulnerabilities" not in output


def test_all_installed_packages_are_audited() -> None:
    names = {package.name.lower() for package in dependency_audit.list_installed_packages()}
    assert {"django", "psycopg", "celery", "pytest"} <= names
    assert len(names) > 50
