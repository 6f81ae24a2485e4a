CREATE OR REPLACE FUNCTION permitted_role_assignments(q approvals_question)
RETURNS TABLE(person_id uuid, slug text) LANGUAGE sql STABLE AS $$
  SELECT h.person_id, r.slug::text FROM accounts_roleholding h
    JOIN accounts_role r ON r.id = h.role_id
    WHERE h.organisation_id = q.organisation_id AND EXISTS (
      SELECT 1 FROM guardian_groupobjectpermission g
        JOIN auth_permission a ON a.id = g.permission_id
        JOIN django_content_type c ON c.id = g.content_type_id
        WHERE g.group_id = r.group_id AND a.codename = q."right" AND (
          (c.app_label = 'accounts' AND c.model = 'organisation' AND g.object_pk = q.organisation_id::text)
          OR (c.app_label = 'deployments' AND c.model = 'service' AND g.object_pk = q.service_id::text)
          OR (c.app_label = 'deployments' AND c.model = 'environment' AND g.object_pk = q.environment_id::text))
          AND is_permission_approved(h.id, q."right", g.object_pk))
      -- The person can read the request, through any of their roles. `list_read_permissions` is the same rule in Python.
      AND NOT EXISTS (
        SELECT FROM (VALUES
            ('see', q."right" <> 'propose' AND coalesce(q.environment_id, q.service_id) IS NOT NULL),
            ('see_internal', q."right" IN ('approve', 'approve_restores', 'approve_destruction')
                             AND q.kind <> 'control.change')
          ) AS needed (codename, applies)
          WHERE needed.applies AND NOT EXISTS (
            SELECT FROM accounts_roleholding own
              JOIN accounts_role own_role ON own_role.id = own.role_id
              JOIN guardian_groupobjectpermission g ON g.group_id = own_role.group_id
              JOIN auth_permission a ON a.id = g.permission_id
              WHERE own.person_id = h.person_id AND a.codename = needed.codename
                AND g.object_pk IN (q.organisation_id::text, q.service_id::text, q.environment_id::text)))
$$;
