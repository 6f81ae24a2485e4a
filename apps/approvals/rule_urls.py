"""URL routes for approval rules and the approver preview."""

from django.urls import path

from apps.approvals.views import emergency_rule, rules, unreviewed_changes
from apps.approvals.views.redeployment_requirement import remove_redeployment_requirement

app_name = "rules"
urlpatterns = [
    path("rules/", rules.list_rules, name="rules"),
    path("rules/new/", rules.new_rule, name="new"),
    path("rules/additions/", rules.create_rule, name="create"),
    path("rules/emergency/", emergency_rule.edit_rule, name="emergency_rule"),
    path("rules/emergency/confirmation/", emergency_rule.confirm_rule, name="confirm_emergency_rule"),
    path("rules/self-approval/", rules.enable_solo_mode, name="enable_self_approval"),
    path("rules/defaults/adoption/", rules.adopt_recommended_defaults, name="adopt_defaults"),
    path("rules/<uuid:pk>/", rules.edit_rule, name="rule"),
    path("rules/<uuid:pk>/changes/", rules.update_rule, name="change"),
    path("rules/<uuid:pk>/retirement/", rules.retire_rule, name="retire"),
    path(
        "rules/redeployment-requirement/removal/",
        remove_redeployment_requirement,
        name="remove_redeployment_requirement",
    ),
    path("unreviewed-changes/", unreviewed_changes.list_changes, name="unreviewed_changes"),
    path("unreviewed-changes/reviews/", unreviewed_changes.request_review, name="request_review"),
    path("eligible-approvers/", rules.list_rules, name="eligible_approvers"),
]
