"""URL patterns for status pages, updates, subscriptions and notifications."""

from django.urls import path

from apps.communications.views import composer
from apps.communications.views import (
    chat,
    maintenance,
    personal_messages,
    public_page,
    routes,
    shared_links,
    subscribers,
    subscriptions,
    updates,
)

app_name = "communications"
urlpatterns = [
    path("status/<uuid:pk>/", updates.incident_status, name="status"),
    path("status/<uuid:pk>/stream/", updates.status_stream, name="status_stream"),
    path("status/<uuid:pk>/now/", updates.status_fragment, name="status_now"),
    path("status/<uuid:pk>/subscribe/", updates.follow_incident, name="follow"),
    path("status/<slug:slug>/", public_page.public_page, name="public"),
    path("status/<slug:slug>/feed.atom", public_page.public_feed, name="feed"),
    path("status/<slug:slug>/feed.rss", public_page.public_rss, name="rss"),
    path("status/<slug:slug>/maintenance.ics", public_page.public_calendar, name="calendar"),
    path("status/<slug:slug>/banner.json", public_page.public_banner, name="notice"),
    path("status/<slug:slug>/subscribe/", subscriptions.subscribe, name="subscribe"),
    path("subscriptions/<str:word>", subscriptions.subscription_detail, name="subscription"),
    path("subscriptions/<str:word>/confirmation", subscriptions.confirm_subscription, name="agreement"),
    path("subscribers/", subscribers.subscriber_list, name="subscribers"),
    path("subscribers/<uuid:pk>/erasure/", subscribers.erase_subscriber, name="erasure"),
    path("status-page/", public_page.edit_page, name="edit_public"),
    path("maintenance/", maintenance.maintenance_list, name="maintenance"),
    path("maintenance/<uuid:pk>/", maintenance.edit_maintenance, name="edit_maintenance"),
    path("maintenance/<uuid:pk>/cancellation/", maintenance.cancel_maintenance, name="cancel_maintenance"),
    path("s/<str:word>", shared_links.shared_status, name="link"),
    path("s/<str:word>/stream", shared_links.shared_status_stream, name="link_stream"),
    path("s/<str:word>/now", shared_links.shared_status_fragment, name="link_now"),
    path("profile/notifications/", personal_messages.notification_settings, name="ways"),
    path("profile/notifications/choices/", personal_messages.save_notification_settings, name="create_choice"),
    path("profile/notifications/test/", personal_messages.send_test, name="create_trial"),
    path("profile/devices/", personal_messages.register_device, name="create_device"),
    path("profile/devices/<uuid:pk>/end/", personal_messages.remove_device, name="end_device"),
    path("messages/<uuid:pk>/", personal_messages.open_notice, name="message"),
    path("messages/receipts/<str:word>", personal_messages.record_receipt, name="create_receipt"),
    path("approvals/<uuid:pk>/messages/", personal_messages.notification_log, name="asked"),
    path("chat-accounts/new/<str:word>/", chat.link_chat_account, name="link_chat"),
    path("chat-accounts/<uuid:pk>/end/", chat.unlink_chat_account, name="end_chat"),
    path("s/<str:word>/subscribe", subscriptions.subscribe_by_link, name="subscribe_by_link"),
    path("notification-rules/", routes.route_list, name="routes"),
    path("notification-rules/groups/<uuid:pk>/", routes.save_chat_groups, name="create_groups"),
    path("notification-rules/mention-policy/", routes.save_mention_policy, name="create_loudness"),
    path("notification-rules/<uuid:pk>/removal/", routes.retire_route, name="retire_route"),
    path("incidents/<uuid:pk>/messages/", routes.delivery_log, name="sent"),
    path("incidents/<uuid:pk>/linked-incidents/", routes.link_external_incident, name="create_counterpart"),
    path("incidents/<uuid:pk>/updates/<uuid:update_id>/deliveries/<uuid:route>/", routes.send_to_route, name="send"),
    path("incidents/<uuid:pk>/links/", shared_links.link_list, name="links"),
    path("incidents/<uuid:pk>/links/<uuid:link_id>/revocation/", shared_links.revoke_link, name="revocation"),
    path("incidents/<uuid:pk>/composer/", composer.compose, name="compose"),
    path("incidents/<uuid:pk>/updates/", updates.create_update, name="create_update"),
    path("incidents/<uuid:pk>/updates/<uuid:update_id>/", updates.edit_update, name="edit_update"),
    path("incidents/<uuid:pk>/status-page-exclusion/", updates.mark_not_public, name="create_public_silence"),
    path("incidents/<uuid:pk>/updates/pending/", updates.pending_updates, name="waiting"),
    path(
        "incidents/<uuid:pk>/updates/pending/<uuid:update_id>/withdrawal/", updates.withdraw_update, name="withdrawal"
    ),
]
