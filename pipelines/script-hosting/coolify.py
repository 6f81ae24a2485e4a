#!/usr/bin/env python3
"""Script hosting for an application that Coolify builds from Git. A release is a commit whose image is on the server.

UNTESTED: this follows Coolify's published API, but has never run against Coolify. Run a drill before you rely on it.

$COOLIFY_TOKEN needs the `read` and `deploy` permissions. Coolify reports the running image only if the container is
named $APPLICATION_UUID, so enable consistent container names for the application, and set no custom name.
"""

import json
import os
import re
import sys
import time
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

COMMIT_RE = re.compile(r"[0-9a-f]{40}")
REQUEST_TIMEOUT_SECONDS = 15
POLL_SECONDS = 3


def call_api(path: str, body: dict[str, str] | None = None) -> Any:
    """Return the JSON response to a GET request, or to a POST request if there is a body."""
    url = f"{os.environ['COOLIFY_URL'].rstrip('/')}/api/v1/{path}"
    headers = {"Accept": "application/json", "Content-Type": "application/json"}
    request = Request(url, json.dumps(body).encode() if body else None, headers)  # noqa: S310 # the administrator's URL
    request.add_unredirected_header("Authorization", f"Bearer {os.environ['COOLIFY_TOKEN']}")
    try:
        with urlopen(request, timeout=REQUEST_TIMEOUT_SECONDS) as response:  # noqa: S310
            return json.load(response)
    except HTTPError as error:
        sys.exit(f"Coolify returned {error.code} for {path}: {error.read(500).decode(errors='replace')}")


def fetch_images() -> Any:
    return call_api(f"applications/{os.environ['APPLICATION_UUID']}/rollback-images")


def roll_back(commit: str) -> None:
    """Queue the deployment and wait for its end. The runner's `timeout_seconds` limits the wait."""
    response = call_api(f"applications/{os.environ['APPLICATION_UUID']}/rollback", {"commit": commit})
    if "deployment_uuid" not in response:  # a skipped deployment also returns 200
        sys.exit(f"Coolify queued no deployment: {response['message']}")
    path = f"deployments/{response['deployment_uuid']}"
    while (status := call_api(path)["status"]) in ("queued", "in_progress"):
        time.sleep(POLL_SECONDS)
    if status != "finished":
        sys.exit(f"The deployment ended as {status}. Read its log in Coolify.")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["list"]:
            print(*(image["tag"] for image in fetch_images()["images"] if COMMIT_RE.fullmatch(image["tag"])), sep="\n")
        case ["current"]:
            print(fetch_images()["current"] or "")
        case ["rollback", commit]:
            roll_back(commit)
        case _:
            sys.exit(f"Usage: {sys.argv[0]} list | current | rollback COMMIT")
