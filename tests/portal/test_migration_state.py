"""`migrate` renders historical models lazily, and operations see the same models as with Django's own state."""

import pytest
from django.db import connection, migrations, models
from django.db.migrations.state import ProjectState

from apps.portal.database.migration_state import LazyProjectState

CREATE_MODELS = [
    migrations.CreateModel("Author", [("id", models.AutoField(primary_key=True))]),
    migrations.CreateModel("Tag", [("id", models.AutoField(primary_key=True))]),
    migrations.CreateModel(
        "Book",
        [
            ("id", models.AutoField(primary_key=True)),
            ("author", models.ForeignKey("shop.Author", models.CASCADE)),
            ("tags", models.ManyToManyField("shop.Tag")),
        ],
    ),
]
CHANGE_MODELS = [
    migrations.AddField("Book", "title", models.CharField(max_length=20, default="")),
    migrations.AddConstraint("Book", models.CheckConstraint(condition=~models.Q(title=""), name="book_has_title")),
    migrations.AlterField("Author", "id", models.BigAutoField(primary_key=True)),  # also alters the referring column
    migrations.RenameField("Book", "author", "writer"),
    migrations.RenameModel("Tag", "Label"),  # also renames a column of the many-to-many table
    migrations.RemoveField("Book", "tags"),
    migrations.DeleteModel("Label"),
]


def build_migration(operations):
    migration = migrations.Migration("0001_test", "shop")
    migration.operations = operations
    return migration


@pytest.fixture
def state():
    return build_migration(CREATE_MODELS).mutate_state(LazyProjectState())


def test_only_the_requested_model_and_its_targets_are_rendered(state):
    state.apps.get_model("shop.Author")
    assert set(state.apps.all_models["shop"]) == {"author"}
    book = state.apps.get_model("shop", "Book")
    assert book._meta.get_field("tags").related_model is state.apps.get_model("shop", "Tag")


def test_relations_of_a_target_are_resolved_once_it_is_requested(state):
    fields = [("id", models.AutoField(primary_key=True)), ("book", models.ForeignKey("shop.Book", models.CASCADE))]
    migrations.CreateModel("Review", fields).state_forwards("shop", state)
    state.apps.get_model("shop", "Review")
    assert "author" not in state.apps.all_models["shop"]
    assert state.apps.get_model("shop", "Book")._meta.get_field("author").db_type(connection) == "integer"


def test_column_type_follows_a_primary_key_that_is_a_relation(state):
    for name, target in (("Profile", "shop.Author"), ("Portrait", "shop.Profile"), ("Frame", "shop.Portrait")):
        owner = models.OneToOneField(target, models.CASCADE, primary_key=True)
        migrations.CreateModel(name, [("owner", owner)]).state_forwards("shop", state)
    assert state.apps.get_model("shop", "Frame")._meta.pk.db_type(connection) == "integer"


def test_reverse_relations_are_complete(state):
    author = state.apps.get_model("shop", "Author")
    assert [relation.name for relation in author._meta.related_objects] == ["book"]


def test_automatic_through_model_is_found_and_unknown_model_is_not(state):
    assert state.apps.get_model("shop", "Book_tags")._meta.auto_created
    with pytest.raises(LookupError):
        state.apps.get_model("shop", "Missing")


def test_clone_is_unaffected_by_later_changes(state):
    state.apps.get_model("shop", "Author")
    earlier_state = state.clone()
    build_migration(CHANGE_MODELS).mutate_state(state, preserve=False)
    assert [field.name for field in earlier_state.apps.get_model("shop", "Book")._meta.fields] == ["id", "author"]
    assert {field.name for field in state.apps.get_model("shop", "Book")._meta.fields} == {"id", "writer", "title"}


@pytest.mark.django_db
def test_data_migrations_can_use_reverse_accessors():
    def count_books(apps, schema_editor):
        counts.append(apps.get_model("shop", "Author").objects.create().book_set.count())

    counts = []
    with connection.schema_editor() as schema_editor:
        migration = build_migration([*CREATE_MODELS, migrations.RunPython(count_books)])
        migration.apply(LazyProjectState(), schema_editor)
    assert counts == [0]


@pytest.mark.django_db
def test_sql_is_the_same_as_with_djangos_state():
    def collect_sql(state):
        state.apps  # noqa: B018  (as the executor does)
        with connection.schema_editor(collect_sql=True) as schema_editor:
            build_migration(CREATE_MODELS + CHANGE_MODELS).apply(state, schema_editor)
        return schema_editor.collected_sql

    statements = collect_sql(LazyProjectState())
    assert statements == collect_sql(ProjectState())
    assert any('ALTER COLUMN "author_id" TYPE bigint' in statement for statement in statements)
