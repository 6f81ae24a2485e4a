"""ASGI app that routes a request to its simulator, journals it, injects faults and sends the response."""

import asyncio
import json
import logging
import time
from collections import deque
from email.utils import formatdate
from typing import Any, NamedTuple
from urllib.parse import parse_qs

from . import wire
from .control import ControlApi
from .faults import AFTER_EFFECT_KINDS, CORRUPT_RESPONSE_KINDS, Fault, FaultInjector
from .messages import HttpError, MalformedRequestError, Request, Response
from .world import ErrorDetails, Simulator, World

SECRET_HEADERS = frozenset({"authorization", "cookie", "proxy-authorization"})
MAX_RECENT_REQUESTS = 2000
logger = logging.getLogger(__name__)


class Ending(NamedTuple):
    """How a request ended."""

    status: int | None  # None if the connection was dropped without a response
    outcome: str  # "answered", or the kind of injected fault


class SimulatorApp:
    """The ASGI app. `ports` maps a dedicated listening port to the provider served at its root."""

    def __init__(self, world: World, ports: dict[int, str]) -> None:
        self.world = world
        self.ports = ports
        self.faults = FaultInjector()
        self.recent_requests: deque[dict[str, Any]] = deque(maxlen=MAX_RECENT_REQUESTS)
        self.control = ControlApi(self)

    async def __call__(self, scope: dict[str, Any], receive: wire.Receive, send: wire.Send) -> None:
        """Handle one HTTP request."""
        if scope["type"] != "http":
            return
        body = await wire.read_body(receive)
        if body is None:  # the client disconnected, or the body is too large
            return
        request = _build_request(scope, body)
        _host, port = scope.get("server") or ("", 0)
        slug = self.ports.get(port, "")  # some simulators have a port of their own
        if not slug:  # on the shared port, the first path segment names the simulator
            prefix, _, remainder = request.path.lstrip("/").partition("/")
            request.path = f"/{remainder}"
            request.base_url += f"/{prefix}"
            slug = prefix.partition(".")[0]  # `/http.staging` is a second base URL for the simulator at `/http`
        is_head = request.method == "HEAD"
        if slug in self.world.simulators:
            await self._serve(self.world.simulators[slug], request, receive, send)
        else:  # any other path belongs to the control API
            await wire.send_response(send, self.control.handle(slug, request), headers_only=is_head)

    async def _serve(self, simulator: Simulator, request: Request, receive: wire.Receive, send: wire.Send) -> None:
        """Serve a provider request, applying any injected fault. Writes and their responses are also journalled."""
        request.original_path = request.path
        request.path = simulator.normalise_path(request.path)
        mutates = self._is_mutating(simulator, request)
        fault = self.faults.consume_fault(simulator.slug, request, mutates)
        journal_id = self._journal_request(simulator.slug, request, fault) if mutates else None
        status, outcome = await self._respond(simulator, request, journal_id, fault, receive, send)
        self._record_recent_request(simulator.slug, request, status, outcome, mutates)
        if journal_id is not None:
            self.world.storage.record_response(journal_id, status, outcome)

    async def _respond(
        self,
        simulator: Simulator,
        request: Request,
        journal_id: int | None,
        fault: Fault | None,
        receive: wire.Receive,
        send: wire.Send,
    ) -> Ending:
        """Run the request, send its response and return how it ended. A fault can strike at any of three stages."""
        kind = fault.kind if fault else ""

        # Faults before the handler runs.
        if fault and kind == "hang_before":
            await wire.hang(receive, fault.seconds)
        if fault and kind == "delay":
            await asyncio.sleep(fault.seconds)  # then proceed, even if the client has disconnected
        if kind in ("hang_before", "reset_before"):
            wire.reset_connection(send)
            return Ending(None, kind)

        # Faults that replace the handler, so the request has no effect.
        if fault and kind in ("status", "redirect"):
            response = self._build_fault_response(simulator, request, fault)
        else:
            response = self._execute_and_commit(simulator, request, journal_id)
            response.headers["date"] = formatdate(self.world.now(), usegmt=True)
            latency_ms = self.world.settings(simulator.slug)["latency_ms"] + response.delay_ms
            await asyncio.sleep(latency_ms / 1000)

        # Faults after the request has taken effect.
        if fault and kind in AFTER_EFFECT_KINDS:
            return await self._fail_after_effect(simulator, request, fault, receive, send)
        if fault and kind in CORRUPT_RESPONSE_KINDS:
            await wire.send_corrupted(send, response, fault)
            return Ending(response.status, kind)
        await wire.send_response(send, response, headers_only=request.method == "HEAD")
        return Ending(response.status, kind or "answered")

    async def _fail_after_effect(
        self, simulator: Simulator, request: Request, fault: Fault, receive: wire.Receive, send: wire.Send
    ) -> Ending:
        """Fail a request that has already taken effect, with an error status or by dropping the connection."""
        if fault.kind == "status_after":
            await wire.send_response(send, self._build_fault_response(simulator, request, fault))
            return Ending(fault.status, fault.kind)
        if fault.kind == "hang_after":
            await wire.hang(receive, fault.seconds)
        wire.reset_connection(send)
        return Ending(None, fault.kind)

    def _build_fault_response(self, simulator: Simulator, request: Request, fault: Fault) -> Response:
        """Build the response that a fault rule substitutes, by default in the provider's error format."""
        if fault.kind == "redirect":
            return Response(307, b"", {"location": fault.location})
        if fault.body:
            return Response(fault.status, fault.body.encode(), {"content-type": "application/json"})
        error = ErrorDetails(fault.status, "Fault injected through the control API.", fault.retry_after)
        return simulator.finalize_response(self.world, request, simulator.error_response(error))

    def _execute_and_commit(self, simulator: Simulator, request: Request, journal_id: int | None) -> Response:
        """Run the handler, and save its changes before returning the response."""
        slug = simulator.slug
        is_write = journal_id is not None  # only writes are journalled
        requires_attempt_id = is_write and self.world.settings(slug)["require_attempt_id"]
        if requires_attempt_id and not request.headers.get("x-attempt-id"):
            return simulator.error_response(
                ErrorDetails(428, "This simulator requires the X-Attempt-Id header on write requests.")
            )

        # To simulate replication lag, a "stale" fault saves the state before a write and serves later reads from it.
        stale_state = None if is_write else self.faults.get_stale_state(slug, request)
        if stale_state is not None:
            with self.world.use_stale_state(slug, stale_state):
                return self._call_handler(simulator, request)

        state_before_write = None
        if is_write and self.faults.needs_stale_state(slug):
            state_before_write = self.world.copy_state(slug)
        response = self._call_handler(simulator, request)
        if request.effects:  # the changes that the handler recorded
            self.world.save(slug, journal_id=journal_id, effects=request.effects)
            if state_before_write is not None:  # save it for the reads that follow
                self.faults.capture_stale_state(slug, state_before_write, request)
        return response

    def _call_handler(self, simulator: Simulator, request: Request) -> Response:
        """Authorise and route the request, converting exceptions to errors in the provider's format.

        An unexpected exception is logged, and the state is reloaded to discard its partial changes.
        """
        try:
            denial = simulator.authorize(self.world, request)
            response = denial or self._dispatch(simulator, request)
        except HttpError as rejection:
            response = rejection.response
        except MalformedRequestError as error:
            response = simulator.error_response(ErrorDetails(400, f"Invalid JSON: {error}"))
        except Exception:
            logger.exception(
                "Unhandled exception in the %s simulator for %s %s.", simulator.slug, request.method, request.path
            )
            self.world.reload()
            request.effects.clear()
            response = simulator.error_response(
                ErrorDetails(500, "Internal simulator error. See the simulator log for details.")
            )
        return simulator.finalize_response(self.world, request, response)

    def _dispatch(self, simulator: Simulator, request: Request) -> Response:
        route_match = simulator.routes.find(request.method, request.path)
        if route_match:
            route, path_params = route_match
            return route.handler(self.world, request, **path_params)
        if simulator.routes.has_path(request.path):
            return simulator.error_response(ErrorDetails(405, "Method not allowed"))
        return simulator.error_response(ErrorDetails(404, "Not Found"))

    def _is_mutating(self, simulator: Simulator, request: Request) -> bool:
        """Return whether the request is a write: by the simulator's own rule, else its route, else its HTTP method."""
        if simulator.mutates is not None:
            return simulator.mutates(request)
        route_match = simulator.routes.find(request.method, request.path)
        return route_match.route.mutates if route_match else request.method not in ("GET", "HEAD", "OPTIONS")

    def _journal_request(self, slug: str, request: Request, fault: Fault | None) -> int:
        return self.world.storage.record_request(
            slug=slug,
            method=request.method,
            path=request.original_path,
            query=json.dumps(request.query),
            headers=json.dumps(_redact_headers(request)),
            digest=request.digest,
            body=request.body.decode("utf-8", "replace"),
            attempt_id=request.headers.get("x-attempt-id", ""),
            fault=fault.kind if fault else "",
            received_at=time.time(),
        )

    def _record_recent_request(
        self, slug: str, request: Request, status: int | None, outcome: str, mutates: bool
    ) -> None:
        self.recent_requests.append(
            {
                "at": time.time(),
                "slug": slug,
                "method": request.method,
                "path": request.original_path,
                "query": request.query,
                "mutates": mutates,
                "status": status,
                "ending": outcome,
            }
        )


def _build_request(scope: dict[str, Any], body: bytes) -> Request:
    headers = {name.decode("latin-1").lower(): value.decode("latin-1") for name, value in scope["headers"]}
    server_host, server_port = scope.get("server") or ("127.0.0.1", 0)
    host = headers.get("host") or f"{server_host}:{server_port}"
    query = parse_qs(scope["query_string"].decode("latin-1"), keep_blank_values=True)
    raw_path = scope.get("raw_path") or scope["path"].encode()
    path, _, _ = raw_path.decode("latin-1").partition("?")
    return Request(scope["method"], path, query, headers, body, f"http://{host}")


def _redact_headers(request: Request) -> dict[str, str]:
    return {name: "•••" if name in SECRET_HEADERS else value for name, value in request.headers.items()}
