from apps.metrics.segregation_of_duties.bundle import BundleFile, build_zip_response, iter_rollback_files, to_json_bytes
