from apps.people.users.duplicate_accounts import (
    COMMAND_HINT_MESSAGE,
    DISTINCTION_HINT_MESSAGE,
    MATCH_LABELS,
    find_duplicates,
    find_link_duplicates,
    get_cached_duplicates,
    unconfirmed_link_filter,
)
from apps.people.users.erasure import register_erasure_blocker, register_erasure_cleanup
from apps.people.users.invitations import is_email_configured, send_and_report
from apps.people.users.people_picker import DutyPicker, PeoplePicker
