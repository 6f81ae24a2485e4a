CREATE OR REPLACE FUNCTION check_proposal_change()
RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  merge_columns text[] := ARRAY['release_id', 'is_repeat_proposal', 'is_repeat_start'];
BEGIN
  IF TG_OP = 'INSERT' THEN
    IF NEW.is_repeat_start THEN
      RAISE EXCEPTION 'Only a merge of deployments can mark an automatic start as a repeat.' USING ERRCODE = 'RG011';
    END IF;
    IF NEW.is_repeat_proposal AND (
      SELECT bool_and(r.state = 'cancelled' AND r.approved_at IS NULL AND EXISTS (
          SELECT FROM timeline_event e WHERE e.organisation_id = r.organisation_id AND e.subject_kind = 'rollback'
             AND e.subject_id = r.id::text AND e.kind = 'rollback.cancellation_asked' AND e.actor_id IS NULL))
        FROM detection_proposal p JOIN rollbacks_rollback r ON r.id = p.rollback_id
       WHERE p.organisation_id = NEW.organisation_id AND p.watch_id = NEW.watch_id AND p.release_id = NEW.release_id
    ) IS NOT TRUE THEN
      RAISE EXCEPTION 'A proposal can be repeated only if the portal withdrew it.' USING ERRCODE = 'RG011';
    END IF;
    RETURN NEW;
  END IF;
  IF TG_OP = 'UPDATE' AND is_erasure_running() THEN RETURN NEW; END IF;
  IF TG_OP = 'UPDATE' AND is_deployment_duplicate(OLD.release_id, NEW.release_id)
     AND to_jsonb(NEW) - merge_columns = to_jsonb(OLD) - merge_columns THEN
    RETURN NEW;
  END IF;
  RAISE EXCEPTION 'Rows in % are immutable.', TG_TABLE_NAME USING ERRCODE = 'RG011';
END $$;
