"""Fake LaunchDarkly, following its OpenAPI document: flag reads and semantic patches, with strict headers."""

from __future__ import annotations

import re
import socket
from typing import Any

from tests.acceptance.foreign.server import FakeProvider, FakeResponse, JournalEntry

FLAG_PATH_RE = re.compile(r"^/api/v2/flags/([^/]+)/([^/]+)$")


class FakeLaunchDarkly(FakeProvider):
    """One project with one environment. `variant` is full, or minimal (single flags only, no list endpoints)."""

    def __init__(
        self,
        bound_socket: socket.socket,
        flags: dict[str, bool],
        *,
        token: str,
        project: str = "portal",
        environment: str = "production",
        prefix: str = "",
        variant: str = "full",
    ) -> None:
        self.flags, self.token = dict(flags), token
        self.project, self.environment, self.variant = project, environment, variant
        self.versions = dict.fromkeys(flags, 1)
        self.needs_approval = False
        super().__init__(bound_socket, prefix)

    def respond(self, entry: JournalEntry) -> FakeResponse:
        if entry.headers.get("authorization") != self.token:
            return _error_response(401, "unauthorized", "Invalid access token")
        # The path's groups are the project key and the flag key.
        if (match := FLAG_PATH_RE.match(entry.path)) and match[1] == self.project:
            if match[2] not in self.flags:
                return _error_response(404, "not_found", f"Unknown feature flag key {match[2]}")
            if entry.method == "GET":
                return FakeResponse(200, self._serialize_flag(match[2]))
            if entry.method == "PATCH":
                return self._patch_flag(entry, match[2])
        if entry.method == "GET" and self.variant == "full":
            return self._handle_optional_endpoint(entry.path)
        return _error_response(404, "not_found", "Unknown resource")

    def _handle_optional_endpoint(self, path: str) -> FakeResponse:
        if path == "/api/v2/caller-identity":
            return FakeResponse(200, {"tokenName": "rollbacks", "tokenKind": "service", "accountId": "a1"})
        if path == f"/api/v2/projects/{self.project}":
            return FakeResponse(200, {"key": self.project, "name": "Portal"})
        if path == f"/api/v2/projects/{self.project}/environments/{self.environment}":
            approval = {"required": self.needs_approval}
            return FakeResponse(200, {"key": self.environment, "name": "Production", "approvalSettings": approval})
        if path == f"/api/v2/flags/{self.project}":
            flags = [self._serialize_flag(key) for key in self.flags]
            return FakeResponse(200, {"items": flags, "totalCount": len(flags), "_links": {"self": {"href": path}}})
        return _error_response(404, "not_found", "Unknown resource")

    def _patch_flag(self, entry: JournalEntry, key: str) -> FakeResponse:
        if "domain-model=launchdarkly.semanticpatch" not in entry.headers.get("content-type", "").replace(" ", ""):
            return _error_response(400, "invalid_request", "json patch must be an array")
        body = entry.body if isinstance(entry.body, dict) else {}
        if body.get("environmentKey") != self.environment:
            return _error_response(400, "invalid_request", "environmentKey is required")
        if self.needs_approval:
            return _error_response(405, "method_not_allowed", "Flag updates require approval: updateOn")
        state_by_instruction = {"turnFlagOff": False, "turnFlagOn": True}
        for instruction in body.get("instructions") or [{}]:
            if instruction.get("kind") not in state_by_instruction:
                return _error_response(400, "invalid_request", "unknown instruction kind")
            self._set_flag(entry, key, state_by_instruction[instruction["kind"]])
        return FakeResponse(200, self._serialize_flag(key))

    def _set_flag(self, entry: JournalEntry, key: str, on: bool) -> None:
        """Set the flag; only a real change increments its version and is recorded as an effect."""
        if self.flags[key] != on:
            self.flags[key] = on
            self.versions[key] += 1
            entry.effect = f"{key} {'on' if on else 'off'}"

    def _serialize_flag(self, key: str) -> dict[str, Any]:
        return {
            "key": key,
            "name": key.replace("-", " "),
            "kind": "boolean",
            "_version": self.versions[key],
            "archived": False,
            "tags": [],
            "variations": [{"_id": "v1", "value": True}, {"_id": "v2", "value": False}],
            "environments": {
                self.environment: {
                    "on": self.flags[key],
                    "archived": False,
                    "version": self.versions[key],
                    "lastModified": 1_780_000_000_000,
                    "offVariation": 1,
                    "fallthrough": {"variation": 0},
                    "_environmentName": "Production",
                }
            },
        }


def _error_response(status: int, code: str, message: str) -> FakeResponse:
    return FakeResponse(status, {"code": code, "message": message})
