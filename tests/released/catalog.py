"""Describes a database's schema and seeded rows as a set of strings, so that two databases can be compared."""

from __future__ import annotations

import re
from typing import Any

from apps.core.database_functions import NAME_PREFIX

# Omits what tests/template.py changes in the test database: forced row-level security and disabled triggers.
# Also omits the generated functions, because a database keeps those of earlier versions, and the table option with
# which the test database turns off autovacuum.
CATALOG_SQL = f"""
WITH tables AS (SELECT * FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r')
SELECT concat_ws(' ', 'table', relname, relrowsecurity,
                 nullif(array_remove(reloptions, 'autovacuum_enabled=off'), '{{}}')) FROM tables
UNION ALL
SELECT concat_ws(' ', 'column', relname, attname, format_type(atttypid, atttypmod), attnotnull, attidentity,
                 attgenerated, attcollation::regcollation, pg_get_expr(adbin, adrelid))
  FROM tables JOIN pg_attribute ON attrelid = tables.oid AND attnum > 0 AND NOT attisdropped
  LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
UNION ALL
SELECT 'index ' || indexdef FROM pg_indexes WHERE schemaname = 'public'
UNION ALL
SELECT concat_ws(' ', 'constraint', relname, conname, pg_get_constraintdef(pg_constraint.oid))
  FROM tables JOIN pg_constraint ON conrelid = tables.oid
UNION ALL
SELECT 'function ' || pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND prokind = 'f'
   AND NOT starts_with(proname, '{NAME_PREFIX}')
UNION ALL
SELECT 'trigger ' || pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal
UNION ALL
SELECT concat_ws(' ', 'policy', tablename, policyname, permissive, roles, cmd, qual, with_check) FROM pg_policies
UNION ALL
SELECT concat_ws(' ', 'permission', app_label, model, codename)
  FROM auth_permission JOIN django_content_type content_type ON content_type.id = content_type_id
"""
# A dump and reload rewrites `(ARRAY['a'::varchar])::text[]` as `ARRAY[('a'::varchar)::text]`, and regroups ANDs.
REWRITTEN_SYNTAX_RE = re.compile(r"::character varying|::text(\[\])?|[()]")


def describe_catalog(cursor: Any) -> set[str]:
    """Return one entry per table, column, index, constraint, function, trigger, policy and permission."""
    cursor.execute(CATALOG_SQL)
    return {
        REWRITTEN_SYNTAX_RE.sub("", entry) if entry.startswith(("index", "constraint", "trigger")) else entry
        for (entry,) in cursor.fetchall()
    }
