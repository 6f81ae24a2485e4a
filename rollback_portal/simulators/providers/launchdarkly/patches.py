"""Parse the two PATCH formats: semantic patch and JSON Patch."""

from typing import NamedTuple

from .account import build_api_error

SEMANTIC_PATCH_MODEL = "domain-model=launchdarkly.semanticpatch"


PATCHABLE_FIELDS = ("on", "fallthrough", "rules", "targets", "contextTargets", "prerequisites", "offVariation")


class FlagPatch(NamedTuple):
    """New values for the settings of one of a flag's environments."""

    environment: str
    changes: dict[str, object]


def parse_semantic_patch(body: object) -> FlagPatch:
    """Parse a semantic patch. Aborts with 400 if it is invalid."""
    if not isinstance(body, dict) or not _is_non_empty_list(body.get("instructions")):
        raise build_api_error(400, "instructions are required")
    if unknown_fields := sorted(set(body) - {"comment", "environmentKey", "instructions"}):
        raise build_api_error(400, f"Unknown field {unknown_fields[0]}")
    changes: dict[str, object] = {}
    for instruction in body["instructions"]:
        kind = instruction.get("kind") if isinstance(instruction, dict) else instruction
        if kind not in ("turnFlagOff", "turnFlagOn"):
            raise build_api_error(400, f"Unknown instruction kind {kind}")
        changes["on"] = kind == "turnFlagOn"
    return FlagPatch(str(body.get("environmentKey", "")), changes)


def _is_non_empty_list(value: object) -> bool:
    return isinstance(value, list) and len(value) > 0


def parse_json_patch(body: object, flag: dict[str, object]) -> FlagPatch:
    """Parse a JSON Patch. A failed `test` aborts it with 409.

    A semantic patch sent with the wrong content type is rejected here with 400.
    """
    patch = body.get("patch") if isinstance(body, dict) else body
    if not isinstance(patch, list) or not patch:
        raise build_api_error(400, "Invalid JSON Patch body. Semantic patches require the semantic patch content type.")

    environment = ""
    changes: dict[str, object] = {}
    for operation in patch:
        if not isinstance(operation, dict):
            raise build_api_error(400, "Each JSON Patch operation must be an object.")
        segments = str(operation.get("path", "")).strip("/").split("/")
        if operation.get("op") == "test":
            if _get_at_path(flag, segments) != operation.get("value"):
                raise build_api_error(409, f"Test operation failed for {operation.get('path')}: the flag has changed.")
            continue

        if operation.get("op") not in ("add", "replace", "remove") or not _is_patchable(segments):
            raise build_api_error(400, "Only environment settings can be patched.")
        if operation["op"] != "add" and _get_at_path(flag, segments) is None:
            raise build_api_error(400, f"Path {operation['path']} not found.")
        _, environment, setting_name = segments  # /environments/<environment>/<setting>
        changes[setting_name] = operation.get("value")

    if not changes:
        raise build_api_error(400, "The JSON Patch contains no changes.")
    return FlagPatch(environment, changes)


def _is_patchable(segments: list[str]) -> bool:
    match segments:
        case ["environments", _, setting_name]:
            return setting_name in PATCHABLE_FIELDS
    return False


def _get_at_path(node: object, segments: list[str]) -> object:
    for segment in segments:
        node = node.get(segment) if isinstance(node, dict) else None
    return node


def get_comment(body: object) -> str:
    return str(body.get("comment", "")) if isinstance(body, dict) else ""
