"""URL patterns for notification rules, settings and logs."""

from django.urls import path

from apps.communications.views import channel_failures, personal_messages, reminders, routes

app_name = "communications"
urlpatterns = [
    path("profile/notifications/", personal_messages.notification_settings, name="notification_settings"),
    path(
        "profile/notifications/choices/",
        personal_messages.save_notification_settings,
        name="save_notification_settings",
    ),
    path("profile/notifications/test/", personal_messages.send_test, name="send_test"),
    path("profile/devices/", personal_messages.register_device, name="create_device"),
    path("profile/devices/new/<slug:kind>/", personal_messages.add_push_app, name="add_push_app"),
    path("profile/devices/<uuid:pk>/", personal_messages.device_detail, name="device"),
    path("profile/devices/<uuid:pk>/end/", personal_messages.remove_device, name="remove_device"),
    path("approvals/<uuid:pk>/messages/", personal_messages.notification_log, name="approval_notifications"),
    path("notification-rules/", routes.route_list, name="routes"),
    path("notification-rules/failing-channels/", channel_failures.channel_failures, name="channel_failures"),
    path("notification-rules/groups/<uuid:pk>/", routes.save_chat_groups, name="save_chat_groups"),
    path("notification-rules/mention-policy/", routes.save_mention_policy, name="save_mention_policy"),
    path("notification-rules/<uuid:pk>/removal/", routes.retire_route, name="retire_route"),
    path("incidents/<uuid:pk>/messages/", routes.delivery_log, name="delivery_log"),
    path("incidents/<uuid:pk>/linked-incidents/", routes.link_external_incident, name="link_external_incident"),
    path("incidents/<uuid:pk>/updates/<uuid:update_id>/deliveries/<uuid:route>/", routes.send_to_route, name="send"),
    path("approvals/<uuid:pk>/reminders/", reminders.send_reminder, name="remind_approvers"),
]
