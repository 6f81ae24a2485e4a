"""A new organisation that runs one Deployment on a fake Kubernetes API server, set up through the portal's API."""

import threading
from datetime import timedelta

from django.test import Client
from django.utils import timezone

from apps.deployments.models import Deployment, Environment, RegistryImage
from apps.playbooks.shipped import publish_applicable
from apps.releases.targets.image_checks import check_due_images
from apps.releases.targets.probe import probe_targets
from apps.releases.tracking import host
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.release_model.hosts.kubernetes import ApiHandler, FakeCluster
from tests.support.clients import sign_in
from tests.support.servers import LocalHTTPServer

PRODUCTION = {"service": "shop", "environment": "production"}
READINESS_PATH = "/services/shop/environments/production/readiness"
UNKNOWN_DIGEST = "sha256:" + "0" * 64


class Shop:
    def __init__(self):
        self.organisation = OrganisationFactory()
        self.engineer = PersonFactory(organisation=self.organisation, roles=["admin", "incident-commander"])
        self.approver = PersonFactory(organisation=self.organisation, roles=["technical-lead"])
        self.client = Client(headers=TokenFactory(person=self.engineer).header)
        self.cluster = FakeCluster()
        self.server = LocalHTTPServer(("127.0.0.1", 0), ApiHandler)
        self.server.cluster = self.cluster
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()
        self.hosting = self.create(
            "/connections",
            name="Cluster",
            provider="kubernetes",
            base_url=f"http://127.0.0.1:{self.server.server_port}",
            settings={"namespace": "shop", "workload": "deployment/web"},
            credentials={"token": "simulated-token"},
        )
        self.create("/services", slug="shop", name="Shop")
        self.create("/services/shop/environments", name="production", connections={"hosting": self.hosting["id"]})
        publish_applicable(self.organisation)

    def close(self):
        self.server.shutdown()
        self.server.server_close()

    @property
    def environment(self):
        return Environment.objects.get(organisation=self.organisation, name="production")

    def deploy(self, version, image, digest=UNKNOWN_DIGEST, sidecars=(), init_containers=()):
        """Roll out and register a good release, an hour after the previous one."""
        pod_spec = self.cluster.template["spec"]
        pod_spec["containers"][1:] = sidecars
        pod_spec["initContainers"] = list(init_containers)
        self.cluster.template["metadata"]["annotations"] = {"release": version}
        self.cluster.registry[image] = digest
        self.cluster.set_image(image)
        deployed_at = timezone.now() - timedelta(hours=10 - self.cluster.revision)
        self.cluster.replica_sets[-1].created_at = deployed_at.isoformat()
        host.clear_cache()
        fields = {"reference": str(self.cluster.revision), "version": version, "deployed_at": deployed_at}
        self.create("/deployments", good=True, migrations=[], **fields, **PRODUCTION)
        self.run_workers()

    def run_workers(self):
        probe_targets(self.environment)
        check_due_images()

    def run_next_checks(self):
        """Run the background check as if every stored result had expired."""
        now = timezone.now() - timedelta(seconds=1)
        RegistryImage.objects.update(expires_at=now, retry_at=None)
        Deployment.objects.exclude(next_image_check_at=None).update(next_image_check_at=now)
        check_due_images()

    def check_readiness(self):
        response = self.post(READINESS_PATH)
        assert response.status_code in (200, 201), response.text
        return response.json()

    def check_images(self):
        """Check readiness now, and return the states of the images check."""
        return [check["state"] for check in self.check_readiness()["checks"] if check["name"] == "images"]

    def get_deployment(self, version):
        deployments = self.client.get("/api/v1/deployments", PRODUCTION).json()["items"]
        return next(deployment for deployment in deployments if deployment["version"] == version)

    def declare_incident(self):
        return self.create("/incidents", title="Checkout fails", severity="P2", **PRODUCTION)["id"]

    def propose(self, incident_id=None, **fields):
        path = f"/incidents/{incident_id or self.declare_incident()}/rollbacks"
        return self.post(path, playbook="instant-rollback", **fields)

    def get_page(self, path):
        response = sign_in(self.engineer).get(path, follow=True)
        assert response.status_code == 200
        return response.text

    def post(self, path, **body):
        return self.client.post(f"/api/v1{path}", body, content_type="application/json")

    def create(self, path, **body):
        response = self.post(path, **body)
        assert response.status_code == 201, response.text
        return response.json()
