"""Simulated LaunchDarkly endpoints for reading and updating flags."""

import copy
from typing import Any
from urllib.parse import urlencode

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import Page

from . import serializers
from .account import build_api_error, get_account_slug, require_account, require_flag
from .patches import SEMANTIC_PATCH_MODEL, get_comment, parse_json_patch, parse_semantic_patch
from .seed import ENVIRONMENTS

ROUTES = Routes()


@ROUTES.add("GET", "/api/v2/flags/{project}")
def list_flags(world: World, request: Request, project: str) -> Response:
    """List a page of flags. As in API version 20240415, a flag lists only the environments that were requested."""
    environments = _get_filter_values(request, "env", "filterEnv")
    tags = _get_filter_values(request, "tag", "tags")
    flags = require_account(world, request, project)["flags"]
    matches = [flag for flag in flags.values() if tags.issubset(flag["tags"])]

    limit = request.int_query_param("limit", 20)
    page = Page(matches, request.int_query_param("offset", 0), limit)
    links = {"self": serializers.build_link(request.path)}
    if page.has_next:
        links["next"] = serializers.build_link(_build_page_url(request, page.next_offset))
    if page.offset:
        links["prev"] = serializers.build_link(_build_page_url(request, page.previous_offset))
    items = [serializers.serialize_flag(record, environments) for record in page.items]
    return json_response(200, {"items": items, "totalCount": len(matches), "_links": links})


@ROUTES.add("GET", "/api/v2/flags/{project}/{flag}")
def get_flag(world: World, request: Request, project: str, flag: str) -> Response:
    record = require_flag(world, request, project, flag)
    environments = set(request.query.get("env") or ENVIRONMENTS)
    return json_response(200, serializers.serialize_flag(record, environments))


@ROUTES.add("PATCH", "/api/v2/flags/{project}/{flag}")
def patch_flag(world: World, request: Request, project: str, flag: str) -> Response:
    """Apply a semantic patch or a JSON Patch atomically."""
    record = require_flag(world, request, project, flag)
    body = request.json()
    if SEMANTIC_PATCH_MODEL in request.headers.get("content-type", ""):
        environment, changes = parse_semantic_patch(body)
    else:
        environment, changes = parse_json_patch(body, serializers.serialize_flag(record, set(ENVIRONMENTS)))

    settings = world.settings("launchdarkly")
    if environment not in record["environments"]:
        raise build_api_error(400, f"Unknown environment key {environment}")
    has_approval_tag = any(tag in record["tags"] for tag in settings.get("approval_tags", []))
    if settings["requires_approval"] or has_approval_tag:
        raise build_api_error(405, f"Updating this flag in {environment} requires approval (action updateOn).")
    has_scheduled_change = record["key"] in settings.get("scheduled", [])
    if has_scheduled_change and request.query_param("ignoreConflicts") != "true":
        raise build_api_error(400, "This change conflicts with a pending scheduled change or approval request.")
    if settings["conflicts"] > 0:  # the number of requests that are still to fail with a simulated conflict
        settings["conflicts"] -= 1
        raise build_api_error(409, "The flag was modified concurrently. Try again.")

    if request.query_param("dryRun") != "true":
        account = get_account_slug(world, request) or ""
        change_settings(world, request, account, record, environment, changes, get_comment(body))
    return json_response(200, serializers.serialize_flag(record, set(ENVIRONMENTS)))


@ROUTES.add("GET", "/api/v2/projects/{project}/flags/{flag}/environments/{environment}/scheduled-changes")
def list_scheduled_changes(world: World, request: Request, project: str, flag: str, environment: str) -> Response:
    """Return a change that turns the flag on in an hour, if the `scheduled` setting lists the flag."""
    record = require_flag(world, request, project, flag)
    is_scheduled = record["key"] in world.settings("launchdarkly").get("scheduled", [])
    items = [serializers.serialize_scheduled_change(record, world.now_ms() + 3_600_000)] if is_scheduled else []
    return json_response(200, {"items": items, "_links": {"self": serializers.build_link(request.path)}})


@ROUTES.add("GET", "/api/v2/flag-status/{project}/{flag}")
def get_flag_status(world: World, request: Request, project: str, flag: str) -> Response:
    """Return whether the flag is being evaluated."""
    return json_response(200, serializers.serialize_flag_status(require_flag(world, request, project, flag)))


def change_settings(
    world: World,
    request: Request | None,
    account: str,
    flag: dict[str, Any],
    environment: str,
    updates: dict[str, object],
    comment: str,
) -> None:
    """Update a flag in one environment. The audit log is written only if something changed.

    `request` is None for a change that simulates the LaunchDarkly UI instead of an API call.
    """
    previous = copy.deepcopy(flag)
    flag_settings = flag["environments"][environment]
    has_changes = any(flag_settings.get(name) != value for name, value in updates.items())
    flag_settings.update(updates)
    bumps_version_on_every_write = world.settings("launchdarkly")["version_on_no_change"]
    if has_changes or bumps_version_on_every_write:
        flag_settings["version"] += 1
        flag["_version"] += 1
        flag_settings["lastModified"] = world.now_ms()
    if not has_changes:
        return
    if request is not None:
        request.record_effect("flag", flag=flag["key"], environment=environment, **updates)
    _write_audit(world, account, flag, environment, comment, previous)


def _write_audit(
    world: World, account: str, flag: dict[str, Any], environment: str, comment: str, previous: dict[str, Any]
) -> None:
    """Append an audit log entry for the change from `previous` to `flag`. IDs are sequential hexadecimal numbers."""
    audit = world.state("launchdarkly")["audit"]
    resource = f"proj/{flag['project']}:env/{environment}:flag/{flag['key']}"
    was_on = previous["environments"][environment]["on"]
    is_on = flag["environments"][environment]["on"]
    if was_on == is_on:
        verb = "updated the targeting of the flag"
    else:
        verb = "turned on the flag" if is_on else "turned off the flag"
    next_id = int(audit[-1]["_id"], 16) + 1 if audit else 0
    audit.append(
        {
            "_id": f"{next_id:024x}",
            "date": world.now_ms(),
            "kind": "flag",
            "name": flag["name"],
            "titleVerb": verb,
            "comment": comment,
            "accesses": [{"action": "updateOn", "resource": resource}],
            "account": account,
            "previousVersion": serializers.serialize_flag(previous, {environment}),
            "currentVersion": serializers.serialize_flag(copy.deepcopy(flag), {environment}),
            "target": {"name": flag["name"], "resources": [resource]},
        }
    )


def _get_filter_values(request: Request, param_name: str, filter_name: str) -> set[str]:
    """Return a filter's values from both of its notations, such as `?tag=a&tag=b` and `?filter=tags:a+b`."""
    values = set(request.query.get(param_name, []))
    for term in request.query_param("filter").split(","):
        name, _, value = term.partition(":")
        if name == filter_name:
            values |= set(value.split("+"))
    return values


def _build_page_url(request: Request, offset: int) -> str:
    query = {name: values for name, values in request.query.items() if name != "offset"}
    return f"{request.path}?{urlencode({**query, 'offset': [str(offset)]}, doseq=True)}"
