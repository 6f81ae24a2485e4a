"""The root URLconf."""

from django.conf import settings
from django.urls import URLPattern, URLResolver, include, path

from apps.portal.monitoring import health
from apps.portal.monitoring.metrics import metrics
from apps.portal.navigation import features, sidebar
from apps.portal.views import client_zipapp, webhooks
from apps.portal.views.gallery import gallery
from apps.rollbacks.views.local_reports import receive_local_rollback

handler400 = "apps.portal.http.errors.bad_request"
handler403 = "apps.portal.http.errors.forbidden"
handler404 = "apps.portal.http.errors.not_found"
handler429 = "apps.portal.http.errors.too_many_requests"
handler500 = "apps.portal.http.errors.server_error"

urlpatterns: list[URLPattern | URLResolver] = [
    path("readyz", health.readiness, name="readyz"),
    path("metrics", metrics, name="metrics"),
    path("features/", features.list_features, name="features"),
    path("sidebar/", sidebar.sidebar_fragment, name="sidebar"),
    path("rollback-portal.pyz", client_zipapp.download, name="client_file"),
    path("runner.pyz", client_zipapp.download_runner, name="runner_zipapp"),
    path("hooks/<str:provider>/<str:source>", webhooks.receive_webhook, name="webhook"),
    # PagerDuty's clients append this path to their base URL.
    path(
        "hooks/pagerduty_events/<str:source>/v2/enqueue",
        webhooks.receive_webhook,
        {"provider": "pagerduty_events"},
        name="pagerduty_enqueue",
    ),
    path("accounts/", include("apps.people.sign_in.urls")),
    path("", include("apps.web.urls")),
    path("", include("apps.people.urls")),
    path("", include("apps.providers.urls")),
    path("runner/v1/local-rollbacks", receive_local_rollback, name="runner_local_rollback"),
    path("approvals/", include("apps.approvals.urls")),
    path("", include("apps.approvals.rule_urls")),
    path("", include("apps.deployments.urls")),
    path("", include("apps.releases.urls")),
    path("playbooks/documents/", include("apps.runbook_import.urls")),  # before playbooks/<slug>/
    path("", include("apps.playbooks.urls")),
    path("", include("apps.dashboard.urls")),
    path("", include("apps.checklists.urls")),
    path("", include("apps.checks.urls")),
    path("rollbacks/", include("apps.dashboard.rollback_urls")),
    path("", include("apps.rollbacks.urls.schema")),
    path("freezes/", include("apps.rollbacks.urls.freezes")),
    path("", include("apps.detection.urls")),
    path("", include("apps.notifications.urls")),
    path("", include("apps.status_pages.urls")),
    path("", include("apps.chat.urls")),
    path("", include("apps.paging.urls")),
    path("", include("apps.communications.urls")),
    path("audit/changes/", include("apps.metrics.segregation_of_duties.urls")),
    path("incident-metrics/", include("apps.metrics.urls")),
    path("drills/", include("apps.drills.urls")),
    path("", include("apps.postmortems.urls")),
    path("", include("apps.readiness.urls")),
    path("webhooks/", include("apps.webhooks.urls")),
    path("start/", include("apps.getting_started.urls")),
    path("", include("apps.people.audit_log.urls")),
]
if settings.SERVES_API:
    from apps.portal.api.root import get_api_urls

    urlpatterns.insert(0, path("api/v1/", get_api_urls()))
    urlpatterns.append(path("", include("apps.assistants.urls")))
if settings.MODE == "demo":
    urlpatterns.append(path("demo/", include("apps.demo.urls")))
if settings.DEBUG or settings.MODE == "demo":
    urlpatterns += [
        path("gallery", gallery, name="gallery"),
        path("gallery/<slug:page>", gallery, name="gallery_page"),
    ]
if settings.BASE_PATH:
    urlpatterns = [path(f"{settings.BASE_PATH.removeprefix('/')}/", include(urlpatterns))]
