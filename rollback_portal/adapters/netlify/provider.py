"""Netlify adapter: publishes an earlier production deploy, and locks it so that the next build does not replace it."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.api_client import ApiClient, Query, quote_path_segment, require_credential
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.capabilities.hosting import HostedDeployment
from rollback_portal.sdk.contract import (
    ActionCall,
    CommandLine,
    ConnectionConfig,
    Field,
    Finding,
    OutcomeKind,
    RateLimit,
    ResolvedParameters,
)
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction
from rollback_portal.sdk.outcomes import dig, sanitise_text, sanitise_url
from rollback_portal.sdk.shared.action_handler import read_prerequisite
from rollback_portal.sdk.shared.hosting import (
    ChangeFailedError,
    ChangeSender,
    Goal,
    HostingProvider,
    HostState,
    declare_host_actions,
)
from rollback_portal.sdk.shared.hosting.actions import ROLLBACK
from rollback_portal.sdk.timestamps import parse_timestamp

API = ApiClient(
    "Netlify",
    "https://api.netlify.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'token', 'Netlify')}"},
)
PAGE_SIZE = 100
SUCCESSFUL_STATES = frozenset({"ready", "old"})  # "old" is reported for some replaced deploys
# The states of a deploy that can still become ready, and then be published.
BUILDING_STATES = frozenset(
    {"new", "accepted", "enqueued", "building", "uploading", "uploaded", "preparing", "prepared", "processing",
     "processed", "retrying"}
)  # fmt: skip
SITE_ID_RE = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
VERSION_RE = re.compile(r"v?\d{1,9}\.\d[\w.+-]{0,40}")
COMMANDS = (
    CommandLine(
        'netlify|ntl api restoreSiteDeploy --data|-d {"site_id":"{site_id}","deploy_id":"{deployment}"}',
        "Roll back the Netlify site",
        instructions="Run {command}, or in Netlify: Deploys → {deployment} → Publish deploy.",
    ),
    CommandLine(
        "netlify|ntl api restoreSiteDeploy|rollbackSiteDeploy [--data|-d {data}]", "Roll back the Netlify site"
    ),
)


@dataclass(frozen=True)
class Site:
    """What a site reports besides its releases."""

    is_building: bool


def validate_site_id(site_id: str) -> None:
    """Reject a domain. Netlify accepts one, but two connections to the same site could then not be matched."""
    if not SITE_ID_RE.fullmatch(site_id.strip()):
        raise ValueError("Enter the project ID, such as 3970e0fe-8564-4903-9a55-c5f8de49fb8b, not its name or domain.")


class Netlify(HostingProvider[Site]):
    """Adapter for one Netlify site, which Netlify's dashboard calls a project."""

    slug = "netlify"
    name = "Netlify"
    rate_limit = RateLimit(requests=500, seconds=60, requests_per_poll=2)
    api = API
    default_base_url = API.default_base_url
    settings = (
        Field(
            "site_id",
            "Project ID",
            help="Shown under Project configuration → General → Project information. Also called the site ID.",
            placeholder="3970e0fe-8564-4903-9a55-c5f8de49fb8b",
            validator=validate_site_id,
        ),
    )
    credentials = (
        Field(
            "token",
            "Personal access token",
            source="Netlify → User settings → Applications → Personal access tokens.",
            scope="A token has all the permissions of its user. Use a Developer with access to this project only.",
        ),
    )
    account_settings = ("site_id",)
    actions = declare_host_actions(pins=True, usual_seconds=5, commands=COMMANDS)
    builds_while_pinned = True
    restores = "Netlify restores the deploy's files and functions, with the variables that it was built with."
    lasting_effects = ("Netlify project settings, form submissions and site-wide blobs are not rolled back.",)
    next_actions = (
        Consequence(NextAction.GIT_DEPLOY, Effect.HELD, "Roll forward to publish the build."),
        Consequence(NextAction.CLI_DEPLOY, Effect.FAILS, "Unlock the deploy in Netlify before your pipeline runs."),
        Consequence(NextAction.SECRET_CHANGE, Effect.KEEPS, "Only new deploys get the value."),
        Consequence(NextAction.SCALE_UP, Effect.NOT_APPLICABLE),
    )
    support = "https://www.netlify.com/support/"

    def list_projects(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List the sites of all the user's teams."""
        sites: list[Any] = []
        for page in range(1, MAX_DISCOVERED_RESOURCES // PAGE_SIZE + 1):
            query: Query = {"filter": "all", "page": page, "per_page": PAGE_SIZE}
            sites += API.read_json(access, "/api/v1/sites", "The list of projects", query)
            if len(sites) < page * PAGE_SIZE:  # a short page is the last one
                break
        return [
            DiscoveredResource(
                name=sanitise_text(site["name"]),
                settings={"site_id": site["id"]},
                url=sanitise_url(site.get("ssl_url")),
                qualifier=sanitise_text(site.get("account_name")),
            )
            for site in sites
        ]

    def has_deployment_urls(self, settings: Mapping[str, str]) -> bool:
        return True

    def read_state(self, access: ConnectionConfig) -> HostState[Site]:
        """Read the published deploy, the latest production deploys, and previews that were once published."""
        path = _get_site_path(access)
        site = API.read_json(access, path, "The project")
        page = API.read_json(access, f"{path}/deploys", "The list of deploys", {"per_page": PAGE_SIZE})
        production = [deploy for deploy in page if _is_production(deploy)]
        if len(page) >= PAGE_SIZE:  # previews may have pushed production deploys off the page
            query: Query = {"production": "true", "per_page": PAGE_SIZE}
            page = API.read_json(access, f"{path}/deploys", "The list of deploys", query)
            production += [deploy for deploy in page if _is_production(deploy)]

        deploys = {deploy["id"]: deploy for deploy in production if deploy["state"] in SUCCESSFUL_STATES}
        published = site.get("published_deploy") or {}
        published_id = published.get("id", "")
        if published_id:
            deploys[published_id] = published  # it may be older than the page

        newest_first = sorted(deploys.values(), key=lambda deploy: deploy["created_at"], reverse=True)
        return HostState(
            releases=tuple(_parse_deploy(deploy, site["name"]) for deploy in newest_first),
            serving={published_id: 100} if published_id else {},  # percent of traffic
            desired=published_id,
            resource=Site(is_building=any(deploy["state"] in BUILDING_STATES for deploy in production)),
            is_held=bool(published.get("locked")),  # a lock stops new builds from going live
            is_complete=len(page) < PAGE_SIZE,  # a short page means that there are no older deploys
        )

    def review(self, access: ConnectionConfig, state: HostState[Site], goal: Goal) -> ResolvedParameters:
        """Warn about a build in progress, which Netlify will publish unless the target deploy is locked."""
        notes = []
        if state.resource.is_building:
            will_lock = goal.hold
            effect = "The lock keeps it from being published." if will_lock else f"It will replace {goal.label}."
            notes.append(("warning", f"A production build is in progress. {effect}"))
        return ResolvedParameters(notes=notes)

    def check_access(self, access: ConnectionConfig, state: HostState[Site]) -> list[Finding]:
        """Add a warning for a build in progress. Netlify does not report a token's permissions."""
        findings = super().check_access(access, state)
        if state.resource.is_building:
            return [*findings, Finding("warning", "A production build is in progress.", "build")]
        return findings

    def switch(self, access: ConnectionConfig, state: HostState[Site], goal: Goal, changes: ChangeSender) -> None:
        """Publish the target deploy, and lock it if `goal.hold` is set. A lock stops auto publishing."""
        _publish(access, state, goal, changes)
        sent_lock_request = goal.hold and not goal.is_reached(state)
        if not sent_lock_request:
            return
        # A new build may have been published just before the lock. Locking is not documented to undo that.
        latest_state = read_prerequisite(lambda: self._fetch_state(access))
        published_id = latest_state.desired
        was_new_build_published = published_id not in (goal.reference, state.desired)
        if was_new_build_published:
            _publish(access, latest_state, goal, changes)

    def list_manual_steps(self, access: ConnectionConfig, call: ActionCall, release: str) -> list[str]:
        lock = "Lock the deploy to stop" if call.action == ROLLBACK.name else "Unlock the deploy to start"
        return [
            f"Open the project's Deploys page, and search for {release}.",
            "Open that deploy and select “Publish deploy”.",
            f"Return to Deploys. {lock} auto publishing.",
        ]

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the site's dashboard page."""
        site_id = access.settings.get("site_id", "").strip()
        return f"https://app.netlify.com/site-redirect/{site_id}" if SITE_ID_RE.fullmatch(site_id) else ""


def _publish(access: ConnectionConfig, state: HostState[Site], goal: Goal, changes: ChangeSender) -> None:
    """Publish the target deploy if necessary, then lock or unlock it. A lock stops auto publishing."""
    if state.desired == goal.reference:
        if state.is_held != goal.hold:
            _set_lock(state, goal.reference, changes, is_locked=goal.hold)
        return

    path = f"{_get_site_path(access)}/deploys/{quote_path_segment(goal.reference, 'a deploy ID')}/restore"
    # Netlify does not document whether it publishes a deploy while another is locked. Its CLI unlocks first too.
    if state.is_held:
        _set_lock(state, state.desired, changes, is_locked=False)
    try:
        response = changes.send(
            "POST",
            path,
            operation=f"publish {goal.label}",
            done=f"Netlify accepted {goal.label} for publishing.",
            confirms=lambda body: dig(body, "id") == goal.reference,
        )
    except (ChangeFailedError, NotSentError) as error:
        had_no_effect = isinstance(error, NotSentError) or error.outcome.kind is not OutcomeKind.AMBIGUOUS
        if state.is_held and had_no_effect:
            _set_lock(state, state.desired, changes, is_locked=True)
            del changes.completed[-2:]  # the unlock and the lock cancel out
        raise
    if goal.hold or dig(response.json(), "locked"):  # the target may have kept a lock from when it was last published
        _set_lock(state, goal.reference, changes, is_locked=goal.hold)


def _set_lock(state: HostState[Site], reference: str, changes: ChangeSender, *, is_locked: bool) -> None:
    verb = "lock" if is_locked else "unlock"
    changes.send(
        "POST",
        f"/api/v1/deploys/{quote_path_segment(reference, 'a deploy ID')}/{verb}",
        operation=f"{verb} {state.get_label(reference)}",
        done=f"Auto publishing was {'stopped' if is_locked else 'started'}.",
        confirms=lambda body: dig(body, "id") == reference,
    )


def _get_site_path(access: ConnectionConfig) -> str:
    return f"/api/v1/sites/{quote_path_segment(access.settings.get('site_id', '').strip(), 'a project ID')}"


def _is_production(deploy: Mapping[str, Any]) -> bool:
    """Return whether a deploy was built for production or has served it. Some teams release by publishing a draft."""
    return bool(deploy.get("published_at")) or (deploy.get("context") == "production" and not deploy.get("draft"))


def _parse_deploy(deploy: Mapping[str, Any], site_name: str) -> HostedDeployment:
    """Convert a Netlify deploy. Its title, a commit or deploy message, is also its version if it looks like one."""
    title = sanitise_text(deploy.get("title"))
    return HostedDeployment(
        reference=deploy["id"],
        created_at=parse_timestamp(deploy["created_at"]),
        ready=True,
        served_production=bool(deploy.get("published_at")),
        url=sanitise_url(f"https://{deploy['id']}--{site_name}.netlify.app"),
        immutable_url=sanitise_url(dig(deploy, "links", "permalink")),  # `deploy_ssl_url` follows the branch
        commit=sanitise_text(deploy.get("commit_ref")),
        branch=sanitise_text(deploy.get("branch")),
        message=title,
        page=sanitise_url(f"https://app.netlify.com/projects/{site_name}/deploys/{deploy['id']}"),
        is_candidate=_is_production(deploy),
        expires_at=parse_timestamp(deploy.get("expires_at") or ""),
        version=title if VERSION_RE.fullmatch(title) else "",
    )
