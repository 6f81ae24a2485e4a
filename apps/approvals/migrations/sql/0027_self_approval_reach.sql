-- Who works alone. In these functions, null `environments` stands for every scope in the organisation.

CREATE FUNCTION list_enclosing_scopes(organisation uuid, environments uuid[])
RETURNS uuid[] LANGUAGE sql STABLE AS $$
  -- The scopes whose permissions apply in any of the environments: themselves, their services and the organisation.
  SELECT organisation || environments || ARRAY(SELECT e.service_id FROM deployments_environment e
                                                WHERE e.organisation_id = organisation AND e.id = ANY (environments))
$$;

CREATE FUNCTION list_participants(organisation uuid, environments uuid[])
RETURNS SETOF uuid LANGUAGE plpgsql STABLE AS $$
-- The users who can sign in, and can propose or approve in any of the environments.
DECLARE
  scopes uuid[] := list_enclosing_scopes(organisation, environments);
BEGIN
  RETURN QUERY
    SELECT DISTINCT a.person_id FROM list_usable_assignments(organisation) a
      JOIN accounts_roleholding h ON h.id = a.id JOIN accounts_role r ON r.id = h.role_id
     WHERE r.rights::text[] && '{propose,approve}' OR EXISTS (
       SELECT FROM accounts_grant g WHERE g.role_id = r.id AND g.rights::text[] && '{propose,approve}'
          AND (environments IS NULL OR coalesce(g.environment_id, g.service_id) = ANY (scopes)));
END $$;

CREATE FUNCTION find_colleague_removal(organisation uuid, person uuid, permissions text[], environments uuid[])
RETURNS uuid LANGUAGE plpgsql STABLE AS $$
-- The latest event of the last 7 days in which a user or SCIM took one of `permissions` from a colleague of `person`.
DECLARE
  departure_kinds text[] := '{person.deactivated,person.erased,role.taken}';
  scopes text[] := list_enclosing_scopes(organisation, environments);
  -- Invitees who never joined are not colleagues. Erasure and provisioning can close a former member's membership.
  colleagues text[] := ARRAY(SELECT p.id::text FROM accounts_person p
    WHERE p.organisation_id = organisation AND p.id IS DISTINCT FROM person
      AND (p.membership = 'accepted' OR p.erased_at IS NOT NULL OR EXISTS (SELECT FROM timeline_event e
            WHERE e.organisation_id = organisation AND e.subject_kind = 'person' AND e.subject_id = p.id::text
              AND e.kind = 'person.deactivated')));
BEGIN
  RETURN (
    WITH recent AS MATERIALIZED (
      SELECT * FROM timeline_event e
       WHERE e.organisation_id = organisation AND e.subject_kind IN ('person', 'role')
         AND e.occurred_at > statement_timestamp() - interval '7 days'
         AND e.kind = ANY (departure_kinds || '{role.changed,role.granted,group.unmapped}'::text[]))
    SELECT e.id FROM recent e
     WHERE (e.actor_id IS NOT NULL OR e.actor_name = 'SCIM provisioning')
       AND CASE WHEN e.details -> 'lost' <> '[]' THEN e.details -> 'lost' ?| permissions
           ELSE EXISTS (  -- earlier versions did not record the permissions, so use the roles as they are now
             SELECT FROM accounts_role r WHERE r.organisation_id = organisation AND r.rights::text[] && permissions
                AND (e.kind = 'role.taken' AND r.name = e.details ->> 'role'
                     OR e.kind = 'person.deactivated' AND EXISTS (SELECT FROM accounts_roleholding h
                       WHERE h.role_id = r.id AND h.person_id::text = e.subject_id))) END
       -- An event without scopes is about the whole organisation, or comes from an earlier version.
       AND (environments IS NULL OR NOT e.details ? 'lost_by_scope' OR EXISTS (
             SELECT FROM jsonb_each(e.details -> 'lost_by_scope') lost
              WHERE lost.key = ANY (scopes) AND lost.value ?| permissions))
       AND CASE WHEN e.subject_kind = 'person' THEN e.subject_id = ANY (colleagues)
           -- A role's event does not list its members, so anyone who has left since counts as a former member.
           ELSE EXISTS (SELECT FROM accounts_roleholding h JOIN accounts_person p ON p.id = h.person_id AND p.active
                         WHERE h.organisation_id = organisation AND h.role_id::text = e.subject_id
                           AND p.id::text = ANY (colleagues))
             OR EXISTS (SELECT FROM recent later WHERE later.id > e.id AND later.kind = ANY (departure_kinds)
                           AND later.subject_id = ANY (colleagues)) END
     ORDER BY e.id DESC LIMIT 1);
END $$;

CREATE OR REPLACE FUNCTION find_colleague_removal(organisation uuid, person uuid, permissions text[])
RETURNS uuid LANGUAGE sql STABLE AS $$
  SELECT find_colleague_removal(organisation, person, permissions, NULL)
$$;

CREATE FUNCTION works_alone(organisation uuid, person uuid, environments uuid[])
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN NOT EXISTS (SELECT FROM list_participants(organisation, environments) other WHERE other IS DISTINCT FROM person)
     AND find_colleague_removal(organisation, person, '{propose,approve}', environments) IS NULL;
END $$;

CREATE OR REPLACE FUNCTION works_alone(organisation uuid, person uuid)
RETURNS boolean LANGUAGE sql STABLE AS $$
  SELECT works_alone(organisation, person, NULL)
$$;

CREATE FUNCTION find_self_approver(organisation uuid, environments uuid[])
RETURNS uuid LANGUAGE plpgsql STABLE AS $$
-- The user who needs no approval for a run that reaches the environments.
DECLARE
  person uuid := find_self_approver(organisation);
BEGIN
  IF person IS NOT NULL OR NOT is_break_glass_in_force(organisation, '') THEN RETURN person; END IF;
  -- Giving a user an environment to themselves must not exempt them from approval, so one whose roles are limited to
  -- some services or environments never qualifies.
  SELECT h.person_id INTO person FROM accounts_roleholding h JOIN accounts_role r ON r.id = h.role_id
   WHERE h.organisation_id = organisation AND r.rights::text[] && '{propose,administer}'
     AND h.person_id IN (SELECT list_participants(organisation, environments)) LIMIT 1;
  RETURN CASE WHEN person IS NOT NULL AND works_alone(organisation, person, environments) THEN person END;
END $$;

CREATE FUNCTION list_environments_in_reach(organisation uuid, environment uuid, connections uuid[])
RETURNS uuid[] LANGUAGE plpgsql STABLE AS $$
-- The environments whose users count as colleagues for a run in `environment` that makes changes through `connections`.
-- Only adapters can tell that two connections share an account or a credential, so `SelfApprovers` may find more.
DECLARE
  non_production_kinds text[] := '{staging,preview,development}';
  reached uuid[] := environment || ARRAY(
    SELECT link.environment_id FROM deployments_environmentconnection link
      JOIN deployments_environment e ON e.id = link.environment_id AND e.archived_at IS NULL
      JOIN providers_connection c ON c.id = link.connection_id
     WHERE link.organisation_id = organisation AND c.id = ANY (connections) AND can_change_systems(link.role, c.provider)
    UNION  -- so that one user cannot exclude a colleague by detaching a connection or archiving an environment
    SELECT b.subject_id FROM approvals_baselineentry b
     WHERE b.organisation_id = organisation AND b.kind = 'connection' AND b.content ->> 'id' = ANY (connections::text[]));
BEGIN
  IF EXISTS (SELECT FROM deployments_environment e
              WHERE e.id = environment AND lower(btrim(e.kind)) <> ALL (non_production_kinds)
                AND to_jsonb(e.kind) = get_baseline_entry(organisation, 'environment', environment, ''))
     AND connections <@ ARRAY(
       SELECT (live.content ->> 'id')::uuid FROM read_configuration(organisation, 'connection', environment) live
        WHERE live.content = get_baseline_entry(organisation, 'connection', environment, live.part)) THEN
    RETURN reached;
  END IF;
  -- Any other run may change what any production environment uses or has used.
  RETURN reached || ARRAY(
    SELECT e.id FROM deployments_environment e
     WHERE e.organisation_id = organisation AND lower(btrim(e.kind)) <> ALL (non_production_kinds)
    UNION
    SELECT used.environment_id FROM deployments_productionplace used
     WHERE used.organisation_id = organisation AND used.released_at IS NULL);
END $$;

CREATE FUNCTION may_self_approve_run(run rollbacks_rollback, person uuid)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
DECLARE
  connections uuid[] := ARRAY(
    SELECT (step #>> '{connection,id}')::uuid FROM rollbacks_plan p
     CROSS JOIN jsonb_array_elements(convert_from(p.canonical, 'UTF8')::jsonb -> 'steps') step
     WHERE p.id = run.plan_id AND step ->> 'kind' = 'action' AND step #>> '{connection,id}' IS NOT NULL
       AND can_change_systems(step ->> 'role', step ->> 'provider')
       AND (step ->> 'risk' <> 'safe' OR step ->> 'role' = 'flags' OR step ->> 'action' IN ('flags_on', 'flags_off')));
BEGIN
  RETURN (person = find_self_approver(
    run.organisation_id, list_environments_in_reach(run.organisation_id, run.environment_id, connections))) IS TRUE;
END $$;

-- The checks that accept self-approval of a run

CREATE OR REPLACE FUNCTION check_production_approval()
RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  production jsonb;
BEGIN
  IF TG_OP = 'UPDATE' THEN
    IF OLD.state <> 'awaiting_approval' THEN RETURN NEW; END IF;
  END IF;
  SELECT convert_from(p.canonical, 'UTF8')::jsonb -> 'production' INTO production
    FROM rollbacks_plan p WHERE p.organisation_id = NEW.organisation_id AND p.id = NEW.plan_id;
  IF production IS NOT NULL
     AND NOT EXISTS (SELECT FROM approvals_seat s
                      WHERE s.organisation_id = NEW.organisation_id AND s.question_id = NEW.question_id)
     AND NOT EXISTS (SELECT FROM approvals_rule r
                      WHERE r.organisation_id = NEW.organisation_id AND r.id::text = production ->> 'excused_by' AND r.active
                        AND coalesce(r.demand -> 'all_of', '[]') = '[]' AND coalesce(r.demand -> 'any_of', '[]') = '[]')
     AND NOT may_self_approve_run(NEW, NEW.requester_id)
  THEN
    RAISE EXCEPTION 'Production changes require approval from someone other than the requester.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION check_start_against_baseline()
RETURNS trigger LANGUAGE plpgsql AS $$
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
    IF may_self_approve_run(NEW, NEW.requester_id) THEN RETURN NEW; END IF;
    IF q.rule ? 'self_approval' THEN
      RAISE EXCEPTION 'Self-approval has ended since the plan was made.' USING ERRCODE = 'RG022';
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

CREATE OR REPLACE FUNCTION check_pre_approval(q approvals_question)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  request approvals_question;
  pre_approval detection_standingagreement;
  covering_id uuid;
  run rollbacks_rollback;
  plan jsonb;
  missing int;
  moment timestamptz;
BEGIN
  IF q.beforehand_id IS NULL THEN RETURN false; END IF;
  SELECT * INTO run FROM rollbacks_rollback r WHERE r.organisation_id = q.organisation_id AND r.question_id = q.id;
  IF run.is_unattended_drill THEN
    SELECT s.pre_approval_id INTO covering_id FROM drills_drill d JOIN drills_drillschedule s ON s.id = d.schedule_id
      WHERE d.organisation_id = q.organisation_id AND d.incident_id = run.incident_id AND d.state = 'under_way';
  ELSE
    SELECT a.id INTO covering_id
      FROM detection_proposal p JOIN detection_standingagreement a ON a.id = p.agreement_id AND a.watch_id = p.watch_id
      WHERE p.organisation_id = q.organisation_id AND p.rollback_id = run.id AND p.release_id = run.previous_id;
  END IF;
  SELECT * INTO pre_approval FROM detection_standingagreement a
    WHERE a.organisation_id = q.organisation_id AND a.id = covering_id AND a.question_id = q.beforehand_id
    FOR NO KEY UPDATE;
  SELECT * INTO request FROM approvals_question s WHERE s.organisation_id = q.organisation_id AND s.id = q.beforehand_id;
  moment := clock_timestamp();
  IF pre_approval.id IS NULL OR pre_approval.is_pending_renewal OR request.state <> 'granted'
     OR request.kind <> (CASE WHEN run.is_unattended_drill THEN 'drill.pre_approval' ELSE 'rollback.standing' END) THEN
    RAISE EXCEPTION 'No pre-approval covers this rollback.' USING ERRCODE = 'RG017';
  END IF;
  IF pre_approval.ended_at IS NOT NULL OR moment >= pre_approval.until THEN
    RAISE EXCEPTION 'The pre-approval has expired or been revoked.' USING ERRCODE = 'RG017';
  END IF;
  IF NOT EXISTS (SELECT FROM approvals_seat s WHERE s.organisation_id = q.organisation_id AND s.question_id = request.id)
     AND NOT may_self_approve_run(run, request.requester_id) THEN
    RAISE EXCEPTION 'The pre-approval was self-approved, and self-approval has ended.' USING ERRCODE = 'RG017';
  END IF;
  IF run.revision_id <> pre_approval.revision_id OR run.environment_id <> request.environment_id
     OR run.requester_id <> request.requester_id OR run.kind <> 'rollback' THEN
    RAISE EXCEPTION 'The plan does not match the pre-approval.' USING ERRCODE = 'RG017';
  END IF;
  SELECT convert_from(p.canonical, 'UTF8')::jsonb INTO plan FROM rollbacks_plan p
    WHERE p.organisation_id = run.organisation_id AND p.id = run.plan_id;
  IF run.is_unattended_drill THEN PERFORM require_covered_drill(run, pre_approval, plan); END IF;
  IF jsonb_array_length(plan -> 'losses') > 0 OR plan @? '$.steps[*] ? (@.risk == "destructive")' THEN
    RAISE EXCEPTION 'Data loss and destructive steps cannot be pre-approved.' USING ERRCODE = 'RG017';
  END IF;
  IF (plan #> '{approvals,all_of}', plan #> '{approvals,any_of}', plan #> '{approvals,needed}', q."right")
     IS DISTINCT FROM (request.rule -> 'all_of', request.rule -> 'any_of', request.rule -> 'needed', request."right") THEN
    RAISE EXCEPTION 'The required approvers differ from those of the pre-approval.' USING ERRCODE = 'RG017';
  END IF;
  PERFORM 1 FROM deployments_freezeswitch f
    WHERE f.organisation_id = run.organisation_id AND f.environment_id = run.environment_id AND NOT f.frozen FOR SHARE;
  IF NOT FOUND THEN
    RAISE EXCEPTION 'Rollbacks are frozen in this environment.' USING ERRCODE = 'RG017';
  END IF;
  -- Starts under the pre-approvals that this one continues count too.
  IF EXISTS (SELECT 1 FROM approvals_question started JOIN rollbacks_rollback r ON r.question_id = started.id
        JOIN detection_standingagreement used ON used.question_id = started.beforehand_id
      WHERE started.organisation_id = run.organisation_id AND r.id <> run.id
        AND (used.id = pre_approval.id OR (used.watch_id = pre_approval.watch_id AND r.approved_at >= pre_approval.starts_at))
        AND r.approved_at > moment - make_interval(mins => pre_approval.every_minutes)) THEN
    RAISE EXCEPTION 'An automatic rollback started less than % minutes ago.', pre_approval.every_minutes USING ERRCODE = 'RG017';
  END IF;
  SELECT count(*) INTO missing FROM approvals_seat s
    WHERE s.organisation_id = request.organisation_id AND s.question_id = request.id AND NOT EXISTS (
      SELECT 1 FROM approvals_vote v JOIN accounts_person p ON p.id = v.person_id AND p.organisation_id = v.organisation_id
      WHERE v.organisation_id = request.organisation_id AND v.seat_id = s.id AND v.question_id = request.id
        AND v.decision = 'approve' AND v.content_hash = request.content_hash
        AND v.withdrawn_at IS NULL AND v.consumed_at IS NOT NULL AND p.active AND p.id <> run.requester_id
        AND EXISTS (SELECT 1 FROM accounts_user u WHERE u.id = p.user_id AND u.is_active)
        AND EXISTS (SELECT 1 FROM permitted_role_assignments(request) r
                    WHERE r.person_id = p.id AND (cardinality(s.roles) = 0 OR r.slug = ANY (s.roles))));
  IF missing > 0 THEN
    RAISE EXCEPTION 'A user who gave the pre-approval is no longer an eligible approver.' USING ERRCODE = 'RG017';
  END IF;
  RETURN true;
END $$;
