"""URL routes for the freezes page, which lists the rollbacks that each freeze blocks."""

from django.urls import path

from apps.rollbacks.views import freezes

app_name = "freezes"
urlpatterns = [
    path("", freezes.freeze_list, name="list"),
    path("new/", freezes.new_freeze, name="new"),
    path("<uuid:freeze_id>/lifting/", freezes.request_lift, name="request_lift"),
    path("<uuid:freeze_id>/cancellation/", freezes.cancel_freeze, name="cancel"),
]
