"""How to fix a readiness problem: its button, and who may use it."""

from __future__ import annotations

from dataclasses import dataclass

from django.db import models

from apps.accounts import permission_codes as codes


class FixAction(models.TextChoices):
    """A fix's button. The values are stored with the results."""

    # These submit a form.
    USE_TARGET = "use_target", "Use {version} as the target"
    RECORD_NO_DATABASE = "record_no_database", "Record that there is no database"
    READ_SCHEMA = "read_schema", "Read schema now"
    CHECK_AGAIN = "check_again", "Check again"
    # These open the fix's URL.
    REGISTER_DEPLOYMENT = "register_deployment", "Register deployment"
    MARK_RELEASE = "mark_release", "Review {version}"
    ADD_CONNECTION = "add_connection", "Add connection"
    SELECT_CONNECTION = "select_connection", "Select connection"
    VIEW_CONNECTION = "view_connection", "View connection check"
    REPLACE_CREDENTIALS = "replace_credentials", "Replace credentials"
    EDIT_SETTING = "edit_setting", "Edit setting"
    OPEN_MONITORING = "open_monitoring", "Open monitoring settings"
    ADD_RUNNER = "add_runner", "Add runner"
    ENROL_RUNNER = "enrol_runner", "Get install command"
    CHOOSE_PLAYBOOK = "choose_playbook", "Choose playbook"
    CREATE_PLAYBOOK = "create_playbook", "Create playbook"
    EDIT_PLAYBOOK = "edit_playbook", "Edit playbook"
    DRY_RUN = "dry_run", "Start dry run"
    START_DRILL = "start_drill", "Start drill"
    LIFT_FREEZE = "lift_freeze", "Lift freeze"
    OPEN_RUN = "open_run", "Open run"
    ASSIGN_ROLE = "assign_role", "Assign role"
    REVIEW_APPROVERS = "review_approvers", "Review approvers"
    ADD_BACKUP_APPROVER = "add_backup_approver", "Add backup approver"
    OPEN_INVITATION = "open_invitation", "Open invitation"
    EDIT_EMERGENCY_RULE = "edit_emergency_rule", "Edit emergency rule"
    REVIEW_CHANGES = "review_changes", "Review changes"
    EDIT_NOTIFICATIONS = "edit_notifications", "Edit notifications"
    EDIT_SCHEDULE = "edit_schedule", "Edit on-call schedule"
    TEST_CHANNEL = "test_channel", "Test channel"
    REVIEW_SCHEMA = "review_schema", "Review schema changes"
    VIEW_SQL = "view_sql", "View SQL"
    RECORD_EXEMPTION = "record_exemption", "Record exemption"
    VIEW_DETAILS = "view_details", "View details"


FORM_ROUTES = {
    FixAction.USE_TARGET: "readiness:use_target",
    FixAction.RECORD_NO_DATABASE: "readiness:record_no_database",
    FixAction.READ_SCHEMA: "readiness:check",  # a requested check reads the schema
    FixAction.CHECK_AGAIN: "readiness:check",
}
CHECK_PERMISSIONS = (codes.PROPOSE, codes.APPROVE, codes.REGISTER_DEPLOYMENTS, codes.ADMINISTER)
# Any one of them shows the button. An action that is not listed is for administrators.
PERMISSIONS_BY_ACTION: dict[FixAction, tuple[str, ...]] = {
    FixAction.USE_TARGET: (codes.REGISTER_DEPLOYMENTS,),
    FixAction.RECORD_NO_DATABASE: (codes.PROPOSE,),
    FixAction.READ_SCHEMA: CHECK_PERMISSIONS,
    FixAction.CHECK_AGAIN: CHECK_PERMISSIONS,
    FixAction.REGISTER_DEPLOYMENT: (codes.REGISTER_DEPLOYMENTS,),
    FixAction.MARK_RELEASE: (codes.REGISTER_DEPLOYMENTS,),
    FixAction.VIEW_CONNECTION: (codes.ADMINISTER, codes.OPERATE),
    FixAction.CHOOSE_PLAYBOOK: (codes.EDIT_PLAYBOOKS, codes.PUBLISH_PLAYBOOKS),
    FixAction.EDIT_PLAYBOOK: (codes.EDIT_PLAYBOOKS,),
    FixAction.CREATE_PLAYBOOK: (codes.EDIT_PLAYBOOKS,),
    FixAction.START_DRILL: (codes.DECLARE,),
    FixAction.DRY_RUN: (codes.EDIT_PLAYBOOKS,),
    FixAction.LIFT_FREEZE: (codes.FREEZE, codes.ADMINISTER),
    FixAction.OPEN_RUN: (codes.OPERATE,),
    FixAction.REVIEW_CHANGES: (codes.ADMINISTER, codes.PUBLISH_PLAYBOOKS, codes.PROPOSE, codes.APPROVE),
    FixAction.REVIEW_SCHEMA: (codes.SEE_INTERNAL,),
    FixAction.VIEW_SQL: (codes.SEE_INTERNAL,),
    FixAction.RECORD_EXEMPTION: (codes.PROPOSE,),
    FixAction.VIEW_DETAILS: (codes.SEE_INTERNAL,),
}
ORGANISATION_WIDE_ACTIONS = (FixAction.VIEW_CONNECTION, FixAction.REVIEW_CHANGES)  # a scoped grant is not enough


@dataclass(frozen=True)
class Fix:
    """An imperative sentence, the path of the page on which to follow it, and a button.

    If the path's fragment names a control or a dialog, the page opens with it focused. `version` and `reference`
    identify the release that the button acts on. `command` is for the user to run outside the portal.
    """

    instruction: str
    url: str
    action: FixAction
    version: str = ""
    reference: str = ""
    command: str = ""

    @property
    def label(self) -> str:
        return self.action.label.format(version=self.version)

    @property
    def form_route(self) -> str | None:
        """The name of the route that the button posts to, or None if it is a link."""
        return FORM_ROUTES.get(self.action)

    @property
    def full_instruction(self) -> str:
        """The instruction with its command, for the API and notifications."""
        return f"{self.instruction} Run `{self.command}`." if self.command else self.instruction
