"""The fields of a new issue in the Jira simulator: their metadata, and the JSON that each accepts."""

from collections.abc import Sequence
from typing import Any

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.world import World

from .access import is_cloud_request
from .seed import PRIORITIES

Field = dict[str, Any]
CUSTOM_TYPE = "com.atlassian.jira.plugin.system.customfieldtypes"
TEAM_ID = "36885b3c-1bf0-4f85-a357-c5b858c31de4"
REFERENCE_KEYS = {"issuelink": {"id", "key"}, "project": {"id", "key"}, "issuetype": {"id"}}


def _build_field(field_id: str, name: str, schema: dict[str, str], choices: Sequence[object] | None = None) -> Field:
    field: Field = {"fieldId": field_id, "key": field_id, "name": name, "hasDefaultValue": False, "operations": ["set"]}
    # A built-in field's schema names it under "system". A custom field's has "custom" instead.
    field["schema"] = schema if "custom" in schema else {**schema, "system": field_id}
    if choices:
        field["allowedValues"] = choices
    return field


def _build_choices(key: str, *names: str) -> list[dict[str, str]]:
    return [{"id": str(number), key: name} for number, name in enumerate(names, start=1)]


STANDARD_FIELDS = (
    _build_field("summary", "Summary", {"type": "string"}),
    _build_field("issuetype", "Issue Type", {"type": "issuetype"}),
    _build_field("project", "Project", {"type": "project"}),
    _build_field("description", "Description", {"type": "string"}),
    _build_field("priority", "Priority", {"type": "priority"}, _build_choices("name", *PRIORITIES)),
    _build_field("labels", "Labels", {"type": "array", "items": "string"}),
    _build_field("assignee", "Assignee", {"type": "user"}),
)
# On the create screen only if they are required.
EXTRA_FIELDS = (
    _build_field("environment", "Environment", {"type": "string"}),
    _build_field("parent", "Parent", {"type": "issuelink"}),
    _build_field("duedate", "Due date", {"type": "date"}),
    _build_field("timetracking", "Time tracking", {"type": "timetracking"}),
    _build_field("components", "Components", {"type": "array", "items": "component"}, _build_choices("name", "Web")),
    _build_field(
        "customfield_10001",
        "Team",
        {"type": "option", "custom": f"{CUSTOM_TYPE}:select"},
        _build_choices("value", "Portal", "Apps"),
    ),
    _build_field("customfield_10002", "Owning team", {"type": "team", "custom": f"{CUSTOM_TYPE}:atlassian-team"}),
    _build_field("customfield_10003", "Impact", {"type": "string", "custom": f"{CUSTOM_TYPE}:textarea"}),
    _build_field("customfield_10004", "Reviewer", {"type": "user", "custom": f"{CUSTOM_TYPE}:userpicker"}),
    _build_field("customfield_10005", "Story points", {"type": "number", "custom": f"{CUSTOM_TYPE}:float"}),
)


def serialize_fields(world: World) -> list[Field]:
    """Return the metadata of the fields that can be set on a new issue."""
    settings = world.settings("jira")
    required = {"summary", "issuetype", "project", *settings.get("required_fields", ())}
    if settings["wants_team"]:
        required.add("customfield_10001")  # the Team field
    required_extras = [field for field in EXTRA_FIELDS if field["fieldId"] in required]
    fields = [*STANDARD_FIELDS, *required_extras]
    return [{**field, "required": field["fieldId"] in required} for field in fields]


def find_errors(world: World, request: Request, values: dict[str, object]) -> dict[str, str]:
    """Return an error by field ID for each unknown, missing or malformed value of a new issue."""
    fields = {field["fieldId"]: field for field in serialize_fields(world)}
    errors = {
        field_id: f"Field '{field_id}' cannot be set. It is not on the appropriate screen."
        for field_id in values.keys() - fields.keys()
    }
    for field_id, field in fields.items():
        value = values.get(field_id)
        if value in (None, "", []):
            if field["required"]:
                errors[field_id] = f"{field['name']} is required."
            continue
        if field["schema"]["type"] == "array":
            is_valid = isinstance(value, list) and all(_is_valid(request, field, element) for element in value)
        else:
            is_valid = not isinstance(value, list) and _is_valid(request, field, value)
        if not is_valid:
            errors[field_id] = f"Specify a valid value for {field['name']}."
    return errors


def is_valid_rich_text(request: Request, text: object) -> bool:
    """Return True if `text` is in Atlassian Document Format for Jira Cloud, or a plain string for Data Center."""
    if is_cloud_request(request):
        return isinstance(text, dict) and (text.get("type"), text.get("version")) == ("doc", 1)
    return isinstance(text, str)


def _is_valid(request: Request, field: Field, value: object) -> bool:
    """Return True if a value, or one element of an array value, has the format that the field requires."""
    schema = field["schema"]
    value_type = schema.get("items", schema["type"])  # for an array, "items" is the type of its elements
    if field["fieldId"] in ("description", "environment") or schema.get("custom") == f"{CUSTOM_TYPE}:textarea":
        return is_valid_rich_text(request, value)
    if value_type in ("string", "date"):
        forbidden_character = " " if field["fieldId"] == "labels" else "\n"  # a label is one word, other text one line
        return isinstance(value, str) and len(value) <= 255 and forbidden_character not in value
    if value_type == "team":
        return bool(value == TEAM_ID)
    if value_type == "number":
        return isinstance(value, int | float)
    if not isinstance(value, dict) or not value:  # all remaining types are objects
        return False
    if "allowedValues" in field:  # a choice can be identified by only some of its keys, such as just its ID or name
        return any(value.items() <= choice.items() for choice in field["allowedValues"])
    if value_type == "user":
        user_key = "accountId" if is_cloud_request(request) else "name"
        return user_key in value
    if value_type in REFERENCE_KEYS:  # a reference to another object needs one of the keys that identify it
        return any(key in value for key in REFERENCE_KEYS[value_type])
    return True
