"""URL routes for approval requests, acknowledgements and break-glass."""

from django.urls import path

from apps.approvals.views import acknowledgements, approval_requests, break_glass

app_name = "approvals"
urlpatterns = [
    path("", approval_requests.approval_request_list, name="questions"),
    path(
        "pending-acknowledgements/<uuid:pk>/acknowledgement/",
        acknowledgements.acknowledge,
        name="create_acknowledgement",
    ),
    path("break-glass/", break_glass.session_list, name="break_glass"),
    path("break-glass/permission/", break_glass.set_enabled, name="create_permission"),
    path("break-glass/<uuid:pk>/review/", break_glass.review_session, name="create_review"),
    path("<uuid:pk>/", approval_requests.approval_request_detail, name="question"),
    path("<uuid:pk>/votes/", approval_requests.create_vote, name="create_vote"),
    path("<uuid:pk>/confirmation/", approval_requests.confirm_own_request, name="create_confirmation"),
    path("<uuid:pk>/withdrawal/", approval_requests.withdraw_vote, name="create_withdrawal"),
    path("<uuid:pk>/retraction/", approval_requests.withdraw_control_change, name="create_retraction"),
    path("<uuid:pk>/break-glass/", break_glass.confirm_bypass, name="alone"),
    path("<uuid:pk>/break-glass/start/", break_glass.start_without_approval, name="create_start"),
]
