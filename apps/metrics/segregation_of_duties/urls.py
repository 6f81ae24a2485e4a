"""Addresses of the changes and the people behind them."""

from django.urls import path

from apps.metrics.segregation_of_duties import views

app_name = "duties"
urlpatterns = [
    path("", views.changes, name="changes"),
    path("bundle/", views.create_bundle, name="create_bundle"),
]
