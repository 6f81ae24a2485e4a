"""Reword the errors that SQL functions raise. SQLSTATEs and behaviour are unchanged."""

from django.db import migrations

NEW_BY_OLD = {
    "Erased person ": "Erased user ",  # prefix of new pseudonyms; existing ones are unchanged
    "Nobody has agreed to this beforehand.": "No pre-approval covers this rollback.",
    "What was agreed beforehand is over.": "The pre-approval has expired or been revoked.",
    "Something else was agreed beforehand.": "The plan does not match the pre-approval.",
    "Something would be lost or destroyed, which nobody can agree to beforehand.": (
        "Data loss and destructive steps cannot be pre-approved."
    ),
    "Others must agree to this than those who agreed beforehand.": (
        "The required approvers differ from those of the pre-approval."
    ),
    "Rollbacks are frozen here.": "Rollbacks are frozen in this environment.",
    "It began by itself less than % minutes ago.": "An automatic rollback started less than % minutes ago.",
    "Somebody who agreed beforehand could not agree to it any more.": (
        "A user who gave the pre-approval is no longer an eligible approver."
    ),
    "What was agreed on has run out, and nothing was sent.": "The approval expired before any request was sent.",
    "Who allowed break-glass does not use it.": "The user who enabled break-glass cannot use it.",
    "Break-glass is never deleted.": "A break-glass session cannot be deleted.",
    "Break-glass is not allowed here.": "Break-glass must be enabled, and a new session cannot have a review.",
    "Break-glass keeps what was written, and never lasts longer.": (
        "A break-glass session cannot be edited or extended."
    ),
    "A review has somebody and some words.": "A review requires a reviewer and a comment.",
    "What was agreed on is something else.": "The content does not match what was approved.",
    "Somebody rejected it.": "The approval request was rejected.",
    "The question has expired.": "The approval request has expired.",
    "% of the needed votes are missing or no longer count.": "Required approvals missing or no longer valid: %.",
    "A debt stays until it is acknowledged.": "A pending acknowledgement cannot be edited or deleted.",
    "Nobody has agreed to step % of this plan.": "Step % of this plan has not been approved.",
    "Votes about step % of this plan are missing.": "Step % of this plan is missing required approvals.",
    "It is not as it was known.": "The cached state is stale.",
    "A change of % was not recorded.": "A change to % has no audit event.",
    "Whoever agreed beforehand has brought this about.": (
        "All users who gave the pre-approval were involved in causing this rollback."
    ),
    "Only people who brought this about have agreed.": (
        "Approval is required from a user who was not involved in this request."
    ),
    "Everybody who has agreed may be one person.": "The approvals may come from duplicate accounts of the same user.",
    "Only somebody without access can be erased, once.": (
        "Only a deactivated user who has not been erased can be erased."
    ),
    "What was left after an earlier erasure was changed, so nobody can be erased from this record.": (
        "Cannot erase the user: audit events were modified after an earlier erasure."
    ),
    "The fence % is not the newest (%).": "Fencing token % is stale (current: %).",
    "An attempt cannot go from % to %.": "Invalid attempt transition from % to %.",
    "An attempt keeps its identity.": "The identifying fields of an attempt are immutable.",
    "What this step changes is frozen elsewhere.": "The target of this step is frozen in another environment.",
    "No new intent while the rollback is %.": "Cannot start an attempt while the rollback is %.",
    "Steps go in order.": "Steps must run sequentially.",
    "No new intent for a step that is not running.": "Cannot start an attempt for a step that is not running.",
    "An attempt is born in flight.": "A new attempt must have the state in_flight.",
    "% never changes.": "Rows in % are immutable.",
    "A run does not end while this is on: %.": "The run cannot end while these are still enabled: %.",
    "A run that still changes something gives way to no other.": (
        "Only a running rollback with no unresolved attempts can be superseded."
    ),
    "A published revision never changes.": "A published revision is immutable.",
    "A question keeps how it was decided.": "The decision on an approval request is immutable.",
    "A question keeps who brought it about.": "The users involved in an approval request cannot be changed.",
    "A question keeps its content.": "The content of an approval request is immutable.",
    "A question that is % stays so.": "An approval request that is % cannot change state.",
    "A rollback cannot be born %.": "Invalid initial rollback state: %.",
    "A fence never goes back.": "A fencing token cannot decrease.",
    "Code of schema epoch % takes no run of epoch %.": "A worker at schema epoch % cannot claim a run at epoch %.",
    "A rollback that is % stays so.": "A rollback that is % cannot change state.",
    "A started rollback keeps its plan.": "The plan of a started rollback is immutable.",
    "A rollback keeps its requester and its environment.": "The requester and environment of a rollback are immutable.",
    "An unapproved rollback cannot become %.": "An unapproved rollback cannot transition to %.",
    "Nobody else has agreed to change production.": (
        "Production changes require approval from someone other than the requester."
    ),
    "A standing agreement keeps its terms, and stays over.": "A pre-approval cannot be edited or reactivated.",
    "A gate is never left out.": "An approval gate cannot be skipped.",
    "The plan says whether a step needs an agreement.": "The approval requirement of a step must match the plan.",
    "A rollback that is superseded stays so.": "A superseded rollback cannot change state.",
    "The record is append-only.": "The audit log is append-only.",
    "Number % of the record is not whole, so nobody can be erased from it.": (
        "Cannot erase the user: audit event % failed verification."
    ),
    "A vote counts only with the right to agree.": "The approver lacks the required permission.",
    "A vote keeps its answer.": "An approval or rejection cannot be edited.",
    "A vote that has decided stays.": "An approval cannot be withdrawn after the request is closed.",
    "Nobody was asked about these words.": "This status update has no matching approval request.",
    "Nobody has agreed to these words.": "This status update has not been approved.",
}
FUNCTIONS_SQL = """
SELECT pg_get_functiondef(oid) FROM pg_proc
WHERE pronamespace = 'public'::regnamespace AND prokind = 'f' AND strpos(prosrc, 'RAISE EXCEPTION') > 0
"""


def replace_messages(connection, replacements):
    """Redefine the functions that contain these messages. Raises RuntimeError if a message is not found.

    The definition includes SECURITY and search_path, and CREATE OR REPLACE keeps the owner and privileges.
    """
    missing = set(replacements)
    with connection.cursor() as cursor:
        cursor.execute(FUNCTIONS_SQL)
        for (original,) in cursor.fetchall():
            definition = original
            for old, new in replacements.items():
                if (literal := f"'{old}'") in original:
                    definition = definition.replace(literal, f"'{new}'")
                    missing.discard(old)
            if definition != original:
                cursor.execute(definition)
    if missing:
        raise RuntimeError(f"No SQL function contains these messages: {sorted(missing)}")


def use_new_messages(apps, schema_editor):
    replace_messages(schema_editor.connection, NEW_BY_OLD)


def use_old_messages(apps, schema_editor):
    replace_messages(schema_editor.connection, {new: old for old, new in NEW_BY_OLD.items()})


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0010_standard_names"),
        ("approvals", "0009_standard_names"),
        ("communications", "0008_standard_names"),
        ("deployments", "0010_standard_names"),
        ("detection", "0005_standard_names"),
        ("playbooks", "0005_standard_names"),
        ("rollbacks", "0016_standard_names"),
        ("timeline", "0007_standard_names"),
    ]

    operations = [migrations.RunPython(use_new_messages, use_old_messages)]
