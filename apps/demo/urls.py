"""Routes that exist only in a demo."""

from django.urls import path

from apps.demo import views

app_name = "demo"
urlpatterns = [
    path("sign-in/", views.sign_in, name="sign_in"),
    path("accounts/", views.other_accounts, name="other_accounts"),
    path("switch/", views.switch_account, name="switch_account"),
    path("actions/", views.page_actions, name="page_actions"),
    path("scenarios/<slug:kind>/", views.start_scenario, name="start_scenario"),
    path("rollbacks/<uuid:rollback_id>/commits/", views.push_commit, name="push_commit"),
    path("controls/", views.controls, name="controls"),
]
