"""Audit event kinds for alerts, user reports, watches and pre-approvals."""

from apps.timeline.event_kinds import register_event_kind

ALERT_FIRED = register_event_kind("alert.told", "{source} tells: {title}")
ALERT_RESOLVED = register_event_kind("alert.ended", "{source} tells that it is over: {title}")
ALERT_LATE = register_event_kind(
    "alert.late", "{source} tells late: {title}. No incident was declared, because {because}."
)
ALARM_RAISED = register_event_kind("alarm.raised", "A signal says that something is wrong: {told}")
ALARM_REVIEWED = register_event_kind("alarm.judged", "{actor} judged the alarm: {verdict}")
RULE_CREATED = register_event_kind("alert_rule.made", "{actor} decided what an alert means: {says}")
RULE_RETIRED = register_event_kind(
    "alert_rule.retired", "{actor} decided that this alert means nothing any more: {says}"
)
USER_REPORTED = register_event_kind("user_report.taken", "A user reports it{critical}{text}")
WATCH_STARTED = register_event_kind(
    "watch.begun", "{actor} turned on automatic proposals of “{playbook}” in {environment}"
)
WATCH_ENDED = register_event_kind(
    "watch.ended", "{actor} turned off automatic proposals of “{playbook}” in {environment}"
)
TRIGGER_MODE_SET = register_event_kind(
    "watch.trigger_set", "{actor} set the trigger “{trigger}” in {environment} to {mode}"
)
PROPOSED = register_event_kind("watch.proposed", "A rollback was proposed automatically, in the name of {name}: {told}")
PROPOSAL_FAILED = register_event_kind(
    "watch.refused", "The playbook “{playbook}” could not be proposed automatically: {because}"
)
AUTO_START_DENIED = register_event_kind("watch.waited", "No automatic start, so it needs approval: {because}")
PRE_APPROVAL_GRANTED = register_event_kind(
    "standing_agreement.given",
    "The playbook “{playbook}” may start automatically in {environment} until {until}, as approved",
)
PRE_APPROVAL_ENDED = register_event_kind(
    "standing_agreement.ended",
    "The playbook “{playbook}” may no longer start automatically in {environment}: {because}",
)
