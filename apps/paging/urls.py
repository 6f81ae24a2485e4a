"""URL patterns for acknowledging pages."""

from django.urls import path

from apps.paging import views

app_name = "paging"
urlpatterns = [
    path("pages/<uuid:pk>/acknowledgement/", views.acknowledge_page, name="acknowledge_page"),
    path("ack/<str:token>", views.page_link, name="page_link"),
    path("ack/<str:token>/keypress", views.page_keypress, name="page_keypress"),
]
