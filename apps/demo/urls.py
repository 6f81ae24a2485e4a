"""Routes that exist only in a demo."""

from django.urls import path

from apps.demo import views

app_name = "demo"
urlpatterns = [
    path("sign-in/", views.sign_in, name="sign_in"),
    path("controls/", views.controls, name="controls"),
]
