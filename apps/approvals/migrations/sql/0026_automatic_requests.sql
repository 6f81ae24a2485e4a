CREATE FUNCTION may_monitor_owner_approve(q approvals_question)
RETURNS boolean LANGUAGE plpgsql STABLE AS $$
-- Whether the user whose only involvement is that they enabled the monitor may approve its proposal.
-- A second user has then agreed that this playbook may run with these settings without asking anyone.
DECLARE
  run rollbacks_rollback;
  advance approvals_question;
  plan jsonb;
BEGIN
  IF q.monitor_owner_id IS NULL OR NOT q.is_automatic OR q.losses <> '[]' OR q.risks <> '[]'
     OR q.rule #>> '{decided_by,situation,difference_cause}' <> '' THEN
    RETURN false;
  END IF;
  -- An updated plan has another request.
  SELECT * INTO run FROM rollbacks_rollback r
    WHERE r.organisation_id = q.organisation_id AND r.question_id = q.id AND r.kind = 'rollback';
  SELECT request.* INTO advance
    FROM detection_proposal p
    JOIN detection_watch w ON w.id = p.watch_id
    JOIN playbooks_playbook playbook ON playbook.id = w.playbook_id
    JOIN deployments_environment e ON e.id = w.environment_id
    JOIN detection_standingagreement a ON a.watch_id = w.id
    JOIN approvals_question request ON request.id = a.question_id
   WHERE p.organisation_id = q.organisation_id AND p.rollback_id = run.id AND e.id = run.environment_id
     AND w.person_id = q.monitor_owner_id AND w.ended_at IS NULL
     AND request.kind = 'rollback.standing' AND request.state = 'granted'
     AND a.ended_at IS NULL AND NOT a.is_pending_renewal AND a.until > clock_timestamp()
     AND a.revision_id = run.revision_id AND a.revision_id = playbook.published_id
     AND playbook.retired_at IS NULL AND playbook.file_deleted_at IS NULL
     AND a.monitoring_revision = e.monitoring_revision AND a.configuration_hash = environment_configuration_hash(e.id);
  IF NOT FOUND THEN RETURN false; END IF;

  SELECT convert_from(p.canonical, 'UTF8')::jsonb INTO plan FROM rollbacks_plan p
    WHERE p.organisation_id = run.organisation_id AND p.id = run.plan_id;
  IF jsonb_array_length(plan -> 'losses') > 0 OR plan @? '$.steps[*] ? (@.risk == "destructive")'
     OR plan ? 'new_release' OR EXISTS (SELECT FROM list_plan_targets(run, plan) t WHERE NOT t.is_current) THEN
    RETURN false;
  END IF;
  IF (q.rule -> 'all_of', q.rule -> 'any_of', q.rule -> 'needed', q.rule -> 'also', q."right") IS DISTINCT FROM
     (advance.rule -> 'all_of', advance.rule -> 'any_of', advance.rule -> 'needed', advance.rule -> 'also', advance."right")
  THEN
    RETURN false;
  END IF;

  -- Everyone behind the pre-approval still has their permission, and one of its approvers is a second user.
  RETURN EXISTS (SELECT FROM accounts_person p WHERE p.id = advance.requester_id AND p.active)
    AND may_propose_in_reach(advance, advance.requester_id)
    AND NOT EXISTS (
      SELECT FROM approvals_seat s
       WHERE s.organisation_id = advance.organisation_id AND s.question_id = advance.id AND NOT EXISTS (
        SELECT FROM approvals_vote v
         WHERE v.organisation_id = s.organisation_id AND v.question_id = advance.id AND v.seat_id = s.id
           AND v.decision = 'approve' AND v.withdrawn_at IS NULL AND is_voter_eligible(advance, s, v)))
    AND EXISTS (
      SELECT FROM approvals_vote v
       WHERE v.organisation_id = advance.organisation_id AND v.question_id = advance.id
         AND v.decision = 'approve' AND v.withdrawn_at IS NULL AND v.person_id <> q.monitor_owner_id
         AND NOT EXISTS (SELECT FROM possible_duplicate_accounts(q.organisation_id) d
                          WHERE d.one = v.person_id AND d.other = q.monitor_owner_id));
END $$;

CREATE FUNCTION check_requester_exemption()
RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM approvals_question q
                  WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id
                    AND q.monitor_owner_id = NEW.person_id AND may_monitor_owner_approve(q)) THEN
    RAISE EXCEPTION 'No pre-approval lets the requester decide this request.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE TRIGGER requester_exemption_is_valid BEFORE INSERT ON approvals_vote FOR EACH ROW
  WHEN (NEW.is_requester_exempt) EXECUTE FUNCTION check_requester_exemption();

CREATE TRIGGER automatic_origin_is_immutable BEFORE UPDATE OF is_automatic, monitor_owner_id ON approvals_question
  FOR EACH ROW WHEN (NEW.is_automatic <> OLD.is_automatic OR NEW.monitor_owner_id IS DISTINCT FROM OLD.monitor_owner_id)
  EXECUTE FUNCTION reject_change();

CREATE OR REPLACE FUNCTION is_voter_eligible(q approvals_question, s approvals_seat, v approvals_vote)
RETURNS boolean LANGUAGE sql STABLE AS $$
  SELECT EXISTS (SELECT 1 FROM accounts_person p JOIN accounts_user u ON u.id = p.user_id
    JOIN permitted_role_assignments(q) r ON r.person_id = p.id
    WHERE p.organisation_id = v.organisation_id AND p.id = v.person_id AND p.active AND u.is_active
      AND (p.id <> q.requester_id OR (p.id = q.monitor_owner_id AND may_monitor_owner_approve(q)))
      AND (cardinality(s.roles) = 0 OR r.slug = ANY (s.roles)
        OR (p.id = ANY (s.substitutes) AND v.cast_at >= s.substitutes_from AND EXISTS (
          SELECT 1 FROM accounts_substitute x JOIN accounts_role covered_role ON covered_role.id = x.role_id
          WHERE x.organisation_id = v.organisation_id AND x.person_id = p.id AND covered_role.slug = ANY (s.roles)
            AND get_baseline_entry(x.organisation_id, 'substitute', x.role_id, p.id::text) IS NOT NULL))))
$$;

CREATE OR REPLACE FUNCTION require_independent_approver(q approvals_question)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  voters uuid[];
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
  IF cardinality(conflicted) > 0 AND NOT EXISTS (SELECT FROM unnest(voters) voter WHERE voter <> ALL (conflicted)) THEN
    IF q.beforehand_id IS NOT NULL THEN
      RAISE EXCEPTION 'All users who gave the pre-approval were involved in causing this rollback.' USING ERRCODE = 'RG017';
    END IF;
    RAISE EXCEPTION 'Approval is required from a user who was not involved in this request.' USING ERRCODE = 'RG009';
  END IF;
  IF cardinality(voters) > 0 AND NOT EXISTS (
      SELECT FROM unnest(voters) voter WHERE voter <> ALL (conflicted) AND NOT EXISTS (
        SELECT FROM possible_duplicate_accounts(q.organisation_id) p
         WHERE p.one = voter AND p.other = ANY (voters || q.requester_id || q.involved))) THEN
    RAISE EXCEPTION 'The approvals may come from duplicate accounts of the same user.'
      USING ERRCODE = CASE WHEN q.beforehand_id IS NULL THEN 'RG009' ELSE 'RG017' END;
  END IF;
END $$;
