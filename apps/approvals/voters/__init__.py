from apps.approvals.voters.monitor_owner import ExcusableInvolvement, get_barred_requester_id
from apps.approvals.voters.requesters import exclude_requester, find_blocked_requesters
from apps.approvals.voters.slot_matching import find_unfillable_slots
from apps.approvals.voters.voters import get_eligible_assignments, list_open_slots
