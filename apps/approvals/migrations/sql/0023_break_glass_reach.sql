CREATE OR REPLACE FUNCTION list_break_glass_environments(request approvals_question)
RETURNS SETOF uuid LANGUAGE plpgsql STABLE AS $$
-- The environments in which a user must be able to propose in order to grant the request alone.
-- Only adapters can tell that two connections act on one account, so `find_reached_scopes` may find more.
DECLARE
  non_production_kinds text[] := '{staging,preview,development}';
  run rollbacks_rollback;
  is_production boolean;
BEGIN
  IF request.kind = 'rollback.start' THEN
    SELECT * INTO run FROM rollbacks_rollback r WHERE r.question_id = request.id;
  ELSIF request.subject_kind = 'step' THEN
    SELECT r.* INTO run FROM rollbacks_rollback r JOIN rollbacks_step s ON s.rollback_id = r.id
     WHERE s.id = request.subject_id::uuid;
  ELSIF request.kind = 'deployment.redeploy' THEN
    RETURN NEXT request.environment_id;
  ELSIF request.kind = 'freeze.lift' THEN
    RETURN QUERY
      SELECT e.id FROM deployments_freeze f JOIN deployments_environment e ON e.organisation_id = f.organisation_id
       WHERE f.id = request.subject_id::uuid AND e.archived_at IS NULL
         AND lower(btrim(e.kind)) <> ALL (non_production_kinds)
         AND CASE f.scope WHEN 'environment' THEN e.id = f.environment_id
                          WHEN 'service' THEN e.service_id = f.service_id ELSE true END;
  END IF;
  IF run.id IS NULL THEN RETURN; END IF;

  RETURN NEXT run.environment_id;
  SELECT lower(btrim(e.kind)) <> ALL (non_production_kinds) INTO is_production
    FROM deployments_environment e WHERE e.id = run.environment_id;
  RETURN QUERY
    SELECT e.id FROM rollbacks_plan p
     CROSS JOIN jsonb_array_elements(convert_from(p.canonical, 'UTF8')::jsonb -> 'steps') step
      JOIN deployments_environmentconnection link ON link.connection_id = (step #>> '{connection,id}')::uuid
      JOIN deployments_environment e ON e.id = link.environment_id
     WHERE p.id = run.plan_id AND step ? 'action' AND can_change_systems(step ->> 'role', step ->> 'provider')
       AND (step ->> 'risk' <> 'safe' OR step ->> 'role' = 'flags' OR step ->> 'action' IN ('flags_on', 'flags_off'))
       AND can_change_systems(link.role, '')  -- what production uses only for notifications is not its resource
       AND lower(btrim(e.kind)) <> ALL (non_production_kinds) AND (e.archived_at IS NULL OR NOT is_production);
  -- The request also records former uses and shared credentials, which need not count between production environments.
  IF NOT is_production THEN
    RETURN QUERY
      SELECT (reached ->> 'environment')::uuid
        FROM approvals_question q, jsonb_path_query(q.rule, '$.decided_by.situation.targets[*].reached[*]') reached
       WHERE q.id = run.question_id;
  END IF;
END $$;

CREATE OR REPLACE FUNCTION may_propose_in_reach(request approvals_question, person uuid)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
DECLARE
  proposal approvals_question := request;  -- `permitted_role_assignments` takes its permission and scope from a request
  environment record;
BEGIN
  proposal."right" := 'propose';
  FOR environment IN SELECT e.id, e.service_id FROM deployments_environment e
                      WHERE e.id IN (SELECT list_break_glass_environments(request)) LOOP
    proposal.environment_id := environment.id;
    proposal.service_id := environment.service_id;
    IF NOT EXISTS (SELECT FROM permitted_role_assignments(proposal) a WHERE a.person_id = person) THEN
      RETURN false;
    END IF;
  END LOOP;
  RETURN true;
END $$;

CREATE OR REPLACE FUNCTION is_covered_by_break_glass(request approvals_question)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  session approvals_breakglass;
BEGIN
  SELECT * INTO session FROM approvals_breakglass b
   WHERE b.organisation_id = request.organisation_id AND b.id = request.break_glass_id FOR SHARE;
  RETURN (session.reviewed_at IS NULL AND clock_timestamp() < session.ends_at
    AND (request.incident_id IS NULL OR request.incident_id = session.incident_id)
    AND EXISTS (SELECT FROM list_usable_assignments(request.organisation_id) a
                 WHERE a.person_id = session.person_id AND 'propose' = ANY (a.permissions))
    AND may_propose_in_reach(request, session.person_id)
    AND (SELECT bool_and(is_break_glass_in_force(request.organisation_id, part))
           FROM unnest(list_break_glass_parts(request, session.person_id)) part)) IS TRUE;
END $$;

CREATE OR REPLACE FUNCTION check_request_approver_independence()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  PERFORM require_independent_approver(NEW);
  -- No one confirms a pre-approved start, which acts for its requester.
  IF NEW.rule ? 'self_approval' AND NOT may_propose_in_reach(NEW, coalesce(NEW.confirmed_by_id, NEW.requester_id)) THEN
    RAISE EXCEPTION 'Self-approval needs permission to propose in every environment that the plan changes.'
      USING ERRCODE = CASE WHEN NEW.beforehand_id IS NULL THEN 'RG009' ELSE 'RG017' END;
  END IF;
  RETURN NEW;
END $$;
