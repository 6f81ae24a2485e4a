from apps.releases.views.service_page import EnvironmentPanel, HistoryPage, HistoryRow
