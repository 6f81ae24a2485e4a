CREATE OR REPLACE FUNCTION check_pre_approval(q approvals_question) RETURNS boolean LANGUAGE plpgsql AS $$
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
     AND NOT may_self_approve(q.organisation_id, request.requester_id) THEN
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

CREATE OR REPLACE FUNCTION check_pre_approval_change() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  mutable text[] := ARRAY['ended_at'];
BEGIN
  -- A renewal takes its predecessor's place once, when it is granted.
  IF TG_OP = 'UPDATE' AND OLD.is_pending_renewal AND NOT NEW.is_pending_renewal THEN
    mutable := ARRAY['is_pending_renewal', 'starts_at'];
  END IF;
  IF TG_OP = 'DELETE' OR OLD.ended_at IS NOT NULL
     OR (to_jsonb(NEW) - mutable) IS DISTINCT FROM (to_jsonb(OLD) - mutable) THEN
    RAISE EXCEPTION 'A pre-approval cannot be edited or reactivated.' USING ERRCODE = 'RG011';
  END IF;
  RETURN NEW;
END $$;
