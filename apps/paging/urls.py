"""URL patterns for sending and acknowledging pages."""

from django.urls import path

from apps.paging import views

app_name = "paging"
urlpatterns = [
    path("incidents/new/paging/", views.paging_option, name="paging_option"),
    path("incidents/<uuid:pk>/pages/new/", views.send_page, name="send_page"),
    path("pages/<uuid:pk>/cancellation/", views.cancel_page, name="cancel_page"),
    path("pages/<uuid:pk>/acknowledgement/", views.acknowledge_page, name="acknowledge_page"),
    path("ack/<str:token>", views.page_link, name="page_link"),
    path("ack/<str:token>/keypress", views.page_keypress, name="page_keypress"),
    path("ack/<str:token>/callback", views.page_callback, name="page_callback"),
]
