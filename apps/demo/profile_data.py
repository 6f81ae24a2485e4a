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
            "Email and notifications: Resend https://resend-status.com",
        ),
        severities={
            "P0": ("Critical", "The client app is down, or one agency's data is exposed to another.", 5),
            "P1": ("High", "A release broke a core agency workflow: share links, uploads or milestones.", 15),
            "P2": ("Medium", "A feature fails for some users, and a workaround exists.", 60),
            "P3": ("Low", "A minor bug that can wait for the next release.", None),
        },
        clients=("Bright Harbour", "Fox & Fable", "Kestrel Post", "Northbank Studio", "Slow Train Films"),
        affected_components=("Share links",),
        staging_reason="Agency testing of the new share links.",
        rotations={"primary": ("on-call-engineer",), "secondary": ("technical-lead",)},
    ),
    "partpulse": TeamProfile(
        region="US-IL",
        components=("Sign-in", "Parts catalogue", "Orders", "PDF documents"),
        dependencies=(
            VERCEL,
            "Database: PostgreSQL at Supabase https://status.supabase.com",
            "Authentication: NextAuth.js",
            "Email: Nodemailer",
            "PDF documents: PDFKit",
        ),
        severities={
            "P0": ("Critical", "Application crash, sign-in outage, data corruption or a security vulnerability.", None),
            "P1": (
                "High",
                "A core feature is broken, 50% of users are affected, or the error rate reaches 10%.",
                None,
            ),
            "P2": ("Medium", "A minor bug. Roll back if a fix will take more than 4 hours.", None),
            "P3": ("Low", "A non-urgent bug.", None),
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
                "Site outage, sign-in or payment outage, or data loss. Roll back immediately.",
                None,
            ),
            "P1": (
                "High",
                "A major feature is broken for 50% of members, or the error rate reaches 10%.",
                None,
            ),
            "P2": (
                "Medium",
                "A minor feature or UI issue affecting under 10% of members. A hotfix may be faster.",
                None,
            ),
            "P3": ("Low", "A bug that can wait for the next sprint.", None),
        },
        rotations={"primary": ("on-call-engineer",)},
    ),
    "pulse": TeamProfile(
        region="GB-ENG",
        components=("Login", "Sending messages", "Reading messages", "Threads", "Search", "AI summaries"),
        dependencies=(VERCEL, SUPABASE, SENTRY),
        severities={
            "P0": ("Critical", "More than 50% of users are affected.", 1),
            "P1": ("High", "10% to 50% of users are affected.", 5),
            "P2": ("Medium", "Less than 10% of users are affected.", 15),
            "P3": ("Low", "Less than 1% of users are affected.", 60),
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
