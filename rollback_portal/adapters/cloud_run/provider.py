"""Google Cloud Run provider: rolls back by sending all of a service's traffic to an earlier revision."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import islice
from urllib.parse import quote

from rollback_portal.adapters.cloud_run import client, revisions, traffic
from rollback_portal.adapters.cloud_run.traffic import Service
from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.api_client import Query
from rollback_portal.sdk.capabilities.discovery import MAX_DISCOVERED_RESOURCES, DiscoveredResource
from rollback_portal.sdk.contract import (
    ActionCall,
    Availability,
    CommandLine,
    ConnectionConfig,
    Field,
    Finding,
    Outcome,
    ResolvedParameters,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction
from rollback_portal.sdk.outcomes import dig, rejected_outcome, retry_later_outcome, sanitise_text, sanitise_url
from rollback_portal.sdk.pagination import Page, iter_items
from rollback_portal.sdk.shared import google_cloud
from rollback_portal.sdk.shared.hosting import (
    ChangeFailedError,
    ChangeSender,
    Goal,
    HostingProvider,
    HostState,
    declare_host_actions,
)
from rollback_portal.sdk.shared.hosting.actions import HOLD_RELEASES, ROLLBACK, format_run_instruction
from rollback_portal.sdk.shared.hosting.provider import SWITCHES

UPDATE_PERMISSION = "run.services.update"
CONFLICT_RETRY_SECONDS = 1.0
CONFLICT_ADVICE = "Try “gcloud run services update-traffic” instead."
UPDATES_ALLOWED = dict.fromkeys((*SWITCHES, HOLD_RELEASES.name), Availability.AVAILABLE)
UPDATES_DENIED = dict.fromkeys(UPDATES_ALLOWED, Availability.UNAVAILABLE)
COMMANDS = (
    CommandLine(
        "gcloud [beta|alpha] run services update-traffic [{service}] --to-revisions {deployment}=100 "
        "[--region {region}] [--project {project_id}]",
        "Roll back the Cloud Run service[ {service}]",
        unless={"deployment": "LATEST"},
        switches="--quiet -q",
    ),
    CommandLine(
        "gcloud [beta|alpha] run services update-traffic [{service}] --to-tags {tag}=100 "
        "[--region {region}] [--project {project_id}]",
        "Roll back the Cloud Run service[ {service}]",
        switches="--quiet -q",
    ),
)
MAX_SERVICE_PAGES = 10


class CloudRun(HostingProvider[Service]):
    """A Cloud Run service in one region."""

    slug = "cloud_run"
    name = "Google Cloud Run"
    api = client.API
    default_base_url = client.DEFAULT_BASE_URL
    settings = (
        Field("project_id", "Project ID", placeholder="shop-production"),
        Field("region", "Region", placeholder="europe-west1"),
        Field("service", "Service", help="The name of the Cloud Run service.", placeholder="shop"),
    )
    credentials = google_cloud.declare_credentials(
        "Cloud Run Developer, Service Account User on the service's identity, and Artifact Registry Reader."
    )
    discovery_settings = ("project_id", "region")
    account_settings = ("project_id", "region", "service")
    actions = declare_host_actions(pins=True, usual_seconds=30, timeout_seconds=600, commands=COMMANDS)
    builds_while_pinned = True
    restores = "The revision brings its own image, environment variables, resource limits and service account."
    lasting_effects = (
        "The service's template is not restored, so the next configuration change builds on the newest revision.",
        "Ingress settings, IAM policies and data are not restored.",
    )
    restores_splits = True
    next_actions = (
        Consequence(
            NextAction.GIT_DEPLOY,
            Effect.UNKNOWN,
            "Applying service YAML or Terraform can remove the pin. Use the deploy gate.",
        ),
        Consequence(NextAction.CLI_DEPLOY, Effect.HELD, "However, “gcloud run services replace” can remove the pin."),
        Consequence(
            NextAction.SECRET_CHANGE,
            Effect.KEEPS,
            "A changed variable creates a revision with the bad image. Do not promote it.",
        ),
        Consequence(
            NextAction.SCALE_UP,
            Effect.KEEPS,
            "Use service-level scaling. Revision limits apply only to a new revision.",
        ),
    )
    support = "https://cloud.google.com/run/docs/getting-support"

    def accounts(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return identifiers for the service, which are used to detect connections that target the same one."""
        project, region, service = (access.settings.get(name, "").lower() for name in self.account_settings)
        # A project can be named by its ID or its number. Label which it is, so that only like is compared with like.
        if project.isdecimal():
            names = {"project_number": project.lstrip("0")}  # "0123" and "123" are the same number
        else:
            names = {"project_id": project}
        # Omit the API address, so that connections match even if they reach the service through different endpoints.
        any_endpoint_account = Account.from_names(f"{self.slug} {region} {service}", address="", **names)
        return (*super().accounts(access), any_endpoint_account)

    def list_ambient_credentials(self, access: ConnectionConfig) -> tuple[Account, ...]:
        """Return the federated identity, if any."""
        return google_cloud.list_ambient_credentials(access)

    def list_projects(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """List the services in the project and region."""

        def fetch_page(token: str) -> Page[Mapping[str, str], str]:
            query: Query = {"pageSize": MAX_DISCOVERED_RESOURCES, "pageToken": token}
            page = client.get_json(access, client.get_services_path(access), "The service list", query)
            return Page(page.get("services", ()), page.get("nextPageToken"))

        services = islice(iter_items(fetch_page, start="", max_pages=MAX_SERVICE_PAGES), MAX_DISCOVERED_RESOURCES)
        urls = {revisions.get_short_name(service["name"]): service.get("uri") for service in services}
        location = {name: access.settings[name] for name in self.discovery_settings}
        return [
            DiscoveredResource(name, {**location, "service": name}, sanitise_url(url), location["region"])
            for name, url in sorted(urls.items())
        ]

    def read_state(self, access: ConnectionConfig) -> HostState[Service]:
        """Read the service and its revisions."""
        return traffic.read_state(access)

    def should_hold(self, state: HostState[Service], action: str, reference: str) -> bool:
        """Stay pinned unless the latest revision is promoted: unpinning always sends the traffic to that one."""
        return super().should_hold(state, action, reference) or reference != state.resource.latest

    def switch(self, access: ConnectionConfig, state: HostState[Service], goal: Goal, changes: ChangeSender) -> None:
        """Replace the traffic list, unless the service has changed since it was read."""
        should_pin = goal.hold  # pinned traffic stays on fixed revisions; otherwise it follows the latest one
        is_pinned = state.is_held
        if goal.is_requested(state) and is_pinned == should_pin:  # nothing to change
            return
        restores_unpinned_split = goal.split and not should_pin  # only an undo has a traffic split to restore
        if restores_unpinned_split and state.resource.latest not in goal.split:
            message = (
                "The earlier split followed the latest revision, and a newer one has been deployed since. Nothing was "
                "changed. Set the traffic in Cloud Run."
            )
            raise ChangeFailedError(rejected_outcome(message, needs_operator=True))
        change = "restore the traffic split" if goal.split else f"send all traffic to {goal.label}"
        changes.send(
            "PATCH",
            client.get_service_path(access),
            query=client.TRAFFIC_ONLY,
            body={"etag": state.resource.etag, "traffic": traffic.build_traffic(state.resource, goal)},
            operation=change,
            done=f"Cloud Run accepted the request to {change}.",
            # Cloud Run confirms the request by returning a long-running operation.
            confirms=lambda operation: "/operations/" in str(dig(operation, "name")),
        )

    def classify_error(self, access: ConnectionConfig, response: Response, operation: str) -> Outcome | None:
        """Retry after a stale ETag. Any other conflict is permanent, and needs an operator."""
        client.discard_rejected_token(access, response)
        if client.is_concurrent_update(response):
            message = f"The service changed just before the request to {operation}. Nothing was changed."
            return retry_later_outcome(message, response, CONFLICT_RETRY_SECONDS)
        if response.status == 409:
            error_text = self.api.extract_error_text(access, response)
            message = f"Cloud Run rejected the request to {operation}: “{error_text}”. Nothing was changed."
            return rejected_outcome(
                f"{message} {CONFLICT_ADVICE}", needs_operator=True, response=response, error_text=error_text
            )
        return super().classify_error(access, response, operation)

    def review(self, access: ConnectionConfig, state: HostState[Service], goal: Goal) -> ResolvedParameters:
        """Dry-run the switch, and report the variables that it changes."""
        service = state.resource
        dry_run = self._check_traffic(access, traffic.build_traffic(service, goal))
        is_manual = dry_run.availability == UPDATES_DENIED
        if dry_run.level == "error" and not is_manual:
            return ResolvedParameters(refusals=(dry_run.message,))
        serving = [service.revisions[name] for name in state.shares]  # the revisions with a share of the traffic
        warnings = revisions.list_variable_warnings(service.revisions[goal.reference], serving)
        stays_pinned = goal.hold  # traffic will not follow new deployments, which a promotion normally resumes
        if stays_pinned and goal.action == "promote":
            warnings.append(f"{goal.label} is not the latest revision, so the service stays pinned to it.")
        if tags := service.list_tags(state.shares.keys() - {goal.reference}):
            warnings.append(
                f"The URLs of these tags still reach a replaced revision: {sanitise_text(', '.join(tags))}."
            )
        notes: list[tuple[str, str]] = [("warning" if is_manual else dry_run.level, dry_run.message)]
        notes += [("warning", text) for text in warnings]
        return ResolvedParameters(notes=tuple(notes))

    def check_access(self, access: ConnectionConfig, state: HostState[Service]) -> list[Finding]:
        """Test the permission to update the service, then dry-run an update to test its service account and images."""
        path = f"{client.get_service_path(access)}:testIamPermissions"
        body = {"permissions": [UPDATE_PERMISSION]}
        response = client.get_json(access, path, "The permission list", method="POST", body=body)
        granted = response.get("permissions") or ()
        if UPDATE_PERMISSION not in granted:
            message = f"The credentials cannot roll back: they lack {UPDATE_PERMISSION}."
            return [Finding("error", message, "scopes", may_write=False, availability=UPDATES_DENIED)]
        return [
            Finding("ok", "The credentials may update the service.", "scopes", {"id": state.resource.uid}),
            self._check_traffic(access, state.resource.traffic),
        ]

    def check_write_access(self, access: ConnectionConfig, call: ActionCall) -> Finding:
        """Dry-run the call's traffic change."""
        state = self.read_state(access)
        return self._check_traffic(access, traffic.build_traffic(state.resource, self._get_goal(state, call)))

    def list_manual_steps(self, access: ConnectionConfig, call: ActionCall, release: str) -> list[str]:
        project, region, service = (access.settings.get(name, "") for name in self.account_settings)
        command = ("gcloud", "run", "services", "update-traffic", service, "--region", region, "--project", project)
        steps = [format_run_instruction(*command, "--to-revisions", f"{release}=100")]
        if call.action != ROLLBACK.name:
            unpin = format_run_instruction(*command, "--to-latest")
            steps.append(f"Skip this unless {release} is the latest revision. {unpin}")
        return steps

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return the service's revisions page in the Google Cloud console."""
        project, region, service = (quote(access.settings.get(name, ""), safe="") for name in self.account_settings)
        return f"https://console.cloud.google.com/run/detail/{region}/{service}/revisions?project={project}"

    def _check_traffic(self, access: ConnectionConfig, targets: Sequence[Mapping[str, object]]) -> Finding:
        response = client.validate_traffic(access, targets)
        if response.ok:
            message = "Cloud Run accepted a dry run of the traffic change."
            return Finding("ok", message, "dry_run", may_write=True, availability=UPDATES_ALLOWED)
        error_text = self.api.extract_error_text(access, response)
        detail = f"({response.status}): “{error_text}”." if error_text else f"({response.status})."
        rejection = f"Cloud Run rejected a dry run of the traffic change {detail}"
        if response.status == 409 and not client.is_concurrent_update(response):
            return Finding("error", f"{rejection} {CONFLICT_ADVICE}", "dry_run", availability=UPDATES_DENIED)
        if response.status == 403:
            message = f"{rejection} Grant the roles in the provider's README."
            return Finding("error", message, "dry_run", may_write=False, availability=UPDATES_DENIED)
        if response.status in (400, 404):
            return Finding("error", rejection, "dry_run")
        return Finding("warning", f"Cloud Run could not complete a dry run of the traffic change {detail}", "dry_run")
