"""URL patterns for status pages, updates and subscriptions."""

from django.urls import path

from apps.status_pages.views import (
    composer,
    maintenance,
    public_page,
    shared_links,
    stakeholder_home,
    subscribers,
    subscriptions,
    updates,
)

app_name = "status_pages"
urlpatterns = [
    path("stakeholders/stream/", stakeholder_home.home_stream, name="home_stream"),
    path("stakeholders/now/", stakeholder_home.home_poll, name="home_poll"),
    path("stakeholders/history/", stakeholder_home.incident_history, name="history"),
    path("stakeholders/subscribe/", stakeholder_home.subscription_options, name="subscription_options"),
    path("stakeholders/subscription/", stakeholder_home.follow_all_incidents, name="follow_all"),
    path("status/<uuid:pk>/", updates.incident_status, name="status"),
    path("status/<uuid:pk>/stream/", updates.status_stream, name="status_stream"),
    path("status/<uuid:pk>/now/", updates.status_fragment, name="status_poll"),
    path("status/<uuid:pk>/subscribe/", updates.follow_incident, name="follow"),
    path("status/<slug:slug>/", public_page.public_page, name="public"),
    path("status/<slug:slug>/feed.atom", public_page.public_feed, name="feed"),
    path("status/<slug:slug>/feed.rss", public_page.public_rss, name="rss"),
    path("status/<slug:slug>/maintenance.ics", public_page.public_calendar, name="calendar"),
    path("status/<slug:slug>/banner.json", public_page.public_banner, name="banner"),
    path("status/<slug:slug>/logo", public_page.public_logo, name="logo"),
    path("status/<slug:slug>/subscribe/", subscriptions.subscribe, name="subscribe"),
    path("subscriptions/<str:token>", subscriptions.subscription_detail, name="subscription"),
    path("subscriptions/<str:token>/confirmation", subscriptions.confirm_subscription, name="confirm_subscription"),
    path("subscribers/", subscribers.subscriber_list, name="subscribers"),
    path("subscribers/<uuid:pk>/erasure/", subscribers.erase_subscriber, name="erase_subscriber"),
    path("status-page/", public_page.edit_page, name="edit_status_page"),
    path("current-status/", stakeholder_home.current_status, name="current_status"),
    path("maintenance/", maintenance.maintenance_list, name="maintenance"),
    path("maintenance/<uuid:pk>/", maintenance.edit_maintenance, name="edit_maintenance"),
    path("maintenance/<uuid:pk>/cancellation/", maintenance.cancel_maintenance, name="cancel_maintenance"),
    path("s/<str:token>", shared_links.shared_status, name="link"),
    path("s/<str:token>/stream", shared_links.shared_status_stream, name="link_stream"),
    path("s/<str:token>/now", shared_links.shared_status_fragment, name="link_poll"),
    path("s/<str:token>/subscribe", subscriptions.subscribe_by_link, name="subscribe_by_link"),
    path("incidents/<uuid:pk>/links/", shared_links.link_list, name="links"),
    path("incidents/<uuid:pk>/links/<uuid:link_id>/revocation/", shared_links.revoke_link, name="revoke_link"),
    path("incidents/<uuid:pk>/composer/", composer.compose, name="compose"),
    path("incidents/<uuid:pk>/updates/<uuid:update_id>/", updates.edit_update, name="edit_update"),
    path(
        "incidents/<uuid:pk>/updates/<uuid:update_id>/instructions/withdrawal/",
        updates.withdraw_instructions,
        name="withdraw_instructions",
    ),
    path(
        "incidents/<uuid:pk>/updates/<uuid:update_id>/data-loss-notice/withdrawal/",
        updates.withdraw_data_loss_notice,
        name="withdraw_data_loss_notice",
    ),
    path("incidents/<uuid:pk>/status-page-exclusion/", updates.mark_not_public, name="mark_not_public"),
    path("incidents/<uuid:pk>/data-loss-announcement/", updates.mark_data_loss_announced, name="data_loss_announced"),
    path("incidents/<uuid:pk>/updates/pending/", updates.pending_updates, name="pending_updates"),
    path(
        "incidents/<uuid:pk>/updates/pending/<uuid:update_id>/withdrawal/",
        updates.withdraw_update,
        name="withdraw_update",
    ),
]
