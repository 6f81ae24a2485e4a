from apps.status_pages.api.updates import as_json
