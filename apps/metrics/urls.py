"""URLs for the metrics pages."""

from django.urls import path

from apps.metrics import views

app_name = "figures"
urlpatterns = [
    path("", views.metric_list, name="figures"),
    path("targets/", views.edit_targets, name="targets"),
    path("<slug:name>/", views.metric_detail, name="measure"),
]
