"""Re-exports the incident test fixtures."""

from tests.incidents.stage import api_client_for, browser_for, environment, ian, mallory, stella

__all__ = ["api_client_for", "browser_for", "environment", "ian", "mallory", "stella"]
