"""`migrate` renders historical models lazily, and operations see the same models as with Django's own state."""

from unittest.mock import patch

import pytest
from django.db import connection, migrations, models
from django.db.migrations.state import ModelState, ProjectState

from apps.portal.database.migration_state import LazyProjectState, narrow_operations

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
HAS_BOOK = models.CheckConstraint(condition=models.Q(book__isnull=False), name="review_has_book")
CREATE_REVIEW = migrations.CreateModel(
    "Review", [("id", models.AutoField(primary_key=True)), ("book", models.ForeignKey("shop.Book", models.CASCADE))]
)
ADD_RELATIONS = [
    CREATE_REVIEW,
    migrations.CreateModel(
        "Profile",
        [
            ("author", models.OneToOneField("shop.Author", models.CASCADE, primary_key=True, db_column="owner")),
            ("handle", models.SlugField(unique=True)),
        ],
        {"db_table": "profiles"},
    ),
    migrations.CreateModel("Critic", [], {"proxy": True}, bases=("shop.author",)),
    migrations.AddField("Review", "profile", models.ForeignKey("shop.Profile", models.CASCADE)),
    migrations.AddField("Review", "parent", models.ForeignKey("self", models.CASCADE, null=True)),
    migrations.AddConstraint("Review", HAS_BOOK),
    migrations.RemoveConstraint("Review", HAS_BOOK.name),
    migrations.AddIndex("Review", models.Index(fields=["book"], condition=models.Q(parent=None), name="top_reviews")),
    migrations.RemoveIndex("Review", "top_reviews"),
    migrations.AddField("Review", "critic", models.ForeignKey("shop.Critic", models.CASCADE)),
    migrations.AddField("Tag", "creator", models.ForeignKey("shop.Profile", models.CASCADE, to_field="handle")),
    migrations.AddField("Profile", "tags", models.ManyToManyField("shop.Tag")),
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


def collect_sql(migration, state):
    state.apps  # noqa: B018  (as the executor does)
    with connection.schema_editor(collect_sql=True) as schema_editor:
        migration.apply(state, schema_editor)
    return schema_editor.collected_sql


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("operations", "expected_sql"),
    [(CHANGE_MODELS, 'ALTER COLUMN "author_id" TYPE bigint'), (ADD_RELATIONS, 'REFERENCES "profiles"("owner")')],
    ids=["changes", "relations"],
)
def test_sql_is_the_same_as_with_djangos_state(operations, expected_sql):
    migration = build_migration(CREATE_MODELS + operations)
    statements = collect_sql(narrow_operations(migration), LazyProjectState())
    assert statements == collect_sql(migration, ProjectState())
    assert any(expected_sql in statement for statement in statements)


@pytest.mark.django_db
def test_condition_on_a_foreign_key_renders_no_unrelated_model(state):
    CREATE_REVIEW.state_forwards("shop", state)
    migration = build_migration([migrations.AddConstraint("Review", HAS_BOOK)])
    with patch.object(ModelState, "render", autospec=True, side_effect=ModelState.render) as render:
        collect_sql(narrow_operations(migration), state)
    assert {call.args[0].name for call in render.call_args_list} == {"Review", "Book"}
