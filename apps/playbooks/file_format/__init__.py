from apps.playbooks.file_format.fields import MAX_ENTRIES, MAX_NAME_LENGTH, MAX_TEXT_LENGTH
from apps.playbooks.file_format.inputs import (
    get_default_values,
    mark_required_inputs,
    resolve_inputs,
    to_placeholder_values,
    validate_inputs,
)
from apps.playbooks.file_format.parse_approvals import MAX_WAIT_MINUTES
from apps.playbooks.file_format.parse_people import INPUT_NAME_RE, MAX_ITEM_LENGTH
from apps.playbooks.file_format.parse_steps import MAX_STEP_SECONDS
from apps.playbooks.file_format.parser import parse, parse_json
from apps.playbooks.file_format.writer import content_hash, serialize_step, to_yaml
