"""Add the table of search documents and the functions that normalise their text."""

from django.contrib.postgres.indexes import GinIndex
from django.contrib.postgres.search import SearchVectorField
from django.db import migrations, models

from apps.timeline.isolation.foreign_keys import TenantForeignKey
from apps.timeline.migration_operations import AddTenantConstraints, EnableRowLevelSecurity, define_tenant_table

# A RETURN body binds its names when it is created, so it also works under the empty search path of a restore.
FUNCTIONS_SQL = r"""
CREATE EXTENSION IF NOT EXISTS pg_trgm;

-- The same folding as `fold_text` applies to a query.
CREATE FUNCTION fold_search_text(content text) RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE sql
RETURN CASE WHEN octet_length(content) = length(content) THEN lower(content COLLATE "C") COLLATE "default"
  ELSE replace(translate(lower(regexp_replace(normalize(content, NFKD), '[\u0300-\u036f]', '', 'g')),
                         'øłđħ', 'oldh'), 'ß', 'ss') END;

-- Removes the separators within identifiers, so that both "ord48213" and "48213" are substrings of "ORD-48213".
CREATE FUNCTION normalise_search_text(content text) RETURNS text IMMUTABLE PARALLEL SAFE LANGUAGE sql
RETURN translate(fold_search_text(content), U&'-_/#\2010\2012\2013', '');

-- Without punctuation, the parser indexes the words of paths, host names and tags separately.
CREATE FUNCTION build_search_vector(content text) RETURNS tsvector IMMUTABLE PARALLEL SAFE LANGUAGE sql
RETURN strip(to_tsvector('english', regexp_replace(fold_search_text(content), '[^[:alnum:]]+', ' ', 'g')));

-- The substrings of one and two characters, which a trigram index cannot find.
CREATE FUNCTION list_short_substrings(content text) RETURNS text[] IMMUTABLE PARALLEL SAFE LANGUAGE sql COST 1000
RETURN string_to_array(content, NULL) || ARRAY(
  SELECT head || tail
  FROM unnest(string_to_array(content, NULL), string_to_array(substr(content, 2), NULL)) pairs (head, tail)
  WHERE head <> ' ' AND tail <> ' ');
"""
DROP_FUNCTIONS_SQL = "DROP FUNCTION list_short_substrings, build_search_vector, normalise_search_text, fold_search_text"
KINDS = [
    ("title", "Title"),
    ("summary", "Summary"),
    ("note", "Note"),
    ("internal_update", "Team update"),
    ("external_update", "Update"),
    ("postmortem", "Post-mortem"),
]
IS_TITLE = models.Q(kind="title")


class Migration(migrations.Migration):
    dependencies = [("accounts", "0014_rename_constraints"), ("incidents", "0011_impact_history")]
    operations = [
        migrations.RunSQL(FUNCTIONS_SQL, DROP_FUNCTIONS_SQL),
        define_tenant_table(
            "SearchDocument",
            {
                "incident": TenantForeignKey("incidents.incident", related_name="+", on_delete=models.CASCADE),
                "survivor": TenantForeignKey("incidents.incident", related_name="+", on_delete=models.CASCADE),
                "source_id": models.UUIDField(),
                "kind": models.CharField(choices=KINDS, max_length=20),
                "text": models.TextField(),
                "normalised_text": models.GeneratedField(
                    expression=models.Func("text", function="normalise_search_text"),
                    output_field=models.TextField(),
                    db_persist=True,
                ),
                "vector": models.GeneratedField(
                    expression=models.Func("text", function="build_search_vector"),
                    output_field=SearchVectorField(),
                    db_persist=True,
                ),
            },
            constraints=[models.UniqueConstraint(fields=["source_id", "kind"], name="one_search_document_per_source")],
            indexes=[
                GinIndex(fields=["vector"], name="search_words", fastupdate=False),
                GinIndex(
                    fields=["normalised_text"], opclasses=["gin_trgm_ops"], name="search_trigrams", fastupdate=False
                ),
                GinIndex(
                    models.Func("normalised_text", function="list_short_substrings"),
                    name="search_short_substrings",
                    fastupdate=False,
                ),
                GinIndex(fields=["vector"], name="search_title_words", condition=IS_TITLE, fastupdate=False),
                GinIndex(
                    fields=["normalised_text"],
                    opclasses=["gin_trgm_ops"],
                    name="search_title_trigrams",
                    condition=IS_TITLE,
                    fastupdate=False,
                ),
            ],
        ),
        AddTenantConstraints("incidents"),
        EnableRowLevelSecurity(),
    ]
