from apps.notifications.people.chat_accounts import (
    SALT,
    get_active_accounts,
    get_linked_accounts,
    get_mention_handles,
    get_secret_fingerprint,
)
from apps.notifications.people.devices import (
    deactivate_device,
    get_application_server_key,
    list_active_devices,
    load_push_app,
    register_device,
    save_push_app,
)
from apps.notifications.people.messages import REDACTED_TEXT, enqueue_for_person, is_hidden_from
from apps.notifications.people.preferences import get_person_timezone, update_preferences
