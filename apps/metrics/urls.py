"""Addresses of the figures."""

from django.urls import path

from apps.metrics import views

app_name = "figures"
urlpatterns = [
    path("", views.figures, name="figures"),
    path("targets/", views.targets, name="targets"),
    path("<slug:name>/", views.measure, name="measure"),
]
