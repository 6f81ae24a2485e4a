"""A second organisation on the same installation, for tenant isolation tests and disposable data."""

from __future__ import annotations

from tests.acceptance.client import PortalApi


class OtherOrganisation:
    """A second organisation with one service, connection, environment, incident and freeze."""

    def __init__(self, admin: PortalApi, commander: PortalApi) -> None:
        self.admin, self.commander, self.service = admin, commander, "rival-shop"
        admin.post("/services", {"slug": self.service, "name": "Rival shop"}).expect_status(201)
        body = {
            "name": "vercel",
            "provider": "vercel",
            "settings": {"project_id": "prj_1"},
            "credentials": {"token": "t"},
        }
        self.connection = admin.post("/connections", body).expect_status(201)["id"]
        admin.post(
            f"/services/{self.service}/environments", {"name": "production", "kind": "production"}
        ).expect_status(201)
        incident = {"title": "Ours", "severity": "P2", "service": self.service, "environment": "production"}
        self.incident = commander.post("/incidents", incident).expect_status(201)["id"]
        freeze = {"stops": "deployments", "scope": "organisation", "reason": "Ours"}
        self.freeze = commander.post("/freezes", freeze).expect_status(201)["id"]
