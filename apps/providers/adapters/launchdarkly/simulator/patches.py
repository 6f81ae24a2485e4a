"""What a PATCH asks for, in both of its languages."""

from typing import Any

from .account import refused

SEMANTIC = "domain-model=launchdarkly.semanticpatch"


PARTS = ("on", "fallthrough", "rules", "targets", "contextTargets", "prerequisites", "offVariation")
Wanted = dict[str, Any]


def semantic(body: Any) -> tuple[str, Wanted]:
    """Environment and wanted settings of a semantic patch; raises a 400 for what is not understood."""
    if not isinstance(body, dict) or not isinstance(body.get("instructions"), list) or not body["instructions"]:
        raise refused(400, "instructions are required")
    if odd := sorted(set(body) - {"comment", "environmentKey", "instructions"}):
        raise refused(400, f"Unknown field {odd[0]}")
    wanted: Wanted = {}
    for instruction in body["instructions"]:
        kind = instruction.get("kind") if isinstance(instruction, dict) else instruction
        if kind not in ("turnFlagOff", "turnFlagOn"):
            raise refused(400, f"Unknown instruction kind {kind}")
        wanted["on"] = kind == "turnFlagOn"
    return str(body.get("environmentKey", "")), wanted


def patched(body: Any, flag: dict[str, Any]) -> tuple[str, Wanted]:
    """The same from a JSON Patch, which is applied whole or not at all: a `test` that fails refuses it.

    A semantic patch with the wrong content type ends here, with 400.
    """
    patch = body.get("patch") if isinstance(body, dict) else body
    if not isinstance(patch, list) or not patch:
        raise refused(400, "The body is not a JSON Patch. A semantic patch needs its own content type.")
    where, wanted = "", Wanted()
    for operation in patch:
        if not isinstance(operation, dict):
            raise refused(400, "Each operation of a JSON Patch is an object.")
        parts = str(operation.get("path", "")).strip("/").split("/")
        if operation.get("op") == "test":
            if _at(flag, parts) != operation.get("value"):
                raise refused(409, f"The test of {operation.get('path')} failed: the flag was changed meanwhile.")
        elif operation.get("op") in ("add", "replace", "remove") and parts[0] == "environments" and parts[2:] in _PATHS:
            if operation["op"] != "add" and _at(flag, parts) is None:
                raise refused(400, f"There is nothing at {operation['path']}.")
            where, wanted[parts[2]] = parts[1], operation.get("value")
        else:
            raise refused(400, "Only the settings of an environment can be changed here.")
    if not wanted:
        raise refused(400, "The JSON Patch changes nothing.")
    return where, wanted


_PATHS = [[part] for part in PARTS]


def _at(flag: Any, parts: list[str]) -> Any:
    for part in parts:
        flag = flag.get(part) if isinstance(flag, dict) else None
    return flag


def comment(body: Any) -> str:
    """The comment that came with a change."""
    return str(body.get("comment", "")) if isinstance(body, dict) else ""
