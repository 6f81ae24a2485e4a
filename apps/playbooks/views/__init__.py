from apps.playbooks.views.editing import build_header_context
from apps.playbooks.views.presenters import build_step_rows, describe_trigger, format_template
