CREATE FUNCTION has_freeze_author_left(freeze_id uuid)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
-- A user has left if they can no longer act: as in `works_alone`, no usable assignment gives them the permission.
-- The installation operator's freezes have no author, and stay protected.
BEGIN
  RETURN EXISTS (
    SELECT FROM deployments_freeze f LEFT JOIN deployments_environment e ON e.id = f.environment_id
     WHERE f.id = freeze_id AND f.created_by_id IS NOT NULL AND NOT EXISTS (
       SELECT FROM list_usable_assignments(f.organisation_id) a
         JOIN accounts_roleholding h ON h.id = a.id JOIN accounts_role r ON r.id = h.role_id
        WHERE a.person_id = f.created_by_id AND ('freeze' = ANY (r.rights) OR EXISTS (
          SELECT FROM accounts_grant g
           WHERE g.role_id = r.id AND 'freeze' = ANY (g.rights)
             AND coalesce(g.environment_id, g.service_id) IN (f.environment_id, f.service_id, e.service_id)))));
END $$;

CREATE OR REPLACE FUNCTION list_break_glass_parts(request approvals_question, person uuid)
RETURNS text[] LANGUAGE plpgsql STABLE AS $$
-- The parts of the rule that `person` needs in order to grant the request, or null if break-glass never covers it.
DECLARE
  run rollbacks_rollback;
  step rollbacks_step;
  plan jsonb;
  parts text[] := ARRAY[''];
BEGIN
  IF request.kind = 'deployment.redeploy' THEN
    RETURN ARRAY['', 'fix'];
  ELSIF request.kind = 'freeze.lift' THEN
    RETURN (SELECT CASE f.stops WHEN 'deployments' THEN ARRAY['', 'fix'] ELSE parts END
              FROM deployments_freeze f
             WHERE f.id = request.subject_id::uuid AND (f.created_by_id = person OR has_freeze_author_left(f.id)));
  ELSIF request.kind = 'rollback.start' THEN
    SELECT * INTO run FROM rollbacks_rollback r WHERE r.question_id = request.id;
  ELSIF request.subject_kind = 'step' THEN
    SELECT * INTO step FROM rollbacks_step s WHERE s.id = request.subject_id::uuid;
    SELECT * INTO run FROM rollbacks_rollback r WHERE r.id = step.rollback_id;
  END IF;
  IF run.id IS NULL THEN RETURN NULL; END IF;

  SELECT convert_from(p.canonical, 'UTF8')::jsonb INTO plan FROM rollbacks_plan p WHERE p.id = run.plan_id;
  IF request.losses - coalesce(plan ->> 'schema_risk', '') <> '[]' OR jsonb_path_exists(plan,
      '$.steps[*] ? (@.position >= $first && !exists(@.repairs_schema) && (@.risk == "destructive" || @.restores == true))',
      jsonb_build_object('first', coalesce(step.position, 1))) THEN
    parts := array_append(parts, 'data_loss');
  END IF;
  IF run.kind <> 'rollback' OR EXISTS (SELECT FROM approvals_question q
              WHERE q.id = run.question_id AND q.rule #> '{decided_by,situation,ships_new_release}' = 'true') THEN
    parts := array_append(parts, 'fix');
  END IF;
  RETURN parts;
END $$;
