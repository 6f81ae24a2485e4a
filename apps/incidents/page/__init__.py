from apps.incidents.page.labels import IncidentLabel, get_label, restrict_title_match
from apps.incidents.page.member_events import MAX_EVENTS_READ, fold_member_events
from apps.incidents.page.related import DependencyStatus, get_related_info, list_failing_dependencies
from apps.incidents.page.situation import classify_error_rate, get_recovery_deadline
from apps.incidents.page.timeline import (
    DELIVERY_KIND,
    HIDDEN_KINDS,
    Entry,
    build_entries,
    build_entry,
    build_incident_entry,
)
