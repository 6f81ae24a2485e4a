from apps.playbooks.editor.drafts import STARTER_PLAYBOOK, get_content
from apps.playbooks.editor.form_fields import ListField
from apps.playbooks.editor.message_preview import (
    Channel,
    Delivery,
    MessagePreview,
    Rendering,
    build_playbook_values,
    build_sample_values,
    list_placeholders,
    preview_step,
    reject_unusable,
)
from apps.playbooks.editor.new_steps import ROLLBACK_USE, Connections, list_connections
from apps.playbooks.editor.step_actions import MAX_POSITION_DIGITS
