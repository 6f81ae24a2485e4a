"""URL routes for people, the user's profile and initial setup."""

from django.urls import path

from apps.people.access import views as access_views
from apps.people.access_review import views as review_views
from apps.people.on_call import views as on_call_views
from apps.people.on_call import working_days_views
from apps.people.on_call.holiday_import import HOLIDAY_IMPORTER
from apps.people.roles import views as role_views
from apps.people.scim import views as scim_views
from apps.people.sign_in import first_administrator_views, mfa_views
from apps.people.users import invitation_views, profile_views, views
from apps.people.users.people_import import PEOPLE_IMPORTER
from apps.web.bulk_import import import_page

app_name = "people"
urlpatterns = [
    path("set-up/<str:secret>/", first_administrator_views.set_up, name="setup"),
    path("people/", views.list_people, name="people"),
    path("people/new/", views.new_person, name="new_person"),
    path("people/additions/", views.create_person, name="create_person"),
    path("people/import/", import_page, {"kind": PEOPLE_IMPORTER}, name="import_people"),
    path("people/access/", review_views.show_review, name="access_review"),
    path("people/access/confirmations/", review_views.confirm_review, name="confirm_access_review"),
    path("people/access/two-factor/", review_views.set_mfa_requirement, name="set_mfa_requirement"),
    path("people/groups/", access_views.group_mappings, name="groups"),
    path("people/groups/<uuid:mapping_id>/removal/", access_views.remove_group_mapping, name="remove_group"),
    path("people/provisioning/", scim_views.show_settings, name="provisioning"),
    path("people/provisioning/token/", scim_views.create_token, name="create_scim_token"),
    path("people/provisioning/token/revocation/", scim_views.revoke_token, name="revoke_scim_token"),
    path("people/provisioning/users/<uuid:person_id>/retry/", scim_views.retry_changes, name="retry_scim_changes"),
    path("scim/v2/", scim_views.serve_scim, name="scim_root"),
    path("scim/v2/<path:resource_path>", scim_views.serve_scim, name="scim"),
    path("people/on-call/", on_call_views.on_call_schedule, name="on_call"),
    path("people/on-call/overrides/<uuid:cover_id>/end/", on_call_views.end_override, name="end_override"),
    path("people/on-call/<slug:duty>/", on_call_views.set_rotation, name="set_rotation"),
    path("people/on-call/<slug:duty>/overrides/", on_call_views.create_override, name="create_override"),
    path("people/holidays/", working_days_views.holiday_list, name="holidays"),
    path("people/holidays/import/", import_page, {"kind": HOLIDAY_IMPORTER}, name="import_holidays"),
    path("people/holidays/calendar/", working_days_views.update_calendar, name="set_calendar"),
    path("people/tokens/", access_views.service_tokens, name="service_tokens"),
    path(
        "people/tokens/<uuid:token_id>/revocation/",
        access_views.revoke_service_token,
        name="revoke_service_token",
    ),
    path("people/<uuid:person_id>/factors/removal/", access_views.reset_mfa, name="reset_mfa"),
    path("people/roles/", role_views.list_roles, name="roles"),
    path("people/roles/new/", role_views.new_role, name="new_role"),
    path("people/roles/additions/", role_views.create_role, name="create_role"),
    path("people/roles/<slug:slug>/", role_views.show_role, name="role"),
    path("people/roles/<slug:slug>/changes/", role_views.update_role, name="update_role"),
    path("people/roles/<slug:slug>/grants/", role_views.update_grant, name="update_grant"),
    path("people/roles/<slug:slug>/backup-approvers/", role_views.update_substitutes, name="update_substitutes"),
    path("people/<uuid:person_id>/contact/", views.update_contact, name="update_contact"),
    path("people/<uuid:person_id>/", views.show_person, name="person"),
    path("people/<uuid:person_id>/roles/", views.assign_role, name="assign_role"),
    path(
        "people/<uuid:person_id>/roles/<slug:slug>/withdrawal/",
        views.revoke_role,
        name="revoke_role",
    ),
    path("people/<uuid:person_id>/mark-distinct/", views.mark_distinct, name="mark_distinct"),
    path("people/<uuid:person_id>/deactivation/", views.deactivate_person, name="deactivate_person"),
    path("people/<uuid:person_id>/reactivation/", views.reactivate_person, name="reactivate_person"),
    path("people/<uuid:person_id>/erasure/", views.erase_person, name="erase_person"),
    path("people/<uuid:person_id>/invitation/", views.resend_invitation, name="resend_invitation"),
    path("people/<uuid:person_id>/invite-link/", views.create_invite_link, name="create_invite_link"),
    path("accounts/welcome/<str:secret>/", invitation_views.welcome, name="welcome"),
    path("invitations/", invitation_views.list_invitations, name="invitations"),
    path("invitations/<uuid:person_id>/acceptance/", invitation_views.accept_invitation, name="accept_invitation"),
    path("invitations/<uuid:person_id>/refusal/", invitation_views.decline_invitation, name="decline_invitation"),
    path("profile/", profile_views.show_profile, name="profile"),
    path("profile/details/", profile_views.update_details, name="update_details"),
    path("profile/tokens/", profile_views.create_token, name="create_token"),
    path(
        "profile/tokens/<uuid:token_id>/revocation/",
        profile_views.revoke_token,
        name="revoke_token",
    ),
    path("profile/two-factor/", mfa_views.mfa_required, name="mfa_required"),
    path("profile/app/", mfa_views.add_authenticator_app, name="add_authenticator_app"),
    path("profile/passkeys/", mfa_views.add_passkey, name="create_passkey"),
    path("profile/passkeys/options/", mfa_views.new_passkey_options, name="new_passkey_options"),
    path("profile/factors/<int:factor_id>/removal/", mfa_views.remove_factor, name="remove_factor"),
    path("profile/recovery-codes/", mfa_views.regenerate_recovery_codes, name="regenerate_recovery_codes"),
    path("profile/sessions/end/", profile_views.revoke_other_sessions, name="revoke_other_sessions"),
    path("profile/organisation/", profile_views.switch_organisation, name="switch_organisation"),
]
