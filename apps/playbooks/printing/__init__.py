"""Renders a playbook for people to read: as a Markdown runbook, and as page elements for the templates."""

from apps.playbooks.printing.elements import instructions_to_text, parse_document
from apps.playbooks.printing.fallbacks import PrintedConnection, format_fallbacks, load_connections
from apps.playbooks.printing.markdown import CHECKBOX_RE, fence_code, parse_markdown
from apps.playbooks.printing.runbook import CONNECTIONS_FENCE_INFO, SOURCE_FENCE_INFO, to_markdown
from apps.playbooks.printing.runner_commands import build_runner_settings, format_local_rollback, is_runner_hosted
