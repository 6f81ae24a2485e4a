from apps.status_pages.updates.approval import (
    UPDATE_REQUEST_KIND,
    describe_required_approvers,
    get_pending,
    get_required_approval,
)
from apps.status_pages.updates.deadline import DEFAULT_CADENCE_MINUTES, NOT_SCHEDULED
from apps.status_pages.updates.fact_check import IncidentFacts, find_placeholders, iter_contradictions, list_data_losses
from apps.status_pages.updates.instructions import (
    append_notices,
    collect_notices,
    format_message_text,
    get_instructing_updates,
    list_restricted_updates,
)
from apps.status_pages.updates.lifecycle import MAX_TEXT_LENGTH, post_update
from apps.status_pages.updates.message_templates import (
    MessageTemplate,
    fill_template,
    list_templates,
)
from apps.status_pages.updates.playbook_messages import StatusPageEntry, list_status_page_entries
from apps.status_pages.updates.posting import (
    AUDIENCE_LABELS,
    VISIBLE_AUDIENCES,
    get_open_commitments,
    get_updates,
    list_receiving_audiences,
    lock_incident,
)
from apps.status_pages.updates.resolution import (
    describe_cancelled_runs,
    find_audience_awaiting_resolution,
    get_resolution_text,
    list_resolution_effects,
)
from apps.status_pages.updates.variables import get_incident_variables
