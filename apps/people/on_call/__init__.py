from apps.people.on_call.schedule import OnCall, format_on_call_names, get_role_contacts, list_on_call
from apps.people.on_call.working_days import business_days_after
