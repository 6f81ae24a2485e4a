"""URLs for the segregation of duties report."""

from django.urls import path

from apps.metrics.segregation_of_duties import views

app_name = "segregation_of_duties"
urlpatterns = [
    path("", views.change_list, name="changes"),
    path("bundle/", views.create_bundle, name="create_bundle"),
]
