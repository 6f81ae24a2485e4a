"""Ask Sentry whether the connection can read figures and record releases. Changes nothing."""

from __future__ import annotations

from typing import Any

from apps.providers.adapters.sentry import error_counts, health
from apps.providers.adapters.sentry.client import ask, numbered, organisation_path, project, project_number
from rollback_portal.sdk.api_client import Denied, Query
from rollback_portal.sdk.contract import Access, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, quoted
from rollback_portal.sdk.webhook_signatures import unbelieved

MAY_RELEASE = {"project:releases", "project:write", "project:admin", "org:ci"}
UNTOLD = "Sentry does not tell whether the token may create releases; it needs “project:releases”."
QUERIES: dict[str, Query] = {
    "events-timeseries": {"dataset": "errors", "statsPeriod": "1h", "interval": 300},
    "sessions": {"field": health.SESSIONS, "statsPeriod": "1h", "interval": "1h"},
}


def findings(access: Access) -> list[Finding]:
    """Return one sentence for each thing that was looked at. Raises nothing."""
    try:
        about = ask(access, f"{organisation_path(access)}/", what="The organization")
        found = [Finding("ok", f"Signed in; the organization {quoted(dig(about, 'slug'))} is there.", "sign-in")]
        found += [*_project_and_figures(access), _releases(about)]
        return [*found, *unbelieved(access.credentials, "Sentry")]
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]


def _project_and_figures(access: Access) -> list[Finding]:
    try:
        access = numbered(access)
    except Denied as error:
        return [Finding("error", str(error), "project")]
    there = Finding("ok", f"The project {quoted(project(access))} is there.", "project")
    return [there, *_reading(access), *_thrown_away(access)]


def _reading(access: Access) -> list[Finding]:
    for name, query in QUERIES.items():
        try:
            ask(
                access,
                f"{organisation_path(access)}/{name}/",
                {**query, "project": project_number(access)},
                "The figures",
            )
        except Denied as error:
            text = f"{error} Reading figures needs the scope “org:read”."
            return [Finding("error", text, "org:read")]
    return [Finding("ok", "Errors and sessions can be read (org:read).", "org:read")]


def _releases(about: Any) -> Finding:
    """Say whether the token may create releases, from the rights that the organization's page lists."""
    rights = dig(about, "access")
    if not isinstance(rights, list):
        return Finding("warning", UNTOLD, "project:releases")
    if MAY_RELEASE & set(map(str, rights)):
        return Finding("ok", "Releases and deploys can be recorded.", "project:releases")
    text = "The token may not create releases and deploys: give its integration the scope “project:releases”."
    return Finding("warning", text, "project:releases")


def _thrown_away(access: Access) -> list[Finding]:
    try:
        lost = error_counts.thrown_away(access)
    except ProviderError as error:
        return [Finding("warning", str(error), "quota")]
    if not lost:
        return []
    text = (
        f"Sentry threw {lost:.0f} errors away in the last hour because of a quota or rate limit. While it does, a low "
        "number of errors proves nothing. Look at the organization's usage and plan."
    )
    return [Finding("warning", text, "quota")]
