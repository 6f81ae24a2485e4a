CREATE FUNCTION permitted_slot_assignments(q approvals_question, s approvals_seat)
 RETURNS TABLE(person_id uuid, slug text)
 LANGUAGE plpgsql
 STABLE
AS $function$
BEGIN
  q."right" := coalesce(nullif(s.permission, ''), q."right");
  RETURN QUERY SELECT * FROM permitted_role_assignments(q);
END $function$;

CREATE OR REPLACE FUNCTION public.is_voter_eligible(q approvals_question, s approvals_seat, v approvals_vote)
 RETURNS boolean
 LANGUAGE sql
 STABLE
AS $function$
  SELECT EXISTS (SELECT 1 FROM accounts_person p JOIN accounts_user u ON u.id = p.user_id
    JOIN permitted_slot_assignments(q, s) r ON r.person_id = p.id
    WHERE p.organisation_id = v.organisation_id AND p.id = v.person_id AND p.active AND u.is_active
      AND (p.id <> q.requester_id OR (p.id = q.monitor_owner_id AND may_monitor_owner_approve(q)))
      AND (cardinality(s.roles) = 0 OR r.slug = ANY (s.roles)
        OR (p.id = ANY (s.substitutes) AND v.cast_at >= s.substitutes_from AND EXISTS (
          SELECT 1 FROM accounts_substitute x JOIN accounts_role covered_role ON covered_role.id = x.role_id
          WHERE x.organisation_id = v.organisation_id AND x.person_id = p.id AND covered_role.slug = ANY (s.roles)
            AND get_baseline_entry(x.organisation_id, 'substitute', x.role_id, p.id::text) IS NOT NULL))))
$function$;

CREATE OR REPLACE FUNCTION public.check_voter_permission()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$
DECLARE
  request approvals_question;
  slot approvals_seat;
BEGIN
  SELECT * INTO request FROM approvals_question WHERE organisation_id = NEW.organisation_id AND id = NEW.question_id;
  SELECT * INTO slot FROM approvals_seat
    WHERE organisation_id = NEW.organisation_id AND question_id = NEW.question_id AND id = NEW.seat_id;
  IF request.break_glass_id IS NULL
    AND NOT EXISTS (SELECT FROM permitted_slot_assignments(request, slot) r WHERE r.person_id = NEW.person_id) THEN
    RAISE EXCEPTION 'The approver lacks the required permission.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $function$;

CREATE OR REPLACE FUNCTION public.consume_votes(organisation uuid, question uuid, content text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
DECLARE
  q approvals_question;
  session approvals_breakglass;
  missing int;
  moment timestamptz;
BEGIN
  SELECT * INTO q FROM approvals_question WHERE organisation_id = organisation AND id = question FOR UPDATE;
  IF q.id IS NULL OR q.content_hash <> content THEN
    RAISE EXCEPTION 'The content does not match what was approved.' USING ERRCODE = 'RG009';
  END IF;
  PERFORM 1 FROM approvals_vote v WHERE v.organisation_id = organisation AND v.question_id = question
    ORDER BY v.id FOR NO KEY UPDATE;
  IF EXISTS (SELECT 1 FROM approvals_vote v WHERE v.organisation_id = organisation AND v.question_id = question
             AND v.decision = 'reject' AND v.withdrawn_at IS NULL) THEN
    RAISE EXCEPTION 'The approval request was rejected.' USING ERRCODE = 'RG010';
  END IF;
  SELECT * INTO session FROM approvals_breakglass b
    WHERE b.organisation_id = organisation AND b.id = q.break_glass_id FOR SHARE;
  PERFORM 1 FROM accounts_person p
    WHERE p.organisation_id = organisation AND (p.id = session.person_id OR p.id IN (
      SELECT v.person_id FROM approvals_vote v WHERE v.organisation_id = organisation AND v.question_id = question
        AND v.withdrawn_at IS NULL)) FOR SHARE OF p;
  PERFORM 1 FROM accounts_roleholding h JOIN approvals_vote v ON v.person_id = h.person_id
    WHERE v.organisation_id = organisation AND v.question_id = question AND v.withdrawn_at IS NULL FOR SHARE OF h;
  PERFORM 1 FROM accounts_substitute x JOIN approvals_vote v ON v.person_id = x.person_id
    WHERE v.organisation_id = organisation AND v.question_id = question AND v.withdrawn_at IS NULL FOR SHARE OF x;
  PERFORM 1 FROM guardian_groupobjectpermission g
    JOIN auth_permission a ON a.id = g.permission_id
    JOIN accounts_role r ON r.group_id = g.group_id AND r.organisation_id = organisation
    JOIN accounts_roleholding h ON h.role_id = r.id
    JOIN approvals_vote v ON v.person_id = h.person_id
    JOIN approvals_seat s ON s.id = v.seat_id AND a.codename IN (q."right", s.permission)
    WHERE v.organisation_id = organisation AND v.question_id = question AND v.withdrawn_at IS NULL FOR SHARE OF g;
  moment := clock_timestamp();
  IF moment >= q.expires_at THEN
    RAISE EXCEPTION 'The approval request has expired.' USING ERRCODE = 'RG009';
  END IF;
  SELECT count(*) INTO missing FROM approvals_seat s
    WHERE s.organisation_id = organisation AND s.question_id = question AND NOT EXISTS (
      SELECT 1 FROM approvals_vote v
      WHERE v.organisation_id = organisation AND v.seat_id = s.id AND v.question_id = question
        AND v.decision = 'approve' AND v.content_hash = content
        AND v.withdrawn_at IS NULL AND v.consumed_at IS NULL AND v.expires_at > moment AND is_voter_eligible(q, s, v));
  IF (CASE WHEN q.break_glass_id IS NOT NULL THEN NOT is_covered_by_break_glass(q)
           WHEN missing > 0 OR q.beforehand_id IS NOT NULL THEN NOT check_pre_approval(q) END) THEN
    RAISE EXCEPTION 'Required approvals missing or no longer valid: %.', missing USING ERRCODE = 'RG018';
  END IF;
  UPDATE approvals_vote SET consumed_at = moment
    WHERE organisation_id = organisation AND question_id = question AND consumed_at IS NULL AND withdrawn_at IS NULL;
END $function$;

CREATE OR REPLACE FUNCTION public.check_pre_approval(q approvals_question)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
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
     IS DISTINCT FROM (request.rule -> 'all_of', request.rule -> 'any_of', request.rule -> 'needed', request."right")
     OR plan #> '{approvals,also}' IS DISTINCT FROM request.rule -> 'also' THEN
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
        AND EXISTS (SELECT 1 FROM permitted_slot_assignments(request, s) r
                    WHERE r.person_id = p.id AND (cardinality(s.roles) = 0 OR r.slug = ANY (s.roles))));
  IF missing > 0 THEN
    RAISE EXCEPTION 'A user who gave the pre-approval is no longer an eligible approver.' USING ERRCODE = 'RG017';
  END IF;
  RETURN true;
END $function$;

CREATE OR REPLACE FUNCTION public.require_independent_approver(q approvals_question)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
DECLARE
  voters uuid[];
  main_voters uuid[];  -- those in slots that need the request's permission
  conflicted uuid[] := q.involved;
BEGIN
  IF q.break_glass_id IS NOT NULL THEN RETURN; END IF;
  IF q.needs_confirmation THEN
    RAISE EXCEPTION 'The requester has not confirmed this request.' USING ERRCODE = 'RG009';
  END IF;
  -- Earlier versions recorded the only user as involved in their own automatic proposal.
  IF cardinality(q.involved) > 0 AND NOT EXISTS (
      SELECT FROM approvals_seat s WHERE s.organisation_id = q.organisation_id AND s.question_id = q.id)
     AND may_self_approve(q.organisation_id, q.requester_id) THEN
    RETURN;
  END IF;
  voters := ARRAY(SELECT v.person_id FROM approvals_vote v
     WHERE v.organisation_id = q.organisation_id AND v.question_id = coalesce(q.beforehand_id, q.id)
       AND v.decision = 'approve' AND v.withdrawn_at IS NULL);
  main_voters := ARRAY(SELECT v.person_id FROM approvals_vote v JOIN approvals_seat s ON s.id = v.seat_id
     WHERE v.organisation_id = q.organisation_id AND v.question_id = coalesce(q.beforehand_id, q.id)
       AND v.decision = 'approve' AND v.withdrawn_at IS NULL AND s.permission = '');
  IF q.beforehand_id IS NULL AND q.monitor_owner_id = ANY (voters) THEN
    -- Wait for a concurrent revocation.
    PERFORM 1 FROM detection_standingagreement a
      JOIN detection_proposal p ON p.watch_id = a.watch_id JOIN rollbacks_rollback r ON r.id = p.rollback_id
      WHERE r.organisation_id = q.organisation_id AND r.question_id = q.id AND a.ended_at IS NULL FOR SHARE OF a;
    -- A run that has been approved continues even if the pre-approval ends.
    IF may_monitor_owner_approve(q) OR (q.state = 'granted' AND EXISTS (
        SELECT FROM approvals_vote v WHERE v.organisation_id = q.organisation_id AND v.question_id = q.id
           AND v.person_id = q.monitor_owner_id AND v.consumed_at IS NOT NULL)) THEN
      conflicted := array_remove(conflicted, q.monitor_owner_id);
    END IF;
  END IF;
  IF cardinality(conflicted) > 0 AND NOT EXISTS (SELECT FROM unnest(main_voters) voter WHERE voter <> ALL (conflicted)) THEN
    IF q.beforehand_id IS NOT NULL THEN
      RAISE EXCEPTION 'All users who gave the pre-approval were involved in causing this rollback.' USING ERRCODE = 'RG017';
    END IF;
    RAISE EXCEPTION 'Approval is required from a user who was not involved in this request.' USING ERRCODE = 'RG009';
  END IF;
  IF cardinality(voters) > 0 AND NOT EXISTS (
      SELECT FROM unnest(main_voters) voter WHERE voter <> ALL (conflicted) AND NOT EXISTS (
        SELECT FROM possible_duplicate_accounts(q.organisation_id) p
         WHERE p.one = voter AND p.other = ANY (voters || q.requester_id || q.involved))) THEN
    RAISE EXCEPTION 'The approvals may come from duplicate accounts of the same user.'
      USING ERRCODE = CASE WHEN q.beforehand_id IS NULL THEN 'RG009' ELSE 'RG017' END;
  END IF;
END $function$;
