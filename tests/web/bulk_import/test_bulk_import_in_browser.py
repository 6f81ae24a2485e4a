"""Browser test for uploading, correcting and confirming a bulk import."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts.models import Holiday, Person
from tests.accounts.browser import localhost_site, open_page, sign_in_with_password

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]
# A German file with an ambiguous date, a valid date and an invalid one ("bald" means "soon").
TABLE = b"Datum;Feiertag\n03/04/2031;Party\n24.12.2031;Heiligabend\nbald;Umzug\n"


def test_upload_is_previewed_corrected_and_imported(settings: Any, ada: Person) -> None:
    with localhost_site(settings) as base_url, open_page(base_url) as page:
        sign_in_with_password(page, ada.email)
        page.wait_for_url("**/")
        page.goto("/people/holidays/import/")
        page.get_by_label("File (optional)").set_input_files(
            {"name": "tage.csv", "mimeType": "text/csv", "buffer": TABLE}
        )
        page.get_by_role("button", name="Preview import").click()
        page.get_by_text("“bald” must start with a date").wait_for()
        page.get_by_role("button", name="03/04 is 3 April").click()
        page.get_by_text("2031-04-03 Party").wait_for()
        page.get_by_label("Or paste data").fill(TABLE.decode().replace("bald", "2031-05-05"))
        page.get_by_role("button", name="Refresh preview").click()
        page.get_by_role("button", name="Import 3 holidays").click()
        page.get_by_text("3 holidays added").wait_for()
    assert [holiday.name for holiday in Holiday.objects.all()] == ["Party", "Umzug", "Heiligabend"]
