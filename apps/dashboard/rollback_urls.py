"""URLs for all rollback pages. The proposal forms are given a lookup for alerts, which their app cannot import."""

from django.urls import path

from apps.detection.source_alerts import find_source_alert
from apps.rollbacks import urls as rollback_urls
from apps.rollbacks.groups.views.proposal import new_group
from apps.rollbacks.views import new_rollback

app_name = "rollbacks"
urlpatterns = [
    path("new/", new_rollback, {"alert_lookup": find_source_alert}, name="new"),
    path("groups/new/", new_group, {"alert_lookup": find_source_alert}, name="new_group"),
    *rollback_urls.urlpatterns,
]
