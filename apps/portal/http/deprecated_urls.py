"""Released URLs that have been renamed, and the middleware that keeps them working.

The URLconf and the API routers declare only the standard paths. A request for a deprecated path is rewritten before it
is resolved, so both paths share one view, with the same authentication, rate limits and errors.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from django.http import HttpRequest, HttpResponseBase
from django.utils.deprecation import MiddlewareMixin
from django.utils.encoding import escape_uri_path

from apps.core.base_path import with_base_path, without_base_path

API_ROOT = "/api/v1"
DEPRECATED_SINCE = "@1798243200"  # 2026-12-26, in the format of RFC 9745
PARAMETER_RE = re.compile(r"\{(\w+)\}")


@dataclass(frozen=True)
class DeprecatedPath:
    """A released path and its successor. `operation_ids` maps each standard `operationId` to the released one."""

    old: str
    new: str
    operation_ids: Mapping[str, str] = field(default_factory=dict)


# Relative to API_ROOT.
API_PATHS = (
    DeprecatedPath("/alarms", "/alerts", {"list_alerts": "list_alarms"}),
    DeprecatedPath("/authority", "/eligible-approvers", {"get_eligible_approvers": "get_authority"}),
    DeprecatedPath("/business-days/list", "/business-days/import", {"import_holidays": "bring_holidays"}),
    DeprecatedPath(
        "/checklist-items/{id}/ticks", "/checklist-items/{id}/completions", {"create_completion": "create_tick"}
    ),
    DeprecatedPath("/clients/list", "/clients/import", {"import_clients": "bring_clients"}),
    DeprecatedPath(
        "/connections/{id}/examinations", "/connections/{id}/check-runs", {"create_check_run": "create_examination"}
    ),
    DeprecatedPath("/covers/{id}", "/on-call-overrides/{id}", {"delete_override": "delete_cover"}),
    DeprecatedPath("/debts", "/pending-acknowledgements", {"list_pending_acknowledgements": "list_debts"}),
    DeprecatedPath(
        "/debts/{id}/acknowledgement",
        "/pending-acknowledgements/{id}/acknowledgement",
        {"acknowledge_action": "create_acknowledgement"},
    ),
    DeprecatedPath("/deployments/list", "/deployments/import", {"import_deployments": "bring_deployments"}),
    DeprecatedPath(
        "/deployments/{id}/verdict", "/deployments/{id}/status", {"set_deployment_status": "create_verdict"}
    ),
    DeprecatedPath("/drills/coming", "/drills/upcoming", {"list_upcoming_drills": "list_coming_drills"}),
    DeprecatedPath("/drills/practice", "/drills/start", {"create_drill_run": "start_drill"}),
    DeprecatedPath("/figures", "/metrics", {"get_metrics": "get_figures"}),
    DeprecatedPath("/figures/{name}/cases", "/metrics/{name}/samples", {"list_metric_samples": "list_cases"}),
    DeprecatedPath("/incidents/{id}/command", "/incidents/{id}/commander", {"assign_commander": "create_command"}),
    DeprecatedPath(
        "/incidents/{id}/counterparts",
        "/incidents/{id}/linked-incidents",
        {"list_linked_incidents": "list_counterparts", "set_linked_incident": "put_counterpart"},
    ),
    DeprecatedPath(
        "/incidents/{id}/following",
        "/incidents/{id}/subscription",
        {"create_incident_subscription": "create_following"},
    ),
    DeprecatedPath(
        "/incidents/{id}/postmortem/outside",
        "/incidents/{id}/postmortem/public",
        {"get_public_postmortem": "get_outside_postmortem"},
    ),
    DeprecatedPath(
        "/incidents/{id}/promises", "/incidents/{id}/follow-ups", {"list_incident_follow_ups": "list_promises"}
    ),
    DeprecatedPath(
        "/incidents/{id}/public-silence",
        "/incidents/{id}/status-page-exclusion",
        {"exclude_from_status_page": "create_public_silence"},
    ),
    DeprecatedPath(
        "/incidents/{id}/verdict", "/incidents/{id}/alert-classification", {"classify_alert": "create_alarm_verdict"}
    ),
    DeprecatedPath(
        "/incidents/{id}/waiting-updates", "/incidents/{id}/pending-updates", {"list_pending_updates": "list_waiting"}
    ),
    DeprecatedPath(
        "/loudness", "/mention-policy", {"get_mention_policy": "get_loudness", "set_mention_policy": "put_loudness"}
    ),
    DeprecatedPath("/occupancies", "/reservations", {"list_reservations": "list_occupancies"}),
    DeprecatedPath("/occupancies/{id}", "/reservations/{id}", {"delete_reservation": "give_environment_back"}),
    DeprecatedPath("/on-call/{duty}/covers", "/on-call/{duty}/overrides", {"create_override": "create_cover"}),
    DeprecatedPath("/people/list", "/people/import", {"import_people": "bring_people"}),
    DeprecatedPath(
        "/people/{id}/distinctions", "/people/{id}/mark-distinct", {"mark_person_distinct": "create_distinction"}
    ),
    DeprecatedPath(
        "/playbooks/{slug}/return", "/playbooks/{slug}/reinstatement", {"reinstate_playbook": "create_return"}
    ),
    DeprecatedPath(
        "/playbooks/{slug}/revisions/{number}/trial",
        "/playbooks/{slug}/revisions/{number}/dry-run",
        {"get_dry_run": "get_trial"},
    ),
    DeprecatedPath(
        "/roles/{slug}/substitutes", "/roles/{slug}/backup-approvers", {"set_backup_approvers": "set_substitutes"}
    ),
    DeprecatedPath(
        "/rollbacks/{id}/steps/{position}/adoption",
        "/rollbacks/{id}/steps/{position}/mark-done",
        {"mark_step_done": "create_adoption"},
    ),
    DeprecatedPath(
        "/rollbacks/{id}/steps/{position}/readings",
        "/rollbacks/{id}/steps/{position}/state-checks",
        {"create_state_check": "create_reading"},
    ),
    DeprecatedPath(
        "/routes",
        "/notification-rules",
        {"list_notification_rules": "list_routes", "create_notification_rule": "create_route"},
    ),
    DeprecatedPath("/routes/{id}", "/notification-rules/{id}", {"delete_notification_rule": "delete_route"}),
    DeprecatedPath("/second-factor", "/two-factor-policy", {"set_two_factor_policy": "set_second_factor"}),
    DeprecatedPath(
        "/services/{slug}/environments/{name}/occupancy",
        "/services/{slug}/environments/{name}/reservation",
        {"reserve_environment": "take_environment"},
    ),
    DeprecatedPath(
        "/services/{slug}/environments/{name}/wishes",
        "/services/{slug}/environments/{name}/reservation-requests",
        {"create_reservation_request": "ask_for_environment"},
    ),
    DeprecatedPath(
        "/waiting-updates/{id}/withdrawal",
        "/pending-updates/{id}/withdrawal",
        {"withdraw_pending_update": "create_withdrawal"},
    ),
    DeprecatedPath("/watches", "/monitors", {"list_monitors": "list_watches", "create_monitor": "create_watch"}),
    DeprecatedPath("/watches/{id}", "/monitors/{id}", {"delete_monitor": "delete_watch"}),
    DeprecatedPath(
        "/watches/{id}/agreement",
        "/monitors/{id}/pre-approval",
        {"create_pre_approval": "create_standing_agreement", "delete_pre_approval": "delete_standing_agreement"},
    ),
    DeprecatedPath(
        "/watches/{id}/triggers/{key}", "/monitors/{id}/triggers/{key}", {"update_monitor_trigger": "set_trigger_mode"}
    ),
)
PAGE_PATHS = (
    DeprecatedPath("/accounts/second-factor/", "/accounts/two-factor/"),
    DeprecatedPath(
        "/approvals/debts/{id}/acknowledgement/", "/approvals/pending-acknowledgements/{id}/acknowledgement/"
    ),
    DeprecatedPath("/authority/", "/eligible-approvers/"),
    DeprecatedPath("/checklist-items/ticks/", "/checklist-items/completions/"),
    DeprecatedPath("/checklist-items/{id}/ticks/", "/checklist-items/{id}/completions/"),
    DeprecatedPath("/connections/{id}/examinations/", "/connections/{id}/check-runs/"),
    DeprecatedPath("/deployments/list/", "/deployments/import/"),
    DeprecatedPath("/drills/of/{slug}/", "/drills/playbooks/{slug}/"),
    DeprecatedPath("/drills/of/{slug}/start/", "/drills/playbooks/{slug}/start/"),
    DeprecatedPath("/figures/", "/incident-metrics/"),
    DeprecatedPath("/figures/targets/", "/incident-metrics/targets/"),
    DeprecatedPath("/figures/{name}/", "/incident-metrics/{name}/"),
    DeprecatedPath("/incidents/new/parts/", "/incidents/new/components/"),
    DeprecatedPath("/incidents/terms/", "/incidents/settings/"),
    DeprecatedPath("/incidents/terms/clients/", "/incidents/settings/clients/"),
    DeprecatedPath("/incidents/terms/clients/list/", "/incidents/settings/clients/import/"),
    DeprecatedPath("/incidents/terms/severities/", "/incidents/settings/severities/"),
    DeprecatedPath("/incidents/{id}/command/", "/incidents/{id}/commander/"),
    DeprecatedPath("/incidents/{id}/counterparts/", "/incidents/{id}/linked-incidents/"),
    DeprecatedPath("/incidents/{id}/picture/", "/incidents/{id}/chart/"),
    DeprecatedPath("/incidents/{id}/postmortem/outside/", "/incidents/{id}/postmortem/public/"),
    DeprecatedPath("/incidents/{id}/postmortem/words/", "/incidents/{id}/postmortem/edit/"),
    DeprecatedPath("/incidents/{id}/promises/", "/incidents/{id}/follow-ups/"),
    DeprecatedPath("/incidents/{id}/public-silence/", "/incidents/{id}/status-page-exclusion/"),
    DeprecatedPath("/incidents/{id}/updates/waiting/", "/incidents/{id}/updates/pending/"),
    DeprecatedPath(
        "/incidents/{id}/updates/waiting/{update}/withdrawal/", "/incidents/{id}/updates/pending/{update}/withdrawal/"
    ),
    DeprecatedPath(
        "/incidents/{id}/updates/{update}/sendings/{rule}/", "/incidents/{id}/updates/{update}/deliveries/{rule}/"
    ),
    DeprecatedPath("/incidents/{id}/verdict/", "/incidents/{id}/alert-classification/"),
    DeprecatedPath("/now/waiting/", "/now/pending-actions/"),
    DeprecatedPath("/occupancies/{id}/end/", "/reservations/{id}/end/"),
    DeprecatedPath("/people/access/second-factor/", "/people/access/two-factor/"),
    DeprecatedPath("/people/holidays/list/", "/people/holidays/import/"),
    DeprecatedPath("/people/list/", "/people/import/"),
    DeprecatedPath("/people/on-call/covers/{id}/end/", "/people/on-call/overrides/{id}/end/"),
    DeprecatedPath("/people/on-call/{duty}/covers/", "/people/on-call/{duty}/overrides/"),
    DeprecatedPath("/people/roles/{slug}/substitutes/", "/people/roles/{slug}/backup-approvers/"),
    DeprecatedPath("/people/{id}/distinctions/", "/people/{id}/mark-distinct/"),
    DeprecatedPath("/playbooks/{slug}/draft/parts/{section}/", "/playbooks/{slug}/draft/sections/{section}/"),
    DeprecatedPath("/playbooks/{slug}/draft/steps/return/", "/playbooks/{slug}/draft/steps/restore/"),
    DeprecatedPath("/playbooks/{slug}/draft/steps/{position}/place/", "/playbooks/{slug}/draft/steps/{position}/move/"),
    DeprecatedPath("/playbooks/{slug}/return/", "/playbooks/{slug}/reinstatement/"),
    DeprecatedPath("/playbooks/{slug}/revisions/{number}/disposal/", "/playbooks/{slug}/revisions/{number}/discard/"),
    DeprecatedPath("/playbooks/{slug}/revisions/{number}/paper/", "/playbooks/{slug}/revisions/{number}/print/"),
    DeprecatedPath("/profile/notifications/trials/", "/profile/notifications/test/"),
    DeprecatedPath("/profile/second-factor/", "/profile/two-factor/"),
    DeprecatedPath("/rollbacks/forward/{environment}/", "/rollbacks/roll-forward/{environment}/"),
    DeprecatedPath("/rollbacks/trials/{slug}/", "/rollbacks/dry-runs/{slug}/"),
    DeprecatedPath("/rollbacks/{id}/ballot/", "/rollbacks/{id}/approval-form/"),
    DeprecatedPath("/rollbacks/{id}/deeds/", "/rollbacks/{id}/actions/"),
    DeprecatedPath("/rollbacks/{id}/measured/", "/rollbacks/{id}/metrics/"),
    DeprecatedPath("/rollbacks/{id}/seen/", "/rollbacks/{id}/health/"),
    DeprecatedPath("/rollbacks/{id}/steps/{position}/readings/", "/rollbacks/{id}/steps/{position}/state-checks/"),
    DeprecatedPath("/routes/", "/notification-rules/"),
    DeprecatedPath("/routes/groups/{id}/", "/notification-rules/groups/{id}/"),
    DeprecatedPath("/routes/loudness/", "/notification-rules/mention-policy/"),
    DeprecatedPath("/routes/{id}/retirement/", "/notification-rules/{id}/removal/"),
    DeprecatedPath("/rules/working-alone/", "/rules/self-approval/"),
    DeprecatedPath("/s/{token}/mails", "/s/{token}/subscribe"),
    DeprecatedPath(
        "/services/{slug}/{name}/deployments/{id}/verdict/", "/services/{slug}/{name}/deployments/{id}/status/"
    ),
    DeprecatedPath("/services/{slug}/{name}/looks/", "/services/{slug}/{name}/sync/"),
    DeprecatedPath("/services/{slug}/{name}/occupancy/", "/services/{slug}/{name}/reservation/"),
    DeprecatedPath("/services/{slug}/{name}/wishes/", "/services/{slug}/{name}/reservation-requests/"),
    DeprecatedPath("/signals/", "/automatic-rollbacks/"),
    DeprecatedPath("/signals/rules/", "/automatic-rollbacks/alert-rules/"),
    DeprecatedPath("/signals/rules/{id}/retirement/", "/automatic-rollbacks/alert-rules/{id}/removal/"),
    DeprecatedPath("/signals/user-reports/", "/automatic-rollbacks/user-reports/"),
    DeprecatedPath("/signals/watches/", "/automatic-rollbacks/monitors/"),
    DeprecatedPath("/signals/watches/{id}/agreement/", "/automatic-rollbacks/monitors/{id}/pre-approval/"),
    DeprecatedPath("/signals/watches/{id}/ending/", "/automatic-rollbacks/monitors/{id}/removal/"),
    DeprecatedPath("/signals/watches/{id}/modes/", "/automatic-rollbacks/monitors/{id}/modes/"),
    DeprecatedPath("/signals/watches/{id}/revocation/", "/automatic-rollbacks/monitors/{id}/revocation/"),
    DeprecatedPath("/start/places/", "/start/resources/"),
    DeprecatedPath("/status/{slug}/mails/", "/status/{slug}/subscribe/"),
    DeprecatedPath("/status/{slug}/notice.json", "/status/{slug}/banner.json"),
    DeprecatedPath("/subscriptions/{token}/agreement", "/subscriptions/{token}/confirmation"),
)


class PathRewriter:
    """Translates paths from one template to another, keeping the values of their parameters."""

    def __init__(self, templates: Mapping[str, str]) -> None:
        self._rules = [(_compile_template(source), target) for source, target in templates.items()]

    def rewrite(self, path: str) -> str | None:
        """Return the translation by the first matching template, or None."""
        for pattern, target in self._rules:
            if match := pattern.fullmatch(path):
                return target.format_map(match.groupdict())
        return None


def _compile_template(template: str) -> re.Pattern[str]:
    return re.compile(PARAMETER_RE.sub(r"(?P<\1>[^/]+)", template.replace(".", r"\.")))


TO_STANDARD = PathRewriter(
    {API_ROOT + path.old: API_ROOT + path.new for path in API_PATHS}
    | {path.old: path.new for path in PAGE_PATHS}
    # Without the trailing slash, CommonMiddleware redirects to the standard URL.
    | {path.old.removesuffix("/"): path.new.removesuffix("/") for path in PAGE_PATHS}
)
TO_RELEASED = PathRewriter({API_ROOT + path.new: API_ROOT + path.old for path in API_PATHS})


class DeprecatedUrlMiddleware(MiddlewareMixin):
    """Serves a deprecated path with its successor's view. Must precede all middleware that reads the path."""

    def process_request(self, request: Any) -> None:
        """Rewrite the old path of a renamed URL to its new one."""
        script_name = request.path.removesuffix(request.path_info)
        if new_path := TO_STANDARD.rewrite(without_base_path(request.path_info)):
            request.path_info = with_base_path(new_path)
            request.path = script_name + request.path_info
            request.uses_deprecated_path = True
        if "Idempotency-Key" not in request.headers:
            return
        # Idempotency keys are stored under the old path, so that a retry is recognised whichever path it uses.
        if old_path := TO_RELEASED.rewrite(without_base_path(request.path_info)):
            request.released_path = script_name + with_base_path(old_path)

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        """Add the `Deprecation` header and a link to the successor."""
        if getattr(request, "uses_deprecated_path", False):
            link = f'<{escape_uri_path(request.path)}>; rel="successor-version"'
            response["Deprecation"] = DEPRECATED_SINCE
            if response.has_header("Link"):
                link = f"{response['Link']}, {link}"
            response["Link"] = link
        return response


def add_deprecated_operations(document: dict[str, Any]) -> None:
    """Add each deprecated API path to the OpenAPI document, as a copy of its successor with the old operation IDs."""
    api_root = with_base_path(API_ROOT)
    for path in API_PATHS:
        current_operations = document["paths"][api_root + path.new]
        deprecated_operations = {}
        for method, operation in current_operations.items():
            if old_operation_id := path.operation_ids.get(operation["operationId"]):
                deprecated_operations[method] = {
                    **copy.deepcopy(operation),
                    "operationId": old_operation_id,
                    "description": f"Deprecated. Use `{method.upper()} {API_ROOT}{path.new}`.",
                    "deprecated": True,
                }
        document["paths"][api_root + path.old] = deprecated_operations
