"""URLs for all rollback pages. The proposal forms are given a lookup for alerts, which their app cannot import."""

from apps.detection.alerts.source_alerts import find_source_alert
from apps.rollbacks import urls as rollback_urls

app_name = "rollbacks"
urlpatterns = [*rollback_urls.build_proposal_urls(find_source_alert), *rollback_urls.urlpatterns]
