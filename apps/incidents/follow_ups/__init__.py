"""What is still due for an incident, as higher apps report it."""

from apps.incidents.follow_ups.commitments import (
    FollowUp,
    FollowUpAction,
    build_acknowledgement_follow_up,
    get_acknowledgements,
    get_visible_acknowledgements,
    list_follow_ups,
    list_open_follow_ups,
    register_follow_up_source,
)
from apps.incidents.follow_ups.next_step import DueItem, register_resolution_blocker
