"""Static data for the four demo organisations: people, services, providers and probe paths."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class ServiceSpec:
    """A service and its production environment. `flags` and later fields describe its latest release's changes."""

    slug: str
    name: str
    audience: str
    rto_minutes: int
    probe_paths: tuple[str, ...]  # a round makes twelve requests in total
    flags: tuple[str, ...] = ()
    losses: tuple[str, ...] = ()
    migrations: tuple[dict[str, object], ...] = ()
    env_changes: tuple[dict[str, str], ...] = ()
    tries_target: bool = False


@dataclass(frozen=True)
class Team:
    """A demo organisation. `people` maps roles to names, and `connections` maps connection roles to providers.

    `extra_providers` are connected but fill no role.
    """

    slug: str
    name: str
    time_zone: str
    people: dict[str, str]
    service: ServiceSpec
    connections: dict[str, str]
    extra_providers: tuple[str, ...] = ()


# Number ranges reserved for fiction, without the last two digits.
PHONE_PREFIXES = {
    "Australia/Melbourne": "+61 3 5550 00",
    "America/Chicago": "+1 312 555 01",
    "Europe/London": "+44 7700 9001",
}


TEAMS = (
    Team(
        "motion-mavericks",
        "Motion Mavericks",
        "Australia/Melbourne",
        {
            "admin": "Ingrid Solheim",
            "incident-commander": "Priya Nair",
            "technical-lead": "Tom Okafor",
            "reliability-partner": "Hanna Lindqvist",
            "security-specialist": "Arun Mehta",
            "founder": "Mia Castellano",
            "client-success-lead": "Josh Whitlam",
            "on-call-engineer": "Lena Fischer",
            "stakeholder": "Ruby Tran",
        },
        ServiceSpec(
            "portal",
            "Client app",
            "All 63 agencies, and the clients they share with",
            60,
            ("/share/probe",),
            ("new-share-links", "share-signing-v2"),
            ("Share links created since the release will stop working until resent.",),
            ({"id": "0042_share_key_id", "kind": "additive", "reversible": True},),
            ({"name": "SHARE_SIGNING_KEY_ID"},),
        ),
        {
            "hosting": "vercel",
            "flags": "launchdarkly",
            "cache": "upstash",
            "chat": "slack",
            "paging": "pagerduty",
            "database": "neon",
            "code": "github",
            "tracker": "linear",
            "mail": "resend",
            "media": "mux",
            "metrics": "prometheus",  # for the triggers: error rate and p95
        },
    ),
    Team(
        "partpulse",
        "PartPulse",
        "America/Chicago",
        {
            "admin": "Dana Kowalski",
            "incident-commander": "Marcus Reyes",
            "technical-lead": "Yuki Tanaka",
            "reliability-partner": "Sofia Brandt",
            "on-call-engineer": "Omar Haddad",
            "engineering-lead": "Greta Vance",
            "human-owner": "Elliot Varga",
            "team-lead": "Nadia Ferro",
            "governance-liaison": "Walter Kemp",
            "stakeholder": "Paul Dunne",
        },
        ServiceSpec("partpulse", "PartPulse", "Workshops that order parts", 60, ("/", "/api/health")),
        {"hosting": "vercel", "chat": "slack", "code": "github", "database": "supabase", "status": "statuspage"},
    ),
    Team(
        "derrimut",
        "Derrimut",
        "Australia/Melbourne",
        {
            "admin": "Kirra Doyle",
            "incident-commander": "Nathan Cole",
            "technical-lead": "Wei Zhang",
            "reliability-partner": "Amara Obi",
            "engineering-lead": "Liam Novak",
            "cto": "Helena Marsh",
            "on-call-engineer": "Jarrah Webb",
            "stakeholder": "Chloe Best",
        },
        ServiceSpec(
            "platform",
            "Derrimut Platform",
            "Members and trainers of the gyms",
            60,
            ("/", "/api/health"),
            tries_target=True,
        ),
        {
            "hosting": "vercel",
            "chat": "slack",
            "backend": "convex",
            "errors": "sentry",
            "identity": "clerk",
            "payments": "stripe",
        },
    ),
    Team(
        "pulse",
        "Pulse Messages",
        "Europe/London",
        {
            "admin": "Freya Lund",
            "incident-commander": "Samir Khan",
            "technical-lead": "Beth Oakley",
            "reliability-partner": "Noor Aziz",
            "engineering-lead": "Viktor Hale",
            "cto": "Ines Prado",
            "on-call-engineer": "Theo Grant",
            "engineering-manager": "Callum Reid",
            "founder": "Imogen Clarke",
            "stakeholder": "Zoe Hart",
        },
        ServiceSpec("messages", "Pulse Messages", "All messaging users", 15, ("/", "/api/health")),
        {
            "hosting": "vercel",
            "flags": "http",
            "chat": "slack",
            "code": "github",
            "database": "supabase",
            "errors": "sentry",
            "metrics": "posthog",
            "paging": "pagerduty",  # a trigger pages the on-call engineer
            "status": "cachet",
        },
        ("lighthouse",),
    ),
)
