"""Authentication routes: only the allauth views we use, under the URL names that allauth expects."""

from allauth.account import views as allauth
from django.urls import path, re_path

from apps.people.sign_in import mfa_views, single_sign_on_views, views

urlpatterns = [
    path("login/", views.login, name="account_login"),
    path("single-sign-on/", single_sign_on_views.start_sign_in, name="single_sign_on"),
    path("single-sign-on/return/", single_sign_on_views.handle_callback, name="single_sign_on_return"),
    path("single-sign-on/logout/", single_sign_on_views.handle_backchannel_logout, name="single_sign_on_logout"),
    path("logout/", allauth.logout, name="account_logout"),
    path("inactive/", allauth.account_inactive, name="account_inactive"),
    path("reauthenticate/", views.reauthenticate, name="account_reauthenticate"),
    path("signed-in/", views.confirm_sign_in, name="signed_in"),
    path("passkey/options/", views.passkey_options, name="passkey_options"),
    path("passkey/", mfa_views.sign_in_by_passkey, name="passkey_sign_in"),
    path("two-factor/", mfa_views.authenticate, name="mfa_authenticate"),
    path("password/change/", allauth.password_change, name="account_change_password"),
    path("password/set/", views.set_password, name="account_set_password"),
    path("password/reset/", allauth.password_reset, name="account_reset_password"),
    path("password/reset/done/", allauth.password_reset_done, name="account_reset_password_done"),
    re_path(
        r"^password/reset/key/(?P<uidb36>[0-9A-Za-z]+)-(?P<key>.+)/$",
        views.PasswordResetView.as_view(),
        name="account_reset_password_from_key",
    ),
    path(
        "password/reset/key/done/",
        allauth.password_reset_from_key_done,
        name="account_reset_password_from_key_done",
    ),
]
