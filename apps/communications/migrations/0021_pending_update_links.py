"""Point the links that 0.5.0 and earlier stored for pending status updates at the page's current URL."""

from django.db import migrations

UPDATE_LINKS = """
UPDATE approvals_question SET url = replace(url, '/updates/waiting/', '/updates/pending/')
 WHERE url LIKE '%/incidents/%/updates/waiting/';
UPDATE communications_notice SET leads_to = replace(leads_to, '/updates/waiting/', '/updates/pending/')
 WHERE leads_to LIKE '%/incidents/%/updates/waiting/';
"""


class Migration(migrations.Migration):
    dependencies = [("communications", "0020_start_consumers"), ("approvals", "0031_slot_permissions")]
    operations = [migrations.RunSQL(UPDATE_LINKS, migrations.RunSQL.noop)]
