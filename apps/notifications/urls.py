"""URL patterns for the links in personal notifications."""

from django.urls import path

from apps.notifications import views

app_name = "notifications"
urlpatterns = [
    path("messages/<uuid:pk>/", views.open_notice, name="message"),
    path("messages/receipts/<str:token>", views.record_receipt, name="create_receipt"),
]
