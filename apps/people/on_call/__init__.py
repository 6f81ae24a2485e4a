from apps.people.on_call.calendar_events import iter_shift_events
from apps.people.on_call.schedule import (
    OnCall,
    OnCallAssignment,
    format_on_call_names,
    get_on_call,
    get_role_contacts,
    list_assignments,
    list_on_call,
    list_rotations,
)
from apps.people.on_call.working_days import business_days_after
