"""Take each organisation's present configuration as its first baseline, and enforce it on votes and starts."""

from django.db import migrations

VOTES = """
CREATE OR REPLACE FUNCTION permitted_role_assignments(q approvals_question) RETURNS TABLE (person_id uuid, slug text)
LANGUAGE sql STABLE AS $$
  SELECT h.person_id, r.slug::text FROM accounts_roleholding h
    JOIN accounts_role r ON r.id = h.role_id
    WHERE h.organisation_id = q.organisation_id AND EXISTS (
      SELECT 1 FROM guardian_groupobjectpermission g
        JOIN auth_permission a ON a.id = g.permission_id
        JOIN django_content_type c ON c.id = g.content_type_id
        WHERE g.group_id = r.group_id AND a.codename = q."right" AND (
          (c.app_label = 'accounts' AND c.model = 'organisation' AND g.object_pk = q.organisation_id::text)
          OR (c.app_label = 'deployments' AND c.model = 'service' AND g.object_pk = q.service_id::text)
          OR (c.app_label = 'deployments' AND c.model = 'environment' AND g.object_pk = q.environment_id::text))
          AND is_permission_approved(h.id, q."right", g.object_pk))
$$;

CREATE OR REPLACE FUNCTION is_voter_eligible(q approvals_question, s approvals_seat, v approvals_vote) RETURNS boolean
LANGUAGE sql STABLE AS $$
  SELECT EXISTS (SELECT 1 FROM accounts_person p JOIN accounts_user u ON u.id = p.user_id
    JOIN permitted_role_assignments(q) r ON r.person_id = p.id
    WHERE p.organisation_id = v.organisation_id AND p.id = v.person_id AND p.active AND u.is_active
      AND p.id <> q.requester_id
      AND (cardinality(s.roles) = 0 OR r.slug = ANY (s.roles)
        OR (p.id = ANY (s.substitutes) AND v.cast_at >= s.substitutes_from AND EXISTS (
          SELECT 1 FROM accounts_substitute x JOIN accounts_role named ON named.id = x.role_id
          WHERE x.organisation_id = v.organisation_id AND x.person_id = p.id AND named.slug = ANY (s.roles)
            AND get_baseline_entry(x.organisation_id, 'substitute', x.role_id, p.id::text) IS NOT NULL))))
$$;

CREATE FUNCTION check_break_glass_baseline() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF get_baseline_entry(NEW.organisation_id, 'break_glass', NEW.organisation_id, '') IS NULL THEN
    RAISE EXCEPTION 'Break-glass is not enabled in the baseline.' USING ERRCODE = 'RG015';
  END IF;
  RETURN NEW;
END $$;
CREATE TRIGGER break_glass_was_approved BEFORE INSERT ON approvals_breakglass FOR EACH ROW
  EXECUTE FUNCTION check_break_glass_baseline();
"""
STARTS = """
CREATE FUNCTION list_baseline_rules(organisation uuid, situation jsonb) RETURNS TABLE (rule jsonb, is_waiver boolean)
LANGUAGE sql STABLE AS $$
  -- The baseline's rules that match a start, other than self-approval.
  SELECT rule, coalesce(rule #> '{demand,all_of}', '[]') = '[]' AND coalesce(rule #> '{demand,any_of}', '[]') = '[]'
    FROM approvals_baselineentry e, LATERAL (SELECT e.content AS rule) r
   WHERE e.organisation_id = organisation AND e.kind = 'rule' AND NOT rule -> 'demand' ? 'alone'
     AND (rule -> 'kinds' = '[]' OR rule -> 'kinds' ? 'rollback.start')
     AND (rule -> 'severities' = '[]' OR rule -> 'severities' ? (situation ->> 'severity'))
     AND (rule -> 'procedures' = '[]' OR rule -> 'procedures' ? (situation ->> 'procedure'))
     AND (rule -> 'impacts' = '[]'
          OR rule -> 'impacts' ?| ARRAY(SELECT jsonb_array_elements_text(situation -> 'impacts')))
     AND EXISTS (SELECT FROM jsonb_array_elements(situation -> 'places') scope
                  WHERE rule -> 'service_id' IN ('null', scope -> 'service')
                    AND rule -> 'environment_id' IN ('null', scope -> 'environment')
                    AND (rule -> 'environment_kinds' = '[]' OR rule -> 'environment_kinds' ? (scope ->> 'kind')))
$$;

CREATE FUNCTION requires_approvers(q approvals_question, requirement jsonb) RETURNS boolean LANGUAGE sql STABLE AS $$
  -- Whether the request has a slot for each `all_of` role, and enough slots that only `any_of` roles can fill.
  SELECT NOT EXISTS (
    SELECT FROM (SELECT jsonb_build_array(role) AS roles, 1 AS needed
                   FROM jsonb_array_elements(requirement -> 'all_of') role
                 UNION ALL
                 SELECT requirement -> 'any_of', coalesce((requirement ->> 'needed')::int, 1)
                  WHERE requirement -> 'any_of' <> '[]') wanted
     WHERE wanted.needed > (SELECT count(*) FROM approvals_seat s WHERE s.question_id = q.id
                               AND cardinality(s.roles) > 0 AND to_jsonb(s.roles) <@ wanted.roles))
$$;

CREATE FUNCTION list_plan_targets(run rollbacks_rollback, plan jsonb)
RETURNS TABLE (is_current boolean, is_approved boolean) LANGUAGE sql STABLE AS $$
  -- For each step that changes something: whether its connection is the environment's, and is in the baseline.
  SELECT coalesce(live.content ->> 'id' = step #>> '{connection,id}', false),
         coalesce(live.content = get_baseline_entry(run.organisation_id, 'connection', run.environment_id, live.part),
                  false)
    FROM jsonb_array_elements(plan -> 'steps') step
    LEFT JOIN read_configuration(run.organisation_id, 'connection', run.environment_id) live
           ON live.part = step ->> 'role'
   WHERE step ->> 'kind' = 'action' AND can_change_systems(step ->> 'role', step ->> 'provider')
     AND (step ->> 'risk' <> 'safe' OR step ->> 'role' = 'flags' OR step ->> 'action' IN ('flags_on', 'flags_off'))
$$;

CREATE FUNCTION require_baseline_waiver(run rollbacks_rollback, plan jsonb, situation jsonb) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
  approved_kind text := get_baseline_entry(run.organisation_id, 'environment', run.environment_id, '') #>> '{}';
  is_covered boolean := (SELECT bool_and(t.is_current AND t.is_approved) FROM list_plan_targets(run, plan) t);
  production jsonb := jsonb_build_object('places', jsonb_build_array(jsonb_build_object(
    'environment', run.environment_id, 'service', run.service_id, 'kind', 'production')));
BEGIN
  IF is_covered IS NULL THEN RETURN; END IF;  -- the plan changes nothing
  IF NOT is_covered OR approved_kind IS NULL THEN
    RAISE EXCEPTION 'The baseline does not have a connection that the plan changes.' USING ERRCODE = 'RG022';
  END IF;
  IF (plan ? 'production' OR lower(btrim(approved_kind)) NOT IN ('staging', 'preview', 'development')) AND NOT (
       EXISTS (SELECT FROM list_baseline_rules(run.organisation_id, situation || production) r WHERE r.is_waiver)
       AND EXISTS (SELECT FROM playbooks_revision r WHERE r.id = run.revision_id AND to_jsonb(r.content_hash)
                     = get_baseline_entry(run.organisation_id, 'playbook', r.playbook_id, plan #>> '{playbook,slug}')))
  THEN
    RAISE EXCEPTION 'No waiver in the baseline covers this production change.' USING ERRCODE = 'RG022';
  END IF;
END $$;

CREATE FUNCTION check_start_against_baseline() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  q approvals_question;
  plan jsonb;
  situation jsonb;
  is_met boolean;
BEGIN
  IF TG_OP = 'UPDATE' AND OLD.state <> 'awaiting_approval' THEN RETURN NEW; END IF;
  SELECT * INTO q FROM approvals_question WHERE organisation_id = NEW.organisation_id AND id = NEW.question_id;
  IF q.break_glass_id IS NOT NULL THEN RETURN NEW; END IF;
  SELECT convert_from(p.canonical, 'UTF8')::jsonb INTO plan FROM rollbacks_plan p WHERE p.id = NEW.plan_id;
  situation := coalesce(q.rule #> '{decided_by,situation}', jsonb_build_object(  -- missing in the oldest requests
    'severity', plan #> '{incident,severity}', 'procedure', plan #> '{playbook,slug}'));

  IF q.beforehand_id IS NOT NULL AND NOT EXISTS (
      SELECT FROM detection_standingagreement a JOIN approvals_question advance ON advance.id = a.question_id
       WHERE a.question_id = q.beforehand_id AND advance.rule -> 'also' IS NOT DISTINCT FROM q.rule -> 'also'
         AND a.configuration_hash = environment_configuration_hash(NEW.environment_id)
         AND NOT EXISTS (SELECT FROM list_plan_targets(NEW, plan) t WHERE NOT t.is_current)) THEN
    RAISE EXCEPTION 'The environment, a connection or the approvers changed after the pre-approval.'
      USING ERRCODE = 'RG017';
  END IF;

  IF NOT EXISTS (SELECT FROM approvals_seat s WHERE s.question_id = q.id) THEN
    IF EXISTS (SELECT FROM approvals_rule r WHERE r.organisation_id = NEW.organisation_id AND r.active
                  AND r.demand ? 'alone')
       AND 1 >= (SELECT count(DISTINCT a.person_id) FROM list_usable_assignments(NEW.organisation_id) a
                  WHERE a.permissions && '{propose,approve}') THEN
      RETURN NEW;  -- self-approval in a team of one
    END IF;
    PERFORM require_baseline_waiver(NEW, plan, situation);
  END IF;

  -- Precedence decides which rule wins, but the winner is always a matching rule. Additive rules always apply.
  SELECT bool_or(requires_approvers(q, r.rule -> 'demand')) FILTER (WHERE r.rule -> 'impacts' <> '["privacy"]')
           IS NOT false
         AND bool_and(requires_approvers(q, r.rule -> 'demand')) FILTER (WHERE r.rule -> 'impacts' = '["privacy"]')
           IS NOT false
    INTO is_met FROM list_baseline_rules(NEW.organisation_id, situation) r WHERE NOT r.is_waiver;
  IF NOT is_met THEN
    RAISE EXCEPTION 'The approvers do not satisfy the rules in the baseline.' USING ERRCODE = 'RG022';
  END IF;
  RETURN NEW;
END $$;
CREATE TRIGGER start_satisfies_baseline BEFORE INSERT OR UPDATE OF state ON rollbacks_rollback FOR EACH ROW
  WHEN (NEW.state = 'queued') EXECUTE FUNCTION check_start_against_baseline();
"""
PRE_APPROVALS = """
CREATE OR REPLACE FUNCTION environment_configuration_hash(environment uuid) RETURNS text LANGUAGE sql STABLE AS $$
  SELECT encode(sha256(convert_to(jsonb_build_array(s.slug, e.name, e.kind, e.public_url, e.serving, (
      SELECT jsonb_object_agg(link.role, jsonb_build_array(c.id, c.version, c.base_url, c.settings, c.runner_id))
        FROM deployments_environmentconnection link JOIN providers_connection c ON c.id = link.connection_id
       WHERE link.environment_id = e.id AND can_change_systems(link.role, c.provider)
    ))::text, 'UTF8')), 'hex')
    FROM deployments_environment e JOIN deployments_service s ON s.id = e.service_id WHERE e.id = environment
$$;

ALTER TABLE detection_standingagreement DISABLE TRIGGER USER;
UPDATE detection_standingagreement a SET configuration_hash = environment_configuration_hash(q.environment_id)
  FROM approvals_question q WHERE q.id = a.question_id AND a.watch_id IS NOT NULL AND a.ended_at IS NULL;
ALTER TABLE detection_standingagreement ENABLE TRIGGER USER;
"""
FIRST_BASELINES = """
INSERT INTO approvals_baseline (id, organisation_id, authority, changes)
SELECT gen_random_uuid(), o.id, 'upgrade', coalesce((
  SELECT jsonb_agg(jsonb_build_object('kind', kind, 'subject_id', c.subject_id, 'part', c.part, 'content', c.content))
    FROM unnest('{rule,role,member,substitute,sso_group,break_glass,environment,connection,playbook}'::text[]) kind,
         read_configuration(o.id, kind, NULL) c), '[]')
  FROM accounts_organisation o;
"""


class Migration(migrations.Migration):
    dependencies = [
        ("approvals", "0015_baseline"),
        ("detection", "0017_alert_series"),
        ("drills", "0004_rename_constraints"),
        ("rollbacks", "0029_assistant_proposals"),
    ]
    operations = [migrations.RunSQL([VOTES, STARTS, PRE_APPROVALS, FIRST_BASELINES])]
