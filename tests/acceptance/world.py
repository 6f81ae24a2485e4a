"""A test world: one service and environment, connected to fake providers, with a bad release live."""

from __future__ import annotations

import itertools
import queue
import socket
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Protocol

from tests.acceptance.client import ApiResponse, PortalApi, describe_rollback
from tests.acceptance.foreign import (
    FakeLaunchDarkly,
    FakePagerDuty,
    FakeProvider,
    FakeSite,
    FakeSlack,
    FakeUpstash,
    FakeVercel,
)
from tests.acceptance.instance import reserve_port

OLD_RELEASE, GOOD_RELEASE, BAD_RELEASE, FIX_RELEASE = "dpl_OLD0001", "dpl_GOOD002", "dpl_BAD0003", "dpl_FIX0004"
VERSIONS = {OLD_RELEASE: "v2.30.3", GOOD_RELEASE: "v2.30.4", BAD_RELEASE: "v2.31.0", FIX_RELEASE: "v2.31.1"}
COMMITS = {OLD_RELEASE: "a" * 40, GOOD_RELEASE: "b" * 40, BAD_RELEASE: "c" * 40, FIX_RELEASE: "d" * 40}
FLAGS = {"new-share-links": True, "milestone-drag": True, "unrelated": True}
CACHE_KEYS = [f"share:{number}" for number in range(9)] + ["session:1", "sharex", "milestone:7"]

_world_numbers = itertools.count(1)


class PortSource(Protocol):
    """Has the reserved ports that the portal is allowed to call."""

    free_sockets: queue.Queue[socket.socket]


@dataclass
class People:
    """One API client per role, all in the same organisation."""

    admin: PortalApi
    commander: PortalApi
    founder: PortalApi
    success_lead: PortalApi
    technical_lead: PortalApi
    reliability_partner: PortalApi
    stakeholder: PortalApi


@dataclass(frozen=True)
class WorldOptions:
    """How the fake providers behave: full or minimal API, URL prefix, and how long a deployment switch takes."""

    variant: str = "full"
    hosting_variant: str = "full"
    chat_variant: str = "full"
    prefix: str = ""
    delay: float = 0.2
    team: str = ""
    version_source: str = "json"
    with_site: bool = False
    trailing_slash: bool = False
    channel: str = "C0FOREIGN"


class World:
    """One environment with its fake providers, and helpers for the usual steps of a rollback."""

    def __init__(self, portal: PortSource, people: People, options: WorldOptions) -> None:
        self.number = next(_world_numbers)
        self.portal, self.people, self.options, self.closed = portal, people, options, False
        self.slug = f"portal-{self.number}"
        self._start_providers()
        self.connections: dict[str, str] = {}

    def _start_providers(self) -> None:
        options, token_suffix, next_socket = (
            self.options,
            f"{self.number}-secret",
            lambda: self.portal.free_sockets.get(timeout=120),
        )
        self.vercel = FakeVercel(
            next_socket(),
            COMMITS,
            BAD_RELEASE,
            token=f"vc-{token_suffix}",
            team=options.team,
            prefix=options.prefix,
            variant=options.hosting_variant,
            delay=options.delay,
        )
        self.flags = FakeLaunchDarkly(
            next_socket(), FLAGS, token=f"api-{token_suffix}", prefix=options.prefix, variant=options.variant
        )
        self.cache = FakeUpstash(
            next_socket(), CACHE_KEYS, token=f"up-{token_suffix}", prefix=options.prefix, variant=options.variant
        )
        self.slack = FakeSlack(
            next_socket(), token=f"xoxb-{token_suffix}", prefix=options.prefix, variant=options.chat_variant
        )
        self.pagerduty = FakePagerDuty(
            next_socket(),
            token=f"pd-{token_suffix}",
            routing_key=f"{self.number:032}",
            prefix=options.prefix,
            variant=options.variant,
        )
        self.site = (
            FakeSite(next_socket(), lambda: self.vercel.serving, VERSIONS, {BAD_RELEASE}) if options.with_site else None
        )

    @property
    def providers(self) -> dict[str, FakeProvider]:
        """The fake providers by connection role."""
        return {
            "hosting": self.vercel,
            "flags": self.flags,
            "cache": self.cache,
            "chat": self.slack,
            "paging": self.pagerduty,
        }

    def build_connection_payloads(self) -> dict[str, dict[str, Any]]:
        """Return the `POST /connections` body for each role."""
        config_by_role: dict[str, tuple[str, dict[str, Any], dict[str, Any]]] = {
            "hosting": ("vercel", {"project_id": self.vercel.project}, {"token": self.vercel.token}),
            "flags": (
                "launchdarkly",
                {"project_key": "portal", "environment_key": "production"},
                {"token": self.flags.token},
            ),
            "cache": ("upstash", {}, {"rest_token": self.cache.token}),
            "chat": ("slack", {"channel": self.options.channel}, {"bot_token": self.slack.token}),
            "paging": (
                "pagerduty",
                {"service_id": self.pagerduty.service, "from_email": self.pagerduty.sender},
                {"api_token": self.pagerduty.token, "routing_key": self.pagerduty.routing_key},
            ),
        }
        if self.options.team:
            config_by_role["hosting"][1]["team_id"] = self.options.team
        url_suffix = "/" if self.options.trailing_slash else ""
        return {
            role: {
                "name": f"{provider} {self.number}",
                "provider": provider,
                "base_url": self.providers[role].url + url_suffix,
                "settings": provider_settings,
                "credentials": credentials,
            }
            for role, (provider, provider_settings, credentials) in config_by_role.items()
        }

    def connect(self, *roles: str) -> None:
        """Create the connections for `roles` (all by default), the service and its environment."""
        admin = self.people.admin
        for role, body in self.build_connection_payloads().items():
            if not roles or role in roles:
                self.connections[role] = admin.post("/connections", body).expect_status(201)["id"]
        admin.post("/services", {"slug": self.slug, "name": f"Portal {self.number}"}).expect_status(201)
        body: dict[str, Any] = {"name": "production", "kind": "production", "connections": self.connections}
        if self.site:
            header_source = {"path": "/", "header": "X-App-Version"}
            version_source = (
                header_source
                if self.options.version_source == "header"
                else {"path": "/api/version", "json": "build.version"}
            )
            body |= {"public_url": self.site.url, "version_endpoint": version_source}
        admin.post(f"/services/{self.slug}/environments", body).expect_status(201)

    def register_releases(self, **bad_release_fields: Any) -> None:
        """Register a good release and then the bad one, with `bad_release_fields` added to the latter."""
        self.register(GOOD_RELEASE, 120, good=True)
        self.register(BAD_RELEASE, 20, **{"flags": ["new-share-links", "milestone-drag"], **bad_release_fields})

    def register(self, reference: str, minutes_ago: float, **overrides: Any) -> None:
        """Register a release that went live `minutes_ago`."""
        body = {
            "service": self.slug,
            "environment": "production",
            "reference": reference,
            "version": VERSIONS[reference],
            "commit": COMMITS[reference],
            "deployed_at": minutes_ago_iso(minutes_ago),
        }
        self.people.technical_lead.post("/deployments", body | overrides).expect_status(201)

    def declare(self, **overrides: Any) -> str:
        """Declare the incident and return its id."""
        body = {"title": "Share links fail", "severity": "P1", "service": self.slug, "environment": "production"}
        self.incident = self.people.commander.post("/incidents", body | overrides).expect_status(201)["id"]
        return self.incident

    def prepare(self, *roles: str, **bad_release_fields: Any) -> World:
        """Connect the providers, register the releases and declare the incident."""
        self.connect(*roles)
        self.register_releases(**bad_release_fields)
        self.declare()
        return self

    def propose(self, playbook: str, **overrides: Any) -> dict[str, Any]:
        """Propose a rollback as the commander."""
        body = {"playbook": playbook} | overrides
        return self.people.commander.post(f"/incidents/{self.incident}/rollbacks", body).expect_status(201)

    def vote(self, by: PortalApi, rollback: dict[str, Any], **overrides: Any) -> ApiResponse:
        """Submit an approval of the plan as `by`."""
        body = {"decision": "approve", "plan_hash": rollback["plan_hash"]} | overrides
        return by.post(f"/rollbacks/{rollback['id']}/approvals", body)

    def approve(self, rollback: dict[str, Any], **overrides: Any) -> dict[str, Any]:
        """Approve as both required approvers, which starts the run."""
        self.vote(self.people.founder, rollback, **overrides).expect_status(201)
        return self.vote(self.people.success_lead, rollback, **overrides).expect_status(201)

    def start(self, playbook: str, **overrides: Any) -> str:
        """Propose and approve; return the rollback's id."""
        rollback = self.propose(playbook, **overrides)
        self.approve(rollback)
        return rollback["id"]

    def create_stuck_rollback(self) -> dict[str, Any]:
        """Return a run in `needs_operator`, because production no longer matches its plan.

        Production is changed just before the last approval, which the portal would reject if it noticed earlier.
        """
        rollback = self.propose("only-hosting")
        self.vote(self.people.founder, rollback).expect_status(201)
        self.vercel.live = "dpl_OLD0001"
        self.vote(self.people.success_lead, rollback).expect_status(201)
        return self.people.commander.wait_for_rollback(rollback["id"], "needs_operator")

    def effects(self) -> dict[str, list[str]]:
        """Return all changes made at the fake providers, by role."""
        effects_by_role = {role: provider.effects for role, provider in self.providers.items()}
        return {role: effects for role, effects in effects_by_role.items() if effects}

    def assert_no_progress(self, rollback_id: str) -> None:
        """Assert that an approved run changes nothing during two worker polls."""
        effects_before = self.effects()
        time.sleep(2)  # asserting that nothing happens
        run = self.people.commander.get_rollback(rollback_id)
        assert run["state"] in {"queued", "running"}, describe_rollback(run)
        assert self.effects() == effects_before, describe_rollback(run)

    @property
    def approval_notifications(self) -> list[str]:
        """The Slack messages that request approval."""
        return [
            text
            for text in self.slack.notifications
            if "Roll back " in text and "Started: " not in text and "Completed: " not in text
        ]

    def close(self) -> None:
        """Stop the fake providers and return their ports to the pool. Their journals remain readable."""
        for provider in (*self.providers.values(), self.site):
            if provider and not self.closed:
                provider.stop()
                self.portal.free_sockets.put(reserve_port(provider.port))
        self.closed = True


def minutes_ago_iso(minutes: float) -> str:
    """Return the time `minutes` ago in RFC 3339."""
    return (datetime.now(UTC) - timedelta(minutes=minutes)).isoformat()
