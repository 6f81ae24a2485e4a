"""An incident's timeline: its notes, attachments and live updates, and who may see each event."""

from apps.incidents.timeline.event_visibility import filter_events
from apps.incidents.timeline.file_types import detect_file_type
from apps.incidents.timeline.notes import MAX_NOTE_LENGTH, add_note, sanitise_filename
from apps.incidents.timeline.streams import (
    EXTERNAL,
    INTERNAL,
    anonymous_item_stream,
    build_access_check,
    build_timeline_item,
    get_audience,
    get_audience_visibility,
    get_member_audience,
    get_visible_events,
    load_incident,
    overview_stream,
    page_stream,
    poll_incident,
    poll_overview,
)
