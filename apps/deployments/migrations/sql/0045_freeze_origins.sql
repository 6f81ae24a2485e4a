CREATE OR REPLACE FUNCTION is_freeze_protected_from(freeze_id uuid, person uuid) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
-- Whether `person` needs another user to lift the freeze, even with self-approval or break-glass.
-- A restore's freeze has no author, so it is protected while any other user could approve the lift.
BEGIN
  RETURN NOT EXISTS (
    SELECT FROM deployments_freeze f
     WHERE f.id = freeze_id AND (f.created_by_id = person OR has_freeze_author_left(f.id)
       OR f.origin = 'restore' AND NOT EXISTS (
         SELECT FROM list_usable_assignments(f.organisation_id) a
           JOIN accounts_roleholding h ON h.id = a.id JOIN accounts_role r ON r.id = h.role_id
          WHERE a.person_id IS DISTINCT FROM person AND 'freeze' = ANY (r.rights))));
END $$;

DROP FUNCTION is_restore_freeze(uuid);
