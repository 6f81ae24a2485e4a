"""Convex simulator endpoints for snapshots: export, download, multipart upload and confirmation."""

import json
from base64 import b64decode, b64encode
from io import BytesIO
from typing import Any
from zipfile import BadZipFile, ZipFile

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import api_error, require_deployment, require_operation
from .seed import Deployment

ROUTES = Routes()


@ROUTES.add("POST", "/api/export/request/zip")
def request_export(world: World, request: Request) -> Response:
    deployment = require_deployment(world, request)
    require_operation(world, "CreateBackups")
    start_export(world, deployment, "snapshotExport")
    request.record_effect("export", organisation=deployment["organisation"])
    return json_response(200, None)


def start_export(world: World, deployment: Deployment, requestor: str) -> None:
    """Start an export or a dashboard backup. Only one may run at a time."""
    if any(export["state"] != "completed" for export in deployment["exports"]):
        raise api_error(400, "ExportInProgress", "There is already an export requested or in progress.")
    now = world.now()
    deployment["exports"].append(
        {
            "name": str(int(now * 1_000_000) * 1000),  # the time in nanoseconds, to microsecond precision
            "requestor": requestor,
            "requested": now,
            "due": now + world.settings("convex")["export_seconds"],
            "state": "in_progress",
            "tables": {name: list(rows) for name, rows in deployment["tables"].items()},
        }
    )


@ROUTES.add("GET", "/api/export/zip/{stamp}")
def download_export(world: World, request: Request, stamp: str) -> Response:
    """Return the ZIP file of a completed export or dashboard backup."""
    require_operation(world, "DownloadBackups")
    for export in require_deployment(world, request)["exports"]:
        if export["name"] == stamp and export["state"] == "completed":
            disposition = {"content-disposition": f"attachment; filename=snapshot_{stamp}.zip"}
            return Response(200, pack_snapshot(export["tables"]), {"content-type": "application/zip", **disposition})
    raise api_error(404, "ExportNotFound", f"The requested export {stamp} was not found.")


@ROUTES.add("POST", "/api/import/start_upload")
def start_upload(world: World, request: Request) -> Response:
    require_deployment(world, request)
    require_operation(world, "ImportBackups")
    uploads = world.state("convex")["uploads"]
    token = f"upload{len(uploads) + 1}"
    uploads[token] = {}
    world.save("convex")
    return json_response(200, {"uploadToken": token})


@ROUTES.add("POST", "/api/import/upload_part")
def upload_part(world: World, request: Request) -> Response:
    require_deployment(world, request)
    token = request.query_param("uploadToken")
    part_number = request.int_query_param("partNumber", 0)
    parts = world.state("convex")["uploads"].get(token)
    if parts is None or not 1 <= part_number < 10_000:
        raise api_error(400, "InvalidUpload", "Unknown upload or part.")
    parts[str(part_number)] = b64encode(request.body).decode()
    world.save("convex")
    return json_response(200, f"{token}-{part_number}")


@ROUTES.add("POST", "/api/import/finish_upload")
def finish_upload(world: World, request: Request) -> Response:
    """Join and parse the uploaded parts. Nothing changes until the import is confirmed."""
    deployment = require_deployment(world, request)
    body = request.json_object()
    parts = world.state("convex")["uploads"].pop(body.get("uploadToken"), None)
    import_options = body.get("import") or {}
    if parts is None or import_options.get("mode") not in ("requireEmpty", "append", "replace", "replaceAll"):
        raise api_error(400, "InvalidUpload", "Unknown upload or import mode.")
    part_numbers = sorted(parts, key=int)
    expected_tokens = [f"{body['uploadToken']}-{part_number}" for part_number in part_numbers]
    if body.get("partTokens") != expected_tokens:
        raise api_error(400, "InvalidUpload", "The part tokens do not match the uploaded parts.")

    content = b"".join(b64decode(parts[part_number]) for part_number in part_numbers)
    import_job = {
        "id": f"i17{len(deployment['imports'])}",  # an arbitrary prefix and a sequence number
        "at": float(world.now_ms()),
        "mode": import_options["mode"],
        "due": 0,  # the completion time, which is set when the import is confirmed
        "tables": {},
    }
    try:
        import_job |= {"state": "waiting_for_confirmation", "tables": unpack_snapshot(content)}
    except (BadZipFile, ValueError) as error:
        import_job |= {"state": "failed", "error": f"Not a valid ZIP file: {error}"}
    if world.settings("convex")["parse_fails"]:  # an injected failure
        import_job |= {"state": "failed", "error": "Duplicate _id in table users"}
    deployment["imports"].append(import_job)
    world.save("convex")
    return json_response(200, {"importId": import_job["id"]})


@ROUTES.add("POST", "/api/perform_import")
def perform_import(world: World, request: Request) -> Response:
    """Confirm an import that is awaiting confirmation."""
    deployment = require_deployment(world, request)
    for import_job in deployment["imports"]:
        is_requested = import_job["id"] == request.json_object().get("importId")
        if is_requested and import_job["state"] == "waiting_for_confirmation":
            completes_at = world.now() + world.settings("convex")["import_seconds"]
            import_job |= {"state": "in_progress", "due": completes_at}
            request.record_effect("import", organisation=deployment["organisation"], mode=import_job["mode"])
            return json_response(200, None)
    raise api_error(400, "ImportNotWaiting", "The import is not waiting for confirmation.")


def pack_snapshot(tables: dict[str, list[Any]]) -> bytes:
    """Return a snapshot in Convex's format: a ZIP with one JSON Lines file per table."""
    file = BytesIO()
    with ZipFile(file, "w") as archive:
        archive.writestr("_tables/documents.jsonl", "\n".join(json.dumps({"name": name}) for name in tables))
        for name, rows in tables.items():
            archive.writestr(f"{name}/documents.jsonl", "\n".join(json.dumps(row) for row in rows))
    return file.getvalue()


def unpack_snapshot(content: bytes) -> dict[str, list[object]]:
    """Return the tables of a snapshot. Raises BadZipFile or ValueError."""
    tables: dict[str, list[object]] = {}
    with ZipFile(BytesIO(content)) as archive:
        for path in archive.namelist():
            table_name, _, file_name = path.partition("/")
            is_system_table = table_name.startswith("_")
            if file_name == "documents.jsonl" and not is_system_table:
                tables[table_name] = [json.loads(line) for line in archive.read(path).decode().splitlines() if line]
    return tables
