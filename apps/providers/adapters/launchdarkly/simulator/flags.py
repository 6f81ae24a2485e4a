"""Flags: read and turned."""

import copy
from typing import Any
from urllib.parse import urlencode

from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import serializers
from .account import account_of, account_slug, flag_of, refused
from .patches import SEMANTIC, comment, patched, semantic
from .seed import ENVIRONMENTS

ROUTES = Routes()


@ROUTES.add("GET", "/api/v2/flags/{project}")
def flags(world: World, request: Request, project: str) -> Response:
    """A page of flags; `environments` are shown only where asked for, as in version 20240415."""
    wanted, tags = _filters(request)
    every = [f for f in account_of(world, request, project)["flags"].values() if tags <= set(f["tags"])]
    limit, offset = request.number("limit", 20), request.number("offset", 0)
    links = {"self": serializers.link(request.path)}
    if offset + limit < len(every):
        links["next"] = serializers.link(_page(request, offset + limit))
    if offset:
        links["prev"] = serializers.link(_page(request, max(0, offset - limit)))
    items = [serializers.flag(record, wanted) for record in every[offset : offset + limit]]
    return answer(200, {"items": items, "totalCount": len(every), "_links": links})


@ROUTES.add("GET", "/api/v2/flags/{project}/{flag}")
def flag(world: World, request: Request, project: str, flag: str) -> Response:
    """One flag with its environments."""
    record = flag_of(world, request, project, flag)
    return answer(200, serializers.flag(record, set(request.query.get("env", [])) or set(ENVIRONMENTS)))


@ROUTES.add("PATCH", "/api/v2/flags/{project}/{flag}")
def change(world: World, request: Request, project: str, flag: str) -> Response:
    """Semantic patch (all instructions or none) or JSON Patch of `on`."""
    record = flag_of(world, request, project, flag)
    body = request.json()
    if SEMANTIC in request.headers.get("content-type", ""):
        where, wanted = semantic(body)
    else:
        where, wanted = patched(body, serializers.flag(record, set(ENVIRONMENTS)))
    settings = world.settings("launchdarkly")
    if where not in record["environments"]:
        raise refused(400, f"Unknown environment key {where}")
    if settings["requires_approval"] or set(record["tags"]) & set(settings.get("approval_tags", [])):
        raise refused(405, f"Updating this flag in {where} requires approval (action updateOn).")
    if record["key"] in settings.get("scheduled", []) and request.first("ignoreConflicts") != "true":
        raise refused(400, "This change conflicts with a pending scheduled change or approval request.")
    if settings["conflicts"] > 0:
        settings["conflicts"] -= 1
        raise refused(409, "The flag was changed by somebody else in the meantime. Try again.")
    if request.first("dryRun") != "true":
        change_settings(world, request, account_slug(world, request) or "", record, where, wanted, comment(body))
    return answer(200, serializers.flag(record, set(ENVIRONMENTS)))


@ROUTES.add("GET", "/api/v2/projects/{project}/flags/{flag}/environments/{environment}/scheduled-changes")
def scheduled(world: World, request: Request, project: str, flag: str, environment: str) -> Response:
    """Changes that wait for their time: one that turns the flag on in an hour, where the settings name the flag."""
    record = flag_of(world, request, project, flag)
    waits = record["key"] in world.settings("launchdarkly").get("scheduled", [])
    items = [serializers.scheduled(record, world.now_ms() + 3_600_000)] if waits else []
    return answer(200, {"items": items, "_links": {"self": serializers.link(request.path)}})


@ROUTES.add("GET", "/api/v2/flag-status/{project}/{flag}")
def status(world: World, request: Request, project: str, flag: str) -> Response:
    """Whether anybody evaluates the flag."""
    return answer(200, serializers.status(flag_of(world, request, project, flag)))


def change_settings(
    world: World,
    request: Request | None,
    account: str,
    flag: dict[str, Any],
    where: str,
    wanted: dict[str, Any],
    comment: str,
) -> None:
    """Sets parts of the flag in one environment and writes the audit log; nothing happens when it is so already."""
    place, before = flag["environments"][where], copy.deepcopy(flag)
    changes = any(place.get(name) != value for name, value in wanted.items())
    place.update(wanted)
    if changes or world.settings("launchdarkly")["version_on_no_change"]:
        place["version"] += 1
        flag["_version"] += 1
        place["lastModified"] = world.now_ms()
    if changes and request is not None:
        request.effect("flag", flag=flag["key"], environment=where, **{name: place[name] for name in wanted})
    if changes:
        _write_audit(world, account, flag, where, comment, before)


def _write_audit(
    world: World, account: str, flag: dict[str, Any], where: str, comment: str, before: dict[str, Any]
) -> None:
    audit = world.state("launchdarkly")["audit"]
    resource = f"proj/{flag['project']}:env/{where}:flag/{flag['key']}"
    was, is_on = (one["environments"][where]["on"] for one in (before, flag))
    verb = f"turned {'on' if is_on else 'off'} the flag" if was != is_on else "updated the targeting of the flag"
    audit.append(
        {
            "_id": f"{int(audit[-1]['_id'], 16) + 1 if audit else 0:024x}",
            "date": world.now_ms(),
            "kind": "flag",
            "name": flag["name"],
            "titleVerb": verb,
            "comment": comment,
            "accesses": [{"action": "updateOn", "resource": resource}],
            "account": account,
            "previousVersion": serializers.flag(before, {where}),
            "currentVersion": serializers.flag(copy.deepcopy(flag), {where}),
            "target": {"name": flag["name"], "resources": [resource]},
        }
    )


def _filters(request: Request) -> tuple[set[str], set[str]]:
    """Environments to show and tags to have, from `env`, `tag` and `filter`."""
    environments, tags = set(request.query.get("env", [])), set(request.query.get("tag", []))
    for part in request.first("filter").split(","):
        name, _, value = part.partition(":")
        if name == "filterEnv":
            environments |= set(value.split("+"))
        if name == "tags":
            tags |= set(value.split("+"))
    return environments, tags


def _page(request: Request, offset: int) -> str:
    query = {name: values for name, values in request.query.items() if name != "offset"}
    return f"{request.path}?{urlencode({**query, 'offset': [str(offset)]}, doseq=True)}"
