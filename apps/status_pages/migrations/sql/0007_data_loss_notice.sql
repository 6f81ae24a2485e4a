CREATE OR REPLACE FUNCTION check_pending_update_request() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT 1 FROM approvals_question q
    WHERE q.organisation_id = NEW.organisation_id AND q.id = NEW.question_id
      AND q.kind = 'message.external' AND q.requester_id = NEW.author_id
      AND q.content_hash = encode(sha256(convert_to(concat_ws(E'\n', nullif(NEW.data_loss_notice, '') || E'\n\n',
          nullif(NEW.instructions, '') || E'\n',
          nullif(NEW.subject, ''), NEW.incident_id::text,
          NEW.audience, NEW.phase, coalesce(NEW.next_update_minutes::text, ''), NEW.text), 'UTF8')), 'hex')) THEN
    RAISE EXCEPTION 'This status update has no matching approval request.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;

CREATE OR REPLACE FUNCTION check_update_approval() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT 1 FROM communications_waitingupdate w
      JOIN approvals_question q ON q.organisation_id = w.organisation_id AND q.id = w.question_id
      WHERE w.organisation_id = NEW.organisation_id AND w.question_id = NEW.question_id AND q.state = 'granted'
        AND (w.incident_id, w.audience, w.phase, w.text)
            IS NOT DISTINCT FROM (NEW.incident_id, NEW.audience, NEW.phase, NEW.text)
        AND (w.corrects_id = NEW.id OR w.corrects_id IS NULL AND w.author_id IS NOT DISTINCT FROM NEW.author_id)
        AND (w.corrects_id IS NOT NULL OR (w.subject, w.instructions) = (NEW.subject, NEW.instructions))
        AND (w.corrects_id IS NOT NULL OR coalesce(w.data_loss_notice, '') = coalesce(NEW.data_loss_notice, ''))
        AND NOT EXISTS (SELECT 1 FROM approvals_seat s
          WHERE s.organisation_id = q.organisation_id AND s.question_id = q.id
          AND NOT EXISTS (SELECT 1 FROM approvals_vote v
            WHERE v.organisation_id = s.organisation_id AND v.seat_id = s.id
            AND v.decision = 'approve' AND v.content_hash = q.content_hash AND v.consumed_at IS NOT NULL))) THEN
    RAISE EXCEPTION 'This status update has not been approved.' USING ERRCODE = 'RG009';
  END IF;
  RETURN NEW;
END $$;
