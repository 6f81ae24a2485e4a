"""Alertmanager simulator: status endpoints, one alert per customer site, and notification payloads.

Settings: `cluster` ("ready"). Control action: `notification` {organisation, secret, reason?} → {headers, body}, the
notification that would be sent now. The HighErrorRate alert fires while more than 5% of recent requests fail.
"""

import json
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    ErrorDetails,
    Simulator,
    State,
    World,
    default_settings,
)
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation
from rollback_portal.simulators.shared.site_metrics import build_error_rate_alert

ROUTES = Routes()


def build_initial_state(epoch: float) -> State:
    return {"simulation": default_settings(cluster="ready")}


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {},
        "credentials": {"webhook_secret": f"alertmanager-simulated-{organisation.slug}"},
        "objects": {"alert": "HighErrorRate"},
    }


def build_error_response(error: ErrorDetails) -> Response:
    """Return the error message as a JSON string."""
    return error.to_response(error.message)


@ROUTES.add("GET", "/api/v2/status")
def get_status(world: World, request: Request) -> Response:
    """Return the version and cluster status."""
    cluster = {"name": "simulated", "status": world.settings("alertmanager")["cluster"], "peers": []}
    return json_response(200, {"cluster": cluster, "versionInfo": {"version": "0.28.1"}, "config": {"original": ""}})


@ROUTES.add("GET", "/-/healthy")
@ROUTES.add("GET", "/-/ready")
def health_check(world: World, request: Request) -> Response:
    return Response(200, b"OK", {"content-type": "text/plain"})


@ROUTES.add("GET", "/api/v2/alerts")
def list_alerts(world: World, request: Request) -> Response:
    """Return all firing alerts."""
    alerts = [build_error_rate_alert(world, organisation.slug) for organisation in ORGANISATIONS]
    active_status = {"state": "active", "silencedBy": [], "inhibitedBy": []}
    firing_alerts = [{**alert, "status": active_status} for alert in alerts if alert["status"] == "firing"]
    return json_response(200, firing_alerts)


def build_notification(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: return the headers and body of the notification that would be sent now."""
    site_alert = build_error_rate_alert(world, params["organisation"])
    labels = {"alertname": site_alert["labels"]["alertname"]}
    body = {
        "version": "4",
        "groupKey": f'{{}}:{{alertname="{labels["alertname"]}"}}',  # {}:{alertname="NAME"}
        "truncatedAlerts": 0,
        "status": site_alert["status"],
        "receiver": "rollback-portal",
        "groupLabels": labels,
        "commonLabels": site_alert["labels"],
        "commonAnnotations": site_alert["annotations"],
        "externalURL": "http://alertmanager.example:9093",
        "notification_reason": params.get("reason", "first notification"),
        "alerts": [site_alert],
    }
    headers = {"Authorization": f"Bearer {params['secret']}", "Content-Type": "application/json"}
    return {"headers": headers, "body": json.dumps(body)}


SIMULATOR = Simulator(
    "alertmanager",
    ROUTES,
    build_initial_state,
    describe_connection,
    build_error_response,
    control_actions={"notification": build_notification},
)
