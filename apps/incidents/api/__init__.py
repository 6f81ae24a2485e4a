from apps.incidents.api.environments import SelectedEnvironment, resolve_selected_environment
from apps.incidents.api.incidents import IncidentListing, list_incidents
from apps.incidents.api.schemas import (
    IncidentParticipant,
    IncidentSummaryResponse,
    serialize_incident,
    serialize_summary,
)
