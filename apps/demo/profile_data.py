"""Profiles of the four demo teams: components, dependencies, severities and on-call rotations."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class TeamProfile:
    """A team's profile. A severity is (name, meaning, response time in minutes); a rotation lists roles in order."""

    region: str
    components: tuple[str, ...]
    dependencies: tuple[str, ...]  # one per line, as entered in the form
    severities: Mapping[str, tuple[str, str, int | None]]
    rotations: Mapping[str, tuple[str, ...]]
    clients: tuple[str, ...] = ()
    affected_components: tuple[str, ...] = ()  # in the demo's initial incident
    staging_reason: str = ""  # why staging is reserved


VERCEL = "Hosting: Vercel https://www.vercel-status.com"
SUPABASE = "Database: Supabase https://status.supabase.com"
SENTRY = "Errors: Sentry https://status.sentry.io"

TEAM_PROFILES: Mapping[str, TeamProfile] = {
    "motion-mavericks": TeamProfile(  # fictional agencies
        region="AU-VIC",
        components=("Milestones", "Tasks", "Assets", "Share links", "Notifications"),
        dependencies=(
            VERCEL,
            "Database: Neon https://neonstatus.com",
            "Asset playback: Mux https://status.mux.com",
            "Mail and notifications: Resend https://resend-status.com",
        ),
        severities={
            "P0": ("Critical", "The portal is down, or data of one agency is shown to another.", 5),
            "P1": ("High", "A release broke what agencies deliver with: share links, uploads, milestones.", 15),
            "P2": ("Medium", "Something fails for some, and there is another way to do it.", 60),
            "P3": ("Low", "A flaw that can wait for the next release.", None),
        },
        clients=("Bright Harbour", "Fox & Fable", "Kestrel Post", "Northbank Studio", "Slow Train Films"),
        affected_components=("Share links",),
        staging_reason="Agencies try the new share links.",
        rotations={"primary": ("on-call-engineer",), "secondary": ("technical-lead",)},
    ),
    "partpulse": TeamProfile(
        region="US-IL",
        components=("Sign-in", "Parts catalogue", "Orders", "PDF documents"),
        dependencies=(
            VERCEL,
            "Database: PostgreSQL at Supabase https://status.supabase.com",
            "Authentication: NextAuth.js",
            "Mail: Nodemailer",
            "PDF documents: PDFKit",
        ),
        severities={
            "P0": ("Critical", "It crashes, nobody can sign in, data is corrupted, or a security hole is open.", None),
            "P1": (
                "High",
                "A main function is broken, half of the users feel it, or one request in ten fails.",
                None,
            ),
            "P2": ("Medium", "A smaller flaw: go back when a fix takes more than four hours.", None),
            "P3": ("Low", "A flaw that can wait.", None),
        },
        rotations={"primary": ("on-call-engineer",)},
    ),
    "derrimut": TeamProfile(
        region="AU-VIC",
        components=("Sign-in", "Membership", "Trainer booking", "Marketplace", "AI plans", "Admin dashboard"),
        dependencies=(
            VERCEL,
            "Backend and data: Convex https://status.convex.dev",
            "Sign-in: Clerk https://status.clerk.com",
            "Payments: Stripe https://status.stripe.com",
            SENTRY,
        ),
        severities={
            "P0": (
                "Critical",
                "The site is down, nobody can sign in or pay, or data is lost. Go back at once.",
                None,
            ),
            "P1": (
                "High",
                "A major feature is broken for half of the members, or one request in ten fails.",
                None,
            ),
            "P2": ("Medium", "A minor feature or the looks, for fewer than one in ten. A hotfix may be faster.", None),
            "P3": ("Low", "A flaw for the next sprint.", None),
        },
        rotations={"primary": ("on-call-engineer",)},
    ),
    "pulse": TeamProfile(
        region="GB-ENG",
        components=("Login", "Sending messages", "Reading messages", "Threads", "Search", "AI summaries"),
        dependencies=(VERCEL, SUPABASE, SENTRY),
        severities={
            "P0": ("Critical", "More than half of the users feel it.", 1),
            "P1": ("High", "One in ten to one in two users feel it.", 5),
            "P2": ("Medium", "Fewer than one in ten users feel it.", 15),
            "P3": ("Low", "Fewer than one in a hundred users feel it.", 60),
        },
        rotations={
            "primary": ("on-call-engineer", "technical-lead"),
            "secondary": ("technical-lead", "on-call-engineer"),
            "manager": ("engineering-manager",),
        },
    ),
}
# The role whose notifications each rotation receives. All members of the rotation are given that role.
ROLE_BY_ROTATION = {"primary": "on-call-engineer", "manager": "engineering-manager"}
