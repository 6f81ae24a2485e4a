"""URLs for the overview and all incident pages."""

from django.urls import path

from apps.dashboard import views
from apps.dashboard.open_follow_ups import open_follow_up_list
from apps.incidents import urls as incident_urls
from apps.status_pages.views import resolve_incident

app_name = "incidents"
urlpatterns = [
    path("", views.home, name="home"),
    path("now/stream/", views.home_stream, name="home_stream"),
    path("now/", views.home_poll, name="home_poll"),
    path("now/pending-actions/", views.pending_actions, name="pending_actions"),
    path("environments/", views.all_environments, name="all_environments"),
    path("services/<slug:slug>/state/", views.service_state, name="service_state"),
    path("incidents/new/", views.new_incident, name="new"),
    path("incidents/follow-ups/", open_follow_up_list, name="open_follow_ups"),
    path("incidents/<uuid:pk>/", views.incident_detail, name="incident"),
    path("incidents/<uuid:pk>/stream/", views.incident_stream, name="stream"),
    path("incidents/<uuid:pk>/now/", views.incident_poll, name="poll"),
    path("incidents/<uuid:pk>/next/", views.viewer_fragments, name="next_step"),
    path("incidents/<uuid:pk>/chart/", views.chart_fragment, name="chart"),
    path("incidents/<uuid:pk>/tab/", views.tab_fragment, name="tab"),
    path("incidents/<uuid:pk>/follow-ups/", views.follow_up_list, name="follow_ups"),
    path("incidents/<uuid:pk>/resolution/", resolve_incident, name="resolve"),
    *incident_urls.urlpatterns,
]
