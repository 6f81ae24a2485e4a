"""Bulk import: parses a file or pasted cells into rows, which an `Importer` then validates and saves.

Each importer is declared next to the objects it creates, such as PEOPLE_IMPORTER in `people/people_import.py`. Parsing,
the preview, the page and the API response are shared and live here.
"""

from apps.web.bulk_import.api import (
    OPENAPI_REQUEST_BODY,
    DatedImportOptions,
    ImportOptions,
    ImportResponse,
    handle_import,
)
from apps.web.bulk_import.calendar_file import MAX_YEAR, NOT_ALL_DAY_MESSAGE
from apps.web.bulk_import.columns import Column, Selection, normalise_heading
from apps.web.bulk_import.importer import ImportContext, ImportEntry, Importer, RowParser
from apps.web.bulk_import.statuses import (
    ACCOUNT_STATUS_COLUMN,
    is_null,
    normalise_status,
    parse_boolean,
    read_account_status,
    read_flag,
)
from apps.web.bulk_import.table import Cell, Row
from apps.web.bulk_import.timestamps import TIMESTAMP_QUALIFIER_COLUMNS, read_timestamp
from apps.web.bulk_import.views import import_page
