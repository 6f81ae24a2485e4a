"""A plan from which somebody was erased keeps the hash that people approved, and an attempt its outcome."""

from django.db import migrations, models
from django.db.models.functions import Coalesce

RULES = """
-- PostgreSQL 16 cannot alter the expression of a generated column, so recreate the column and its constraints.
ALTER TABLE rollbacks_rollback DROP CONSTRAINT a_rollback_runs_its_plan;
ALTER TABLE rollbacks_plan DROP COLUMN hash;
ALTER TABLE rollbacks_plan
  ADD COLUMN hash varchar(64) GENERATED ALWAYS AS (coalesce(approved_hash, encode(sha256(canonical), 'hex'))) STORED,
  ADD CONSTRAINT a_plan_is_its_hash UNIQUE (organisation_id, id, hash);
ALTER TABLE rollbacks_rollback ADD CONSTRAINT a_rollback_runs_its_plan
  FOREIGN KEY (organisation_id, plan_id, plan_hash) REFERENCES rollbacks_plan (organisation_id, id, hash);

CREATE FUNCTION plan_keeps_its_hash() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.approved_hash := OLD.hash;
  RETURN NEW;
END $$;
CREATE TRIGGER plan_keeps_its_hash BEFORE UPDATE ON rollbacks_plan
  FOR EACH ROW WHEN (erases()) EXECUTE FUNCTION plan_keeps_its_hash();

CREATE OR REPLACE TRIGGER fence_outcome BEFORE UPDATE ON rollbacks_attempt
  FOR EACH ROW WHEN (NOT erases()) EXECUTE FUNCTION fence_outcome();
"""
HASH = models.GeneratedField(
    db_persist=True,
    expression=Coalesce(
        "approved_hash",
        models.Func(models.Func("canonical", function="sha256"), models.Value("hex"), function="encode"),
    ),
    output_field=models.CharField(max_length=64),
)


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0011_newest_first"), ("timeline", "0005_erased_names")]
    operations = [
        migrations.AddField("plan", "approved_hash", models.CharField(editable=False, max_length=64, null=True)),
        migrations.RunSQL(
            RULES, migrations.RunSQL.noop, state_operations=[migrations.AlterField("plan", "hash", HASH)]
        ),
    ]
