"""URL patterns for linking chat accounts."""

from django.urls import path

from apps.chat import views

app_name = "chat"
urlpatterns = [
    path("chat-accounts/new/<str:token>/", views.link_chat_account, name="link_chat"),
    path("chat-accounts/<uuid:pk>/end/", views.unlink_chat_account, name="unlink_chat"),
]
