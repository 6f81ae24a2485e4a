"""The table of the portal's Prometheus metrics."""

from prometheus_client import Counter

from apps.portal.http import server_errors
from apps.portal.monitoring import gauges
from tests.conventions.tables.markdown import GeneratedTable, format_code_list, format_table


def build_metrics_table() -> str:
    rows = [
        (f"`{gauge.name}`", "Gauge", format_code_list(gauge.labels), gauge.description)
        for gauge in vars(gauges).values()
        if isinstance(gauge, gauges.Gauge)
    ]
    rows += [
        (f"`{counter._name}_total`", "Counter", format_code_list(counter._labelnames), counter._documentation)
        for counter in vars(server_errors).values()
        if isinstance(counter, Counter)
    ]
    return format_table(("Metric", "Type", "Labels", "Description"), rows)


TABLES = (GeneratedTable("docs/reference/prometheus-metrics.md", "prometheus-metrics", build_metrics_table),)
