"""URLs for the metrics pages."""

from django.urls import path

from apps.metrics import views

app_name = "metrics"
urlpatterns = [
    path("", views.metric_list, name="list"),
    path("performance/", views.target_performance, name="performance"),
    path("targets/", views.edit_targets, name="targets"),
    path("<slug:name>/", views.metric_detail, name="detail"),
]
