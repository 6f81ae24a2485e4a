"""Add the approval baseline, and the functions that read and advance it."""

from django.db import migrations, models
from django.db.models.functions import Now

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import (
    AddTenantConstraints,
    EnableRowLevelSecurity,
    MakeTables,
    define_tenant_table,
)

AUTHORITIES = ["upgrade", "operator", "sole_approver", "approval"]
TABLES = MakeTables(
    define_tenant_table(
        "Baseline",
        {
            "number": models.PositiveIntegerField(db_default=0),
            "changes": models.JSONField(),
            "hash": models.CharField(max_length=64, db_default=""),
            "authority": models.CharField(max_length=20),
            "person": TenantForeignKey("accounts.person", null=True, related_name="+", db_index=False),
            "approval_request": TenantForeignKey(
                "approvals.approvalrequest", null=True, related_name="+", db_index=False
            ),
            "created_at": models.DateTimeField(db_default=Now()),
        },
        constraints=[
            models.UniqueConstraint(fields=["organisation", "number"], name="one_baseline_per_number"),
            models.CheckConstraint(condition=models.Q(authority__in=AUTHORITIES), name="baseline_authority_is_valid"),
        ],
    ),
    define_tenant_table(
        "BaselineEntry",
        {
            "baseline": TenantForeignKey("approvals.baseline", related_name="+", db_index=False),
            "kind": models.CharField(max_length=20),
            "subject_id": models.UUIDField(),
            "part": models.TextField(),
            "content": models.JSONField(),
        },
        constraints=[
            models.UniqueConstraint(
                fields=["organisation", "kind", "subject_id", "part"], name="one_baseline_entry_per_setting"
            )
        ],
    ),
)
READING = """
CREATE FUNCTION read_configuration(organisation uuid, entry_kind text, subject uuid)
RETURNS TABLE (subject_id uuid, part text, content jsonb) LANGUAGE plpgsql STABLE AS $$
DECLARE
  -- A null subject selects them all. A range, unlike an OR, lets one cached plan use an index in both cases.
  low uuid := coalesce(subject, '00000000-0000-0000-0000-000000000000');
  high uuid := coalesce(subject, 'ffffffff-ffff-ffff-ffff-ffffffffffff');
BEGIN
  CASE entry_kind
  WHEN 'rule' THEN RETURN QUERY
    SELECT r.id, '', jsonb_build_object('name', r.name, 'because', r.because, 'kinds', r.kinds,
        'severities', r.severities, 'procedures', r.procedures, 'environment_kinds', r.environment_kinds,
        'service_id', r.service_id, 'environment_id', r.environment_id, 'impacts', r.impacts, 'demand', r.demand,
        'due_minutes', r.due_minutes, 'expires_minutes', r.expires_minutes, 'ladder', r.ladder,
        'told_after', r.told_after, 'told_within_minutes', r.told_within_minutes)
      FROM approvals_rule r WHERE r.organisation_id = organisation AND r.id BETWEEN low AND high AND r.active;
  WHEN 'role' THEN RETURN QUERY  -- the part is the service or environment, or empty for the whole organisation
    SELECT r.id, '', to_jsonb(r.rights) FROM accounts_role r
     WHERE r.organisation_id = organisation AND r.id BETWEEN low AND high
    UNION ALL
    SELECT g.role_id, coalesce(g.environment_id, g.service_id)::text, to_jsonb(g.rights) FROM accounts_grant g
     WHERE g.organisation_id = organisation AND g.role_id BETWEEN low AND high;
  WHEN 'member' THEN RETURN QUERY  -- with the assignment's ID, so that revoking it ends the approval for good
    SELECT h.role_id, h.person_id::text, to_jsonb(h.id) FROM accounts_roleholding h
     WHERE h.organisation_id = organisation AND h.role_id BETWEEN low AND high;
  WHEN 'substitute' THEN RETURN QUERY
    SELECT s.role_id, s.person_id::text, 'true'::jsonb FROM accounts_substitute s
     WHERE s.organisation_id = organisation AND s.role_id BETWEEN low AND high;
  WHEN 'sso_group' THEN RETURN QUERY
    SELECT DISTINCT m.role_id, m."group"::text, 'true'::jsonb FROM accounts_groupmapping m
     WHERE m.organisation_id = organisation AND m.role_id BETWEEN low AND high;
  WHEN 'break_glass' THEN RETURN QUERY
    SELECT o.id, '', 'true'::jsonb FROM accounts_organisation o WHERE o.id = organisation AND o.break_glass_allowed;
  WHEN 'environment' THEN RETURN QUERY
    SELECT e.id, '', to_jsonb(e.kind) FROM deployments_environment e
     WHERE e.organisation_id = organisation AND e.id BETWEEN low AND high AND e.archived_at IS NULL;
  WHEN 'connection' THEN RETURN QUERY  -- the subject is the environment, and the part is the connection's role in it
    SELECT link.environment_id, link.role::text, jsonb_build_object('id', c.id, 'provider', c.provider,
        'base_url', c.base_url, 'settings', c.settings, 'runner', c.runner_id,
        'enrolled_at', (SELECT floor(extract(epoch FROM r.enrolled_at) * 1000) FROM providers_runner r
                         WHERE r.id = c.runner_id))
      FROM deployments_environmentconnection link
      JOIN providers_connection c ON c.id = link.connection_id
      JOIN deployments_environment e ON e.id = link.environment_id AND e.archived_at IS NULL
     WHERE link.organisation_id = organisation AND link.environment_id BETWEEN low AND high
       AND can_change_systems(link.role, c.provider);
  WHEN 'playbook' THEN RETURN QUERY
    SELECT p.id, p.slug::text, to_jsonb(r.content_hash) FROM playbooks_playbook p
      JOIN playbooks_revision r ON r.id = p.published_id
     WHERE p.organisation_id = organisation AND p.id BETWEEN low AND high;
  END CASE;
END $$;

CREATE FUNCTION can_change_systems(role text, provider text) RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
  -- Notifications change nothing, but the generic HTTP provider can send any request, whatever its role.
  SELECT role NOT IN ('chat','mail','paging','phone','status','tracker') OR provider = 'http'
$$;

CREATE FUNCTION compare_with_baseline(organisation uuid, selectors jsonb)
RETURNS TABLE (kind text, subject_id uuid, part text, approved jsonb, live jsonb) LANGUAGE plpgsql STABLE AS $$
DECLARE
  s record;
BEGIN
  FOR s IN SELECT * FROM jsonb_to_recordset(selectors) AS selector (kind text, subject_id uuid, part text) LOOP
    RETURN QUERY
      SELECT s.kind, v.subject_id, v.part, (array_agg(v.content) FILTER (WHERE v.is_approved))[1],
             (array_agg(v.content) FILTER (WHERE NOT v.is_approved))[1]
        FROM (SELECT e.subject_id, e.part, e.content, true AS is_approved FROM approvals_baselineentry e
               WHERE e.organisation_id = organisation AND e.kind = s.kind AND e.subject_id
                     BETWEEN coalesce(s.subject_id, '00000000-0000-0000-0000-000000000000')
                         AND coalesce(s.subject_id, 'ffffffff-ffff-ffff-ffff-ffffffffffff')
              UNION ALL
              SELECT c.*, false FROM read_configuration(organisation, s.kind, s.subject_id) c) v
       WHERE s.part IS NULL OR v.part = s.part GROUP BY v.subject_id, v.part;
  END LOOP;
END $$;

CREATE FUNCTION get_baseline_entry(organisation uuid, entry_kind text, subject uuid, entry_part text) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN (SELECT e.content FROM approvals_baselineentry e WHERE e.organisation_id = organisation
             AND e.kind = entry_kind AND e.subject_id = subject AND e.part = entry_part);
END $$;

CREATE FUNCTION is_permission_approved(assignment uuid, permission text, scope text) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
  -- The baseline governs only the permissions to approve.
  IF permission NOT IN ('approve', 'approve_restores', 'approve_destruction') THEN RETURN true; END IF;
  RETURN EXISTS (
    SELECT FROM accounts_roleholding h
      JOIN approvals_baselineentry member ON (member.organisation_id, member.kind, member.subject_id, member.part)
                                           = (h.organisation_id, 'member', h.role_id, h.person_id::text)
      JOIN approvals_baselineentry role ON (role.organisation_id, role.kind, role.subject_id)
                                         = (h.organisation_id, 'role', h.role_id)
     WHERE h.id = assignment AND member.content = to_jsonb(h.id)
       AND (scope IS NULL OR role.part IN ('', scope)) AND role.content ? permission);
END $$;
"""
ADVANCING = """
CREATE FUNCTION lock_baseline(organisation uuid) RETURNS void LANGUAGE sql AS $$
  SELECT pg_advisory_xact_lock(hashtext('approval-baseline'), hashtext(organisation::text))
$$;

CREATE FUNCTION list_usable_assignments(organisation uuid)
RETURNS TABLE (id uuid, person_id uuid, permissions text[]) LANGUAGE sql STABLE AS $$
  -- The role assignments of the people who can sign in, each with its permissions in any scope.
  SELECT h.id, h.person_id, r.rights::text[] || ARRAY(SELECT unnest(g.rights)::text FROM accounts_grant g
                                                       WHERE g.role_id = r.id)
    FROM accounts_roleholding h JOIN accounts_role r ON r.id = h.role_id
    JOIN accounts_person p ON p.id = h.person_id AND p.active
    JOIN accounts_user u ON u.id = p.user_id AND u.is_active AND (u.password NOT LIKE '!%' OR u.last_login IS NOT NULL)
   WHERE h.organisation_id = organisation
$$;

CREATE FUNCTION has_other_baseline_approver(organisation uuid, person uuid) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN EXISTS (SELECT FROM list_usable_assignments(organisation) a
                  WHERE a.person_id <> person AND 'approve' = ANY (a.permissions)
                    AND is_permission_approved(a.id, 'approve', NULL));
END $$;

CREATE FUNCTION has_baseline_vote(organisation uuid, request uuid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
  -- Whether this transaction used a vote on the request by an approver under the baseline.
  RETURN EXISTS (
    SELECT FROM approvals_question q
      JOIN approvals_vote v ON v.question_id = q.id AND v.decision = 'approve' AND v.withdrawn_at IS NULL
      JOIN accounts_roleholding h ON h.person_id = v.person_id,
      unnest('{approve,approve_restores,approve_destruction}'::text[]) permission
     WHERE q.organisation_id = organisation AND q.id = request AND q.state = 'granted'
       AND v.consumed_at >= transaction_timestamp() AND is_permission_approved(h.id, permission, NULL));
END $$;

CREATE FUNCTION check_baseline() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  previous approvals_baseline;
  change approvals_controlchange;
BEGIN
  PERFORM lock_baseline(NEW.organisation_id);
  SELECT b.number, b.hash INTO previous.number, previous.hash FROM approvals_baseline b
   WHERE b.organisation_id = NEW.organisation_id ORDER BY b.number DESC LIMIT 1;
  NEW.number := coalesce(previous.number, 0) + 1;
  NEW.hash := encode(sha256(convert_to(coalesce(previous.hash, '') || NEW.changes::text, 'UTF8')), 'hex');

  IF NEW.authority = 'upgrade' AND NEW.number > 1 THEN
    RAISE EXCEPTION 'An upgrade can create only the first baseline.' USING ERRCODE = 'RG023';
  ELSIF NEW.authority = 'sole_approver'
        AND (NEW.person_id IS NULL OR has_other_baseline_approver(NEW.organisation_id, NEW.person_id)) THEN
    RAISE EXCEPTION 'Another user must approve this change to the baseline.' USING ERRCODE = 'RG023';
  ELSIF NEW.authority = 'approval' THEN
    IF NOT has_baseline_vote(NEW.organisation_id, NEW.approval_request_id) THEN
      RAISE EXCEPTION 'No approver under the previous baseline approved this change.' USING ERRCODE = 'RG023';
    END IF;
    -- Each entry was either listed in the request, or is what the approved action has just written.
    SELECT * INTO change FROM approvals_controlchange c WHERE c.question_id = NEW.approval_request_id;
    IF EXISTS (
      SELECT FROM (
        SELECT * FROM jsonb_to_recordset(NEW.changes) AS e (kind text, subject_id uuid, part text, content jsonb)
        EXCEPT
        SELECT * FROM jsonb_to_recordset(change.binding -> 'changes')
                      AS listed (kind text, subject_id uuid, part text, live jsonb)) e
       WHERE change.deed = 'baseline.review' OR e.content IS DISTINCT FROM (
         SELECT c.content FROM read_configuration(NEW.organisation_id, e.kind, e.subject_id) c WHERE c.part = e.part))
    THEN
      RAISE EXCEPTION 'The change to the baseline differs from what was approved.' USING ERRCODE = 'RG023';
    END IF;
  END IF;
  RETURN NEW;
END $$;

CREATE FUNCTION apply_baseline() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  DELETE FROM approvals_baselineentry e
   USING jsonb_to_recordset(NEW.changes) AS c (kind text, subject_id uuid, part text, content jsonb)
   WHERE (e.organisation_id, e.kind, e.subject_id, e.part) = (NEW.organisation_id, c.kind, c.subject_id, c.part);
  INSERT INTO approvals_baselineentry (id, organisation_id, baseline_id, kind, subject_id, part, content)
  SELECT gen_random_uuid(), NEW.organisation_id, NEW.id, c.*
    FROM jsonb_to_recordset(NEW.changes) AS c (kind text, subject_id uuid, part text, content jsonb)
   WHERE c.content IS NOT NULL;
  RETURN NULL;
END $$;

CREATE TRIGGER baseline_is_authorised BEFORE INSERT ON approvals_baseline FOR EACH ROW
  EXECUTE FUNCTION check_baseline();
CREATE TRIGGER baseline_is_applied AFTER INSERT ON approvals_baseline FOR EACH ROW EXECUTE FUNCTION apply_baseline();
CREATE TRIGGER baseline_is_immutable BEFORE UPDATE OR DELETE ON approvals_baseline FOR EACH ROW
  EXECUTE FUNCTION reject_change();
CREATE TRIGGER entries_follow_the_baseline BEFORE INSERT OR UPDATE OR DELETE ON approvals_baselineentry FOR EACH ROW
  WHEN (pg_trigger_depth() = 0) EXECUTE FUNCTION reject_change();
"""


class Migration(migrations.Migration):
    dependencies = [
        ("accounts", "0017_released_addresses"),
        ("approvals", "0014_assistant_proposals"),
        ("deployments", "0034_pin_exemptions"),
        ("playbooks", "0011_playbook_file_deleted_at"),
        ("providers", "0011_rename_constraints"),
    ]
    operations = [
        TABLES,
        migrations.AddField("controlchange", "binding", models.JSONField(default=dict, db_default={})),
        AddTenantConstraints("approvals"),
        EnableRowLevelSecurity(),
        migrations.RunSQL([READING, ADVANCING]),
    ]
