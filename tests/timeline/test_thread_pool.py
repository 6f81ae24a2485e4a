"""Requests share a small thread pool; open streams and the liveness check use none of its threads."""

from __future__ import annotations

import threading
from http.client import HTTPConnection

from django.db import connection, transaction

from apps.accounts.models import Organisation, Token
from apps.portal.http.request_handling import MAX_CONCURRENT_REQUESTS
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.accounts.live_server import run_server
from tests.support.clients import sign_in
from tests.support.waiting import wait_until

HUB_THREADS = 3  # shared by all streams
STREAM_COUNT = 3 * MAX_CONCURRENT_REQUESTS


def test_open_streams_do_not_hold_threads(team: Organisation) -> None:
    browser = sign_in(PersonFactory(organisation=team, roles=["admin"]))
    cookies = "; ".join(f"{name}={cookie.value}" for name, cookie in browser.cookies.items())
    with run_server() as port:
        initial_threads = threading.active_count()
        http_connections = [HTTPConnection("127.0.0.1", port, timeout=10) for _ in range(STREAM_COUNT)]
        for http_connection in http_connections:
            http_connection.request("GET", "/now/stream/", headers={"Host": "testserver", "Cookie": cookies})
        responses = [http_connection.getresponse() for http_connection in http_connections]
        assert {response.status for response in responses} == {200}
        for response in responses:
            assert response.readline()
        assert threading.active_count() - initial_threads <= MAX_CONCURRENT_REQUESTS + HUB_THREADS + 1
        for http_connection in http_connections:
            http_connection.close()


def test_healthz_responds_while_all_threads_wait_for_database(team: Organisation) -> None:
    token_table, header = Token._meta.db_table, TokenFactory(person=PersonFactory(organisation=team)).header

    def every_thread_waits() -> bool:
        cursor.execute("SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = %s::regclass", [token_table])
        return bool(cursor.fetchone() == (MAX_CONCURRENT_REQUESTS,))

    with run_server() as port, transaction.atomic(), connection.cursor() as cursor:
        # Token authentication now blocks, so each API request occupies a pool thread.
        cursor.execute(f"LOCK TABLE {token_table}")
        http_connections = [HTTPConnection("127.0.0.1", port, timeout=10) for _ in range(MAX_CONCURRENT_REQUESTS + 1)]
        for http_connection in http_connections:
            http_connection.request("GET", "/api/v1/incidents", headers={"Host": "testserver", **header})
        wait_until(every_thread_waits)
        supervisor = HTTPConnection("127.0.0.1", port, timeout=10)
        supervisor.request("GET", "/healthz")
        assert supervisor.getresponse().status == 200
        for http_connection in (*http_connections, supervisor):
            http_connection.close()
