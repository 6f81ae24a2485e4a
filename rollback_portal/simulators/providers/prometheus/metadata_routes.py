"""Routes for series, metadata, targets, the site's alerting rule and its alert."""

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.site_metrics import build_error_rate_alert

from .parser import ParseError, Selector, parse_expression
from .rest import ROUTES, api_error, get_organisation_slug, success_response
from .series import QueryContext, iter_series, select_series

ALERT_RULE_QUERY = 'sum(rate(http_requests_total{code=~"5.."}[1m])) / sum(rate(http_requests_total[1m])) > 0.05'
__all__ = ["ROUTES"]


@ROUTES.add("GET", "/api/v1/series")
@ROUTES.add("POST", "/api/v1/series", mutates=False)
def list_series(world: World, request: Request) -> Response:
    """List the labels of every series that matches one of the selectors."""
    context = QueryContext(world, get_organisation_slug(world, request), world.now())
    selectors = request.query.get("match[]") or request.query.get("match")
    if not selectors:
        selectors = [request.form().get("match[]", "")]

    label_sets = []
    for selector_text in selectors:
        try:
            tree = parse_expression(selector_text)
        except ParseError as error:
            raise api_error(400, "bad_data", f'invalid parameter "match[]": {error}') from None
        if isinstance(tree, Selector):
            label_sets += [series.labels for series in select_series(context, tree.name, tree.matchers)]
    return success_response(world, label_sets)


@ROUTES.add("GET", "/api/v1/metadata")
def get_metadata(world: World, request: Request) -> Response:
    """Return each metric's type."""
    context = QueryContext(world, get_organisation_slug(world, request), world.now())
    type_by_metric = {
        series.labels["__name__"]: "gauge" if series.increment is None else "counter" for series in iter_series(context)
    }
    return success_response(
        world, {name: [{"type": metric_type, "help": "", "unit": ""}] for name, metric_type in type_by_metric.items()}
    )


@ROUTES.add("GET", "/api/v1/targets")
def list_targets(world: World, request: Request) -> Response:
    """List the single scrape target, with the interval from `scrape_seconds`."""
    context = QueryContext(world, get_organisation_slug(world, request), world.now())
    labels = next(iter_series(context)).labels  # the first series, `up`, has only the target's labels
    scrape_seconds = world.settings("prometheus")["scrape_seconds"]
    target_labels = {name: value for name, value in labels.items() if name != "__name__"}
    target = {
        "labels": target_labels,
        "discoveredLabels": target_labels,
        "health": "up",
        "lastError": "",
        "scrapePool": target_labels["job"],
        "scrapeInterval": f"{scrape_seconds}s",
        "scrapeUrl": f"http://{target_labels['instance']}/metrics",
        "scrapeTimeout": "10s",
    }
    return success_response(world, {"activeTargets": [target], "droppedTargets": []})


@ROUTES.add("GET", "/api/v1/rules")
def list_rules(world: World, request: Request) -> Response:
    """List the single alerting rule."""
    firing_alerts = _get_firing_alerts(world, request)
    rule = {
        "name": "HighErrorRate",
        "query": ALERT_RULE_QUERY,
        "duration": 0,
        "labels": {},
        "annotations": {},
        "health": "ok",
        "type": "alerting",
        "state": "firing" if firing_alerts else "inactive",
        "alerts": firing_alerts,
    }
    return success_response(world, {"groups": [{"name": "site", "file": "site.yml", "interval": 60, "rules": [rule]}]})


@ROUTES.add("GET", "/api/v1/alerts")
def list_alerts(world: World, request: Request) -> Response:
    """List the alert if it is firing."""
    return success_response(world, {"alerts": _get_firing_alerts(world, request)})


def _get_firing_alerts(world: World, request: Request) -> list[dict[str, object]]:
    site_alert = build_error_rate_alert(world, get_organisation_slug(world, request))
    if site_alert["status"] != "firing":
        return []
    alert_fields = {name: site_alert[name] for name in ("labels", "annotations")}
    return [{**alert_fields, "state": "firing", "activeAt": site_alert["startsAt"], "value": "1.2e-01"}]
