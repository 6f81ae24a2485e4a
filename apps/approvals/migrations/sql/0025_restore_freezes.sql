CREATE FUNCTION is_restore_freeze(freeze_id uuid)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
-- Whether the portal set the freeze because its database was restored, copied or failed over.
DECLARE
  tenant text := coalesce(current_setting('app.organisation', true), '');
  stored deployments_freeze;
  is_deliberate boolean;
BEGIN
  SELECT * INTO stored FROM deployments_freeze f WHERE f.id = freeze_id;
  IF NOT FOUND THEN RETURN false; END IF;
  IF stored.origin <> '' THEN RETURN stored.origin = 'restore'; END IF;

  -- Versions before 0.10.0 stored no origin, so only their fixed reason identifies a restore.
  IF stored.together IS NULL OR stored.stops <> 'rollbacks'
     OR NOT starts_with(stored.reason, 'The database was restored or taken over ') THEN
    RETURN false;
  END IF;
  -- An operator can type that reason too. Their name is only on their own organisation's row, which row-level security
  -- hides from other tenants, so suspend it for this query.
  PERFORM set_config('app.organisation', '', true);
  SELECT EXISTS (SELECT FROM deployments_freeze f WHERE f.together = stored.together
                    AND (f.created_by_id IS NOT NULL OR f.origin = 'operator')) INTO is_deliberate;
  PERFORM set_config('app.organisation', tenant, true);
  RETURN NOT is_deliberate;
END $$;

CREATE FUNCTION is_freeze_protected_from(freeze_id uuid, person uuid)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
-- Whether `person` needs another user to lift the freeze, even with self-approval or break-glass.
-- A restore's freeze has no author, so it is protected while any other user could approve the lift.
BEGIN
  RETURN NOT EXISTS (
    SELECT FROM deployments_freeze f
     WHERE f.id = freeze_id AND (f.created_by_id = person OR has_freeze_author_left(f.id)
       OR is_restore_freeze(f.id) AND NOT EXISTS (
         SELECT FROM list_usable_assignments(f.organisation_id) a
           JOIN accounts_roleholding h ON h.id = a.id JOIN accounts_role r ON r.id = h.role_id
          WHERE a.person_id IS DISTINCT FROM person AND 'freeze' = ANY (r.rights))));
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
             WHERE f.id = request.subject_id::uuid AND NOT is_freeze_protected_from(f.id, person));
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
