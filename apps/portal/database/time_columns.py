"""What a backward clock jump does to every stored time. A test fails if a time column is missing here."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True)
class TimeColumns:
    """One model's time fields by rule, separated by spaces. No rule makes a time later.

    - `past`: when something happened. A time from the wrong clock moves back by the jump.
    - `expiries`: the end of a grant, mapped to the field that says when it was issued. It moves if that one does.
    - `timers`: when work is due. It keeps its remaining time.
    - `leases`: like a timer, but it is not cut to nothing, because it may have been taken since the jump.
    - `polls`: when to measure again, which is at once.
    - `json`: JSON fields whose timestamps follow the rule for `past`.
    - `unchanged`: not corrected, because it is only displayed or tested for null, or for the reason in the comment.
    """

    past: str = ""
    expiries: dict[str, str] = field(default_factory=dict)
    timers: str = ""
    leases: str = ""
    polls: str = ""
    json: str = ""
    unchanged: str = ""


# What outage detection needs. These are corrected even if the rest of the history is not.
MONITORING_COLUMNS = {
    "checks.Probe": TimeColumns(
        past="rescheduled_at",
        polls="next_at",
        unchanged="certificate_expires_at certificate_renew_by certificate_warned_at",  # dated by the certificate
    ),
    "deployments.Environment": TimeColumns(
        past="live_since live_seen_at waiting_since serving_since created_at",
        polls="next_poll_at next_targets_poll_at",
        json="host_report url_report",
        unchanged="archived_at",
    ),
    "detection.EnvironmentResponse": TimeColumns(past="decided_at", polls="next_check_at", leases="leased_until"),
    "detection.Failure": TimeColumns(
        past="started_at last_seen_at outage_started_at outage_seen_at reported_at ended_at"
    ),
    "detection.Watch": TimeColumns(
        past="began_at checked_at", polls="next_check_at", json="trigger_states", unchanged="ended_at"
    ),
    "health.KnownPage": TimeColumns(past="updated_at"),
    "health.ProbeRound": TimeColumns(past="at live_since"),
    "health.UnrecognisedPage": TimeColumns(past="first_seen_at"),
    "providers.Runner": TimeColumns(
        past="last_seen_at outage_noticed_at outage_reported_at",
        leases="enrolment_expires_at",
        unchanged="created_at enrolled_at revoked_at",  # credentials are bound to `enrolled_at`
    ),
}

# Votes, approved expiry times and what was published are immutable, and Postgres rejects a change to them.
APPROVAL_COLUMNS = {
    "approvals.ApprovalRequest": TimeColumns(
        past="decided_at",
        timers="due_at",
        unchanged="requested_at expires_at overdue_recorded_at",  # an earlier `requested_at` would extend its life
    ),
    "approvals.ApproverSlot": TimeColumns(unchanged="substitutes_from"),
    "approvals.Baseline": TimeColumns(unchanged="created_at"),
    "approvals.BreakGlass": TimeColumns(unchanged="opened_at ends_at reviewed_at"),
    "approvals.EscalationLevel": TimeColumns(timers="at", unchanged="reached_at"),
    "approvals.PendingAcknowledgement": TimeColumns(unchanged="created_at due_at overdue_recorded_at acknowledged_at"),
    "approvals.Rule": TimeColumns(unchanged="created_at"),
    "approvals.Vote": TimeColumns(unchanged="cast_at expires_at consumed_at withdrawn_at"),
    "checklists.ItemCompletion": TimeColumns(unchanged="at"),
    "detection.PreApproval": TimeColumns(unchanged="starts_at until ended_at"),
    "detection.Proposal": TimeColumns(unchanged="proposed_at"),
    "playbooks.Revision": TimeColumns(unchanged="created_at changed_at published_at"),
    "postmortems.PostmortemRevision": TimeColumns(unchanged="written_at"),
    "status_pages.PendingMaintenance": TimeColumns(unchanged="created_at"),
    "status_pages.PendingUpdate": TimeColumns(unchanged="created_at"),
    "status_pages.Update": TimeColumns(
        unchanged="created_at next_update_at routed_at mailed_at corrected_at instructions_withdrawn_at"
    ),
    "timeline.Event": TimeColumns(unchanged="occurred_at recorded_at"),  # decisions read them through `corrected_time`
}

# People enter these as calendar times, which are right whatever the clock said.
CALENDAR_COLUMNS = {
    "accounts.OnCallOverride": TimeColumns(unchanged="starts_at ends_at created_at"),
    "accounts.Rotation": TimeColumns(unchanged="kept_until"),
    "checklists.Item": TimeColumns(unchanged="due_at"),
    "deployments.Freeze": TimeColumns(
        unchanged="created_at lifted_at starts_at ends_at lifted_occurrences occurrence_to_lift"
    ),
    "deployments.ReleaseWindow": TimeColumns(unchanged="starts_at ends_at cancelled_at"),
    "drills.DrillSchedule": TimeColumns(unchanged="next_run_at"),
    "incidents.Note": TimeColumns(unchanged="occurred_at created_at"),
    "status_pages.Maintenance": TimeColumns(unchanged="starts_at ends_at created_at changed_at cancelled_at"),
}

ACCOUNT_COLUMNS = {
    "account.EmailConfirmation": TimeColumns(past="created sent"),
    "accounts.AccessReview": TimeColumns(past="confirmed_at"),
    "accounts.FailedSignIn": TimeColumns(past="at"),
    "accounts.IdempotentResponse": TimeColumns(past="created_at"),
    "accounts.Organisation": TimeColumns(past="mfa_required_since", unchanged="created_at"),
    "accounts.Person": TimeColumns(timers="invitation_due_at", unchanged="created_at erased_at"),
    "accounts.ScimDirectory": TimeColumns(past="last_error_at"),
    "accounts.ScimGroup": TimeColumns(unchanged="created_at updated_at"),
    "accounts.ScimUser": TimeColumns(unchanged="updated_at"),
    "accounts.SetUpLink": TimeColumns(past="created_at", expiries={"expires_at": "created_at"}, unchanged="used_at"),
    "accounts.Token": TimeColumns(
        past="created_at last_used_at window_started_at",
        expiries={"expires_at": "created_at"},
        unchanged="expiry_warned_at revoked_at",
    ),
    "accounts.User": TimeColumns(
        past="reset_requested_at",
        timers="reset_email_due_at",
        unchanged="last_login date_joined",  # password reset links are signed with `last_login`
    ),
    "mfa.Authenticator": TimeColumns(unchanged="created_at last_used_at"),
    "sessions.Session": TimeColumns(unchanged="expire_date"),  # a copy of the signed expiry in the session
    "socialaccount.SocialAccount": TimeColumns(unchanged="last_login date_joined"),
    "socialaccount.SocialToken": TimeColumns(unchanged="expires_at"),
    "usersessions.UserSession": TimeColumns(unchanged="created_at last_seen_at"),
}

RELEASE_COLUMNS = {
    "databases.SchemaBaseline": TimeColumns(past="taken_at candidate_taken_at"),
    "databases.SchemaExemption": TimeColumns(unchanged="created_at"),
    "databases.SchemaSnapshot": TimeColumns(past="last_seen_at"),
    "databases.SchemaSource": TimeColumns(
        past="read_at unreachable_since recovered_at gate_passed_at", timers="next_read_at", leases="claimed_until"
    ),
    "deployments.Deployment": TimeColumns(
        past="deployed_at created_at registered_at served_at went_live_at already_live_at rolled_back_at checked_at "
        "adverse_evidence_at",
        timers="next_image_check_at next_trial_at",
        leases="image_missing_until",
    ),
    "deployments.LivePeriod": TimeColumns(past="started_at ended_at serving_since last_seen_at"),
    "deployments.Pin": TimeColumns(past="since lifted_at"),
    "deployments.ProductionAccount": TimeColumns(unchanged="since released_at"),
    "deployments.RegistryImage": TimeColumns(past="checked_at conclusive_at", timers="expires_at retry_at"),
    "deployments.Release": TimeColumns(unchanged="first_deployed_at"),  # copied from its deployments afterwards
    "deployments.Reservation": TimeColumns(past="since released_at", expiries={"until": "since"}),
    "deployments.Service": TimeColumns(unchanged="created_at archived_at"),
    "health.ReleaseObservation": TimeColumns(
        past="created_at started_at ends_at finished_at",
        timers="next_check_at next_metrics_at retry_at review_at",
    ),
    "health.SmokeTest": TimeColumns(past="started_at finished_at", expiries={"deadline": "started_at"}),
    "health.VerificationSample": TimeColumns(past="measured_at"),
    "readiness.EnvironmentReadiness": TimeColumns(
        past="checked_at inputs_checked_at first_requested_at last_requested_at",
        polls="due_at throttled_until",
        leases="lease_expires_at",
        json="results",
    ),
    "readiness.GateOverride": TimeColumns(leases="expires_at"),
    "readiness.NotifiedCause": TimeColumns(past="notified_at", timers="summary_due_at"),
    "readiness.Problem": TimeColumns(past="first_seen_at state_since", timers="summary_due_at"),
}

INCIDENT_COLUMNS = {
    "checklists.Checklist": TimeColumns(past="created_at"),
    "detection.Alert": TimeColumns(
        past="received_at last_received_at changed_at paged_at",
        timers="page_due_at",
        unchanged="began_at ended_at reported_at observed_at",  # by the alert source's clock
    ),
    "detection.AlertRule": TimeColumns(unchanged="created_at retired_at"),
    "detection.IncidentDetection": TimeColumns(past="raised_at last_triggered_at reviewed_at"),
    "detection.PageRequest": TimeColumns(past="created_at", timers="due_at"),
    "detection.UserReport": TimeColumns(past="reported_at"),
    "drills.Calendar": TimeColumns(unchanged="created_at revoked_at"),
    "drills.Drill": TimeColumns(past="started_at ended_at", unchanged="scheduled_at"),
    "incidents.AffectedEnvironment": TimeColumns(past="recovered_at"),
    "incidents.Incident": TimeColumns(
        past="started_at declared_at resolved_at marked_resolved_at closed_at impact_changed_at",
        json="recovery_observations",
        unchanged="next_update_at merged_at",  # a published promise, and a position in the audit log
    ),
    "incidents.RetainedAssessment": TimeColumns(unchanged="expires_at"),  # a retention period must not be shortened
    "playbooks.AutosavedForm": TimeColumns(unchanged="saved_at"),
    "playbooks.Document": TimeColumns(unchanged="created_at"),
    "playbooks.GitSource": TimeColumns(unchanged="committed_at pushed_at"),
    "playbooks.Playbook": TimeColumns(
        past="last_used_at last_drilled_at", unchanged="created_at review_due_at retired_at file_deleted_at"
    ),
    "postmortems.Postmortem": TimeColumns(unchanged="started_at reviewed_at published_at"),
}

MESSAGE_COLUMNS = {
    "chat.ChatSubmission": TimeColumns(past="created_at", timers="next_attempt_at"),
    "chat.IncidentChannel": TimeColumns(timers="next_attempt_at"),
    "chat.LiveMessage": TimeColumns(polls="next_check_at"),
    "notifications.ChannelFailure": TimeColumns(past="failed_at", unchanged="quota_resets_at"),
    "notifications.ChatAccount": TimeColumns(
        past="linked_at", expiries={"expires_at": "linked_at"}, unchanged="ended_at"
    ),
    "notifications.Device": TimeColumns(past="added_at", unchanged="ended_at"),
    "notifications.Notification": TimeColumns(
        past="created_at delivered_at shown_at opened_at", timers="next_attempt_at silence_after"
    ),
    "paging.LinkedIncident": TimeColumns(past="linked_at"),
    "paging.Page": TimeColumns(past="triggered_at routed_at acknowledged_at resolved_at", timers="escalates_at"),
    "status_pages.Link": TimeColumns(past="created_at", expiries={"expires_at": "created_at"}, unchanged="revoked_at"),
    "status_pages.NotifiedRecipient": TimeColumns(past="notified_at"),
    "status_pages.PublicUpdateWaiver": TimeColumns(unchanged="created_at"),
    "status_pages.Route": TimeColumns(unchanged="retired_at"),
    "status_pages.StatusPage": TimeColumns(unchanged="changed_at"),
    "status_pages.Subscription": TimeColumns(past="requested_at confirmed_at paused_at"),
    "timeline.FailedEvent": TimeColumns(past="first_failed_at", polls="next_attempt_at"),
    "webhooks.WebhookDelivery": TimeColumns(past="created_at delivered_at", timers="next_attempt_at"),
    "webhooks.WebhookEndpoint": TimeColumns(
        past="failing_since", timers="throttled_until", leases="leased_until", unchanged="created_at"
    ),
}

RUN_COLUMNS = {
    "providers.Connection": TimeColumns(past="checked_at", unchanged="created_at removed_at"),
    "providers.Delivery": TimeColumns(past="processed_at"),
    "providers.Receipt": TimeColumns(past="received_at"),
    "providers.RejectedDelivery": TimeColumns(unchanged="hour first_received_at last_received_at"),
    "providers.RunnerJob": TimeColumns(
        past="created_at delivered_at last_contact_at finished_at collected_at",
        expiries={"expires_at": "created_at"},
        unchanged="started_at",  # immutable
    ),
    # Only the holder of the run's lease may write an attempt.
    "rollbacks.Attempt": TimeColumns(unchanged="intended_at send_before sent_at finished_at retry_at"),
    "rollbacks.AttemptEvidence": TimeColumns(unchanged="at"),
    "rollbacks.Comparison": TimeColumns(past="requested_at", timers="next_attempt_at"),
    "rollbacks.FollowUpStage": TimeColumns(past="begins_at ends_at finished_at", polls="wake_at"),
    "rollbacks.LogLine": TimeColumns(unchanged="at"),
    "rollbacks.Plan": TimeColumns(unchanged="planned_at"),
    "rollbacks.Rollback": TimeColumns(
        past="proposed_at approved_at approval_renewed_at first_call_at paused_at finished_at",
        polls="wake_at",
        leases="lease_expires_at",
    ),
    "rollbacks.RollbackGroup": TimeColumns(past="proposed_at approved_at waiting_since finished_at"),
    "rollbacks.RowCount": TimeColumns(past="counted_at", timers="next_at"),
    "rollbacks.Step": TimeColumns(past="started_at applied_at finished_at", timers="undo_until"),
    "rollbacks.Worker": TimeColumns(
        past="started_at self_test_passed_at",
        polls="wake_at",
        leases="lease_expires_at",
        unchanged="heartbeat_at",  # the row is deleted instead, or a stopped worker would look alive
    ),
}

TIME_COLUMNS = (
    MONITORING_COLUMNS
    | APPROVAL_COLUMNS
    | CALENDAR_COLUMNS
    | ACCOUNT_COLUMNS
    | RELEASE_COLUMNS
    | INCIDENT_COLUMNS
    | MESSAGE_COLUMNS
    | RUN_COLUMNS
)
