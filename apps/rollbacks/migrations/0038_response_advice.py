from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("rollbacks", "0037_move_responses")]

    operations = [
        migrations.AddField("environmentresponse", "action_note", models.TextField(blank=True, db_default="")),
        migrations.AddField(
            "environmentresponse", "advice", models.CharField(blank=True, db_default="", max_length=30)
        ),
        migrations.AddField("environmentresponse", "advice_title", models.TextField(blank=True, db_default="")),
    ]
