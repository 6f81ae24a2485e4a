"""The service that polls the portal, runs each job once and reports its result."""
