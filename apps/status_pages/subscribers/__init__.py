from apps.status_pages.subscribers.confirmations import describe_update_delivery
from apps.status_pages.subscribers.email_texts import build_update_email
from apps.status_pages.subscribers.mailing import (
    can_still_view,
    count_emails_by_state,
    finalize_notification,
    get_follower_emails,
    get_subscriber_emails,
    is_sender_rejection,
    prepare_retry,
)
from apps.status_pages.subscribers.notices import Notice, send_notice
from apps.status_pages.subscribers.past_recipients import (
    PastRecipient,
    Recipient,
    get_destinations,
    get_end_records,
    get_records,
    list_past_recipients,
    record_message,
    record_update,
)
from apps.status_pages.subscribers.subscriptions import delete_subscriptions, is_current_request
