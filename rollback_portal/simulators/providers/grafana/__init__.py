"""The Grafana simulator: a health endpoint and signed contact point notifications.

Settings: `database` ("ok").

Control action: `notification` {organisation, secret, stamped?} → {headers, body} returns the notification that would be
sent now, with a timestamp if `stamped` is set. The HighErrorRate alert fires while more than 5 % of the requests in the
last minutes fail.
"""

import hashlib
import hmac
import json
import time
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
from rollback_portal.simulators.shared.organisations import Organisation
from rollback_portal.simulators.shared.site_metrics import build_error_rate_alert

ROUTES = Routes()


def build_initial_state(epoch: float) -> State:
    """Return the initial state, which holds only the simulator's settings."""
    return {"simulation": default_settings(database="ok")}


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {},
        "credentials": {"webhook_secret": f"grafana-simulated-{organisation.slug}"},
        "objects": {"alert": "HighErrorRate"},
    }


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error response in Grafana's format."""
    return error.to_response({"message": error.message, "traceID": ""})


@ROUTES.add("GET", "/api/health")
def get_health(world: World, request: Request) -> Response:
    """Return the version and the database status."""
    database_status = world.settings("grafana")["database"]
    return json_response(
        200 if database_status == "ok" else 503,
        {"commit": "simulated", "database": database_status, "version": "12.1.0"},
    )


def build_notification(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: return the headers and body of the signed notification that would be sent now."""
    body = json.dumps(_build_payload(world, params["organisation"]))
    includes_timestamp = params.get("stamped")  # Grafana can optionally sign the time together with the body
    timestamp = str(int(time.time())) if includes_timestamp else ""
    signed_content = f"{timestamp}:{body}" if timestamp else body
    signature = hmac.new(params["secret"].encode(), signed_content.encode(), hashlib.sha256).hexdigest()
    headers = {"X-Grafana-Alerting-Signature": signature, "Content-Type": "application/json"}
    if timestamp:
        headers["X-Grafana-Alerting-Timestamp"] = timestamp
    return {"headers": headers, "body": body}


def _build_payload(world: World, slug: str) -> dict[str, object]:
    """Build Grafana's webhook payload for the current state of an organisation's error rate alert."""
    current_alert = build_error_rate_alert(world, slug)
    alert_name = current_alert["labels"]["alertname"]
    base_url = "https://grafana.example"
    grafana_fields = {"silenceURL": f"{base_url}/silence", "dashboardURL": "", "panelURL": "", "values": {"A": 12.1}}
    return {
        "receiver": "rollback-portal",
        "status": current_alert["status"],
        "alerts": [{**current_alert, **grafana_fields, "valueString": "[ var='A' value=12.1 ]"}],
        "groupLabels": {"alertname": alert_name},
        "commonLabels": current_alert["labels"],
        "commonAnnotations": current_alert["annotations"],
        "externalURL": f"{base_url}/",
        "version": "1",
        "groupKey": f'{{}}:{{alertname="{alert_name}"}}',
        "truncatedAlerts": 0,
        "orgId": 1,
        "title": f"[{current_alert['status'].upper()}:1] {alert_name}",
        "state": "alerting" if current_alert["status"] == "firing" else "ok",
        "message": current_alert["annotations"]["summary"],
    }


SIMULATOR = Simulator(
    "grafana",
    ROUTES,
    build_initial_state,
    describe_connection,
    build_error_response,
    control_actions={"notification": build_notification},
)
