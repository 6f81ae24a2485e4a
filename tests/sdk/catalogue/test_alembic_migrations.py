"""The judge for migrations that Alembic generates from changed models. The old code is the old models."""

from pathlib import Path

import pytest
import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from alembic.util import CommandError

from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from tests.adapters.support.databases import get_connection_params
from tests.sdk.catalogue.helpers import list_breaking, take_snapshot

pytestmark = pytest.mark.slow

ALEMBIC_ENVIRONMENT = """
from alembic import context

with context.config.attributes["engine"].begin() as connection:
    context.configure(connection=connection, target_metadata=context.config.attributes["metadata"])
    context.run_migrations()
"""


def define_tables(*items, note=sa.String(30), note_nullable=True):  # noqa: B008
    metadata = sa.MetaData()
    sa.Table("coupons", metadata, sa.Column("id", sa.Integer, primary_key=True))
    columns = [sa.Column("id", sa.Integer, primary_key=True), sa.Column("total", sa.Integer, nullable=False)]
    if note is not None:
        columns.append(sa.Column("note", note, nullable=note_nullable))
    sa.Table("orders", metadata, *columns, *items)
    return metadata


ALEMBIC_MODELS = {
    "nullable column": define_tables(sa.Column("currency", sa.Text)),
    "client-side default": define_tables(sa.Column("currency", sa.Text, nullable=False, default="EUR")),
    "server default": define_tables(sa.Column("currency", sa.Text, nullable=False, server_default="EUR")),
    "nullable foreign key": define_tables(sa.Column("coupon_id", sa.ForeignKey("coupons.id", name="coupon"))),
    "foreign key on old column": define_tables(sa.ForeignKeyConstraint(["total"], ["coupons.id"], name="coupon")),
    "dropped column": define_tables(note=None),
    "shorter string": define_tables(note=sa.String(5)),
    "longer string": define_tables(note=sa.String(100)),
    "not null": define_tables(note_nullable=False),
    "index": define_tables(sa.Index("orders_total", "total")),
    "unique constraint": define_tables(sa.UniqueConstraint("total", name="unique_total")),
}


@pytest.fixture
def alembic_config(database, tmp_path):
    command.init(Config(tmp_path / "alembic.ini"), str(tmp_path / "migrations"))
    (tmp_path / "migrations" / "env.py").write_text(ALEMBIC_ENVIRONMENT)
    parameters = {**get_connection_params(), "dbname": database.info.dbname}
    engine = sa.create_engine("postgresql+psycopg://", connect_args=parameters, poolclass=sa.NullPool)
    return Config(tmp_path / "alembic.ini", attributes={"engine": engine})


def release(config, metadata):
    """Generate and apply the migration to these models. Return its file."""
    config.attributes["metadata"] = metadata
    script = command.revision(config, autogenerate=True)
    command.upgrade(config, "head")
    return Path(script.path)


def run_old_code(engine, metadata):
    """Return the error that the old models' statements cause, or None."""
    orders = metadata.tables["orders"]
    try:
        with engine.connect() as connection:
            connection.execute(orders.insert().values(total=5, note="a longer note"))
            connection.execute(orders.insert().values(total=5))
            connection.execute(orders.select())
    except sa.exc.DBAPIError as error:
        return error
    return None


@pytest.mark.parametrize("name", ALEMBIC_MODELS)
def test_verdict_for_alembic_migration_matches_the_old_models(database, alembic_config, name):
    old_models = define_tables()
    engine = alembic_config.attributes["engine"]
    release(alembic_config, old_models)
    assert run_old_code(engine, old_models) is None
    target = take_snapshot(database)

    new_migration = release(alembic_config, ALEMBIC_MODELS[name])

    changes = compare_catalogues(target, take_snapshot(database))
    schema_changes = [change for change in changes if change.code != "migration_history_ahead"]
    assert schema_changes
    assert bool(list_breaking(schema_changes)) == bool(run_old_code(engine, old_models)), changes
    # Even after an additive migration, the old release cannot run its own migrations.
    new_migration.unlink()
    with pytest.raises(CommandError):
        command.upgrade(alembic_config, "head")
    assert "migration_history_ahead" in [change.code for change in list_breaking(changes)]


def test_alembic_downgrade_restores_compatibility(database, alembic_config):
    release(alembic_config, define_tables())
    target = take_snapshot(database)
    release(alembic_config, ALEMBIC_MODELS["client-side default"])

    command.downgrade(alembic_config, "-1")

    assert take_snapshot(database).fingerprint == target.fingerprint
