"""How an incident's timeline words the events whose audit text joins several clauses with colons."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Sentence:
    """Templates that are filled from an event's details. `text` follows the actor's name, and `quote` is below it."""

    text: str
    quote: str = ""


SENTENCES = {
    "incident.declared": Sentence("declared a {severity} incident"),
    "incident.kept_from_public": Sentence("marked the incident as not public", "{reason}"),
    "incident.recovery_halted": Sentence("Mitigation stopped", "{reason}"),
    "incident.resolved_anyway": Sentence("resolved the incident while a threshold was exceeded", "{broken}"),
    "environment.errors_risen": Sentence("The error rate of {environment} rose to {percent} (threshold {limit})"),
    "environment.errors_fallen": Sentence("The error rate of {environment} fell to {percent} (threshold {limit})"),
    "update.posted": Sentence("posted an update for {whom}", "{text}"),
    "update.corrected": Sentence("edited an update for {whom}", "{text}"),
    "update.proposed": Sentence("requested approval of an update for {whom}", "{text}"),
    "update.promised": Sentence("The message “{name}” scheduled the next update"),
    "update.overdue": Sentence("The next update became overdue"),
    "notice.given_up": Sentence("Could not notify {channel}. {why}", "{message}"),
    "notice.sent_blindly": Sentence("Resending to {channel}, which may receive a duplicate", "{message}"),
    "page.sent": Sentence("paged {names}", "{message}"),
    "page.cancelled": Sentence("cancelled the page to {target}"),
    "page.routed": Sentence("Paging {names} ({level}) about “{title}”"),
    "page.acknowledged": Sentence("acknowledged the page “{title}”"),
    "page.unanswered": Sentence("No one on call acknowledged “{title}”"),
    "page.undelivered": Sentence("No one on call could be reached about “{title}”"),
    "page.unassigned": Sentence("No one was on call for “{title}”"),
    "page.exhausted": Sentence("The page “{title}” reached its limit of {limit} repeats"),
    "page.answered_by_command": Sentence("The page “{title}” stopped because {name} is now the commander"),
    "page.resolved": Sentence("The page “{title}” was closed because {because}"),
    "alarm.raised": Sentence("Monitoring detected a problem", "{told}"),
    "watch.proposed": Sentence("A rollback was proposed automatically", "{told}"),
    "watch.waited": Sentence("The rollback did not start automatically", "{because}"),
    "alert.told": Sentence("“{title}” fired in {source}"),
    "alert.changed": Sentence("“{title}” changed in {source}"),
    "alert.ended": Sentence("“{title}” resolved in {source}"),
    "checklist.item_done": Sentence("completed “{text}”{note}"),
    "checklist.item_ruled_out": Sentence("marked “{text}” as not applicable{note}"),
    "checklist.item_undone": Sentence("reopened “{text}”{note}"),
    "rollback.proposed": Sentence("proposed “{title}”"),
    "rollback.cancellation_asked": Sentence("cancelled “{title}”", "{reason}"),
    "rollback.resumed": Sentence("resumed “{title}”", "{reason}"),
    "rollback.person_needed": Sentence("“{title}” is waiting for a responder", "{reason}"),
    "rollback.proof_failed": Sentence("The follow-up checks “{stage}” failed after “{title}”", "{message}"),
    "rollback_group.proposed": Sentence("proposed “{title}”"),
    "rollback_group.cancel_requested": Sentence("cancelled “{title}”", "{reason}"),
    "rollback_group.pause_requested": Sentence("paused “{title}”", "{reason}"),
    "rollback_group.resumed": Sentence("resumed “{title}”", "{reason}"),
}
