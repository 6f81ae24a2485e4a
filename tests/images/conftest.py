"""Registries that share one storage directory. Tests push to the open one, and use their own repository names."""

import shutil
import uuid

import pytest
from cryptography.hazmat.primitives import serialization

from tests.adapters.conftest import allow_loopback, forbidden_server, serve
from tests.adapters.support.relay import write_certificate
from tests.images.docker_registry import PASSWORD_HASH, USERNAME, TokenService, run_registry

__all__ = ["allow_loopback", "forbidden_server", "serve"]


@pytest.fixture(autouse=True)
def _allow_loopback(allow_loopback):
    """Every registry in these tests is on loopback."""


@pytest.fixture(scope="module")
def storage(tmp_path_factory):
    if not shutil.which("docker-registry"):
        pytest.skip("docker-registry is not installed; see .ci/install-docker")
    return tmp_path_factory.mktemp("registry") / "storage"


@pytest.fixture(scope="module")
def registry(storage):
    with run_registry(storage) as open_registry:
        yield open_registry


@pytest.fixture(scope="module")
def basic_registry(storage):
    path = storage.parent / "htpasswd"
    path.write_text(f"{USERNAME}:{PASSWORD_HASH}\n")
    with run_registry(storage, auth={"htpasswd": {"realm": "Registry", "path": str(path)}}) as private_registry:
        yield private_registry


@pytest.fixture(scope="module")
def certificate_path(storage):
    """A certificate for 127.0.0.1, followed by its key."""
    return write_certificate(storage.parent, "127.0.0.1")


@pytest.fixture(scope="module")
def token_service(certificate_path):
    service = TokenService(certificate_path)
    yield service
    service.close()


@pytest.fixture(scope="module")
def token_registry(storage, token_service):
    bundle = storage.parent / "issuer.pem"
    bundle.write_bytes(token_service.certificate.public_bytes(serialization.Encoding.PEM))
    token = {"realm": f"{token_service.url}/token", "service": "shop", "issuer": "tests", "rootcertbundle": str(bundle)}
    with run_registry(storage, auth={"token": token}) as private_registry:
        yield private_registry


@pytest.fixture
def repository():
    return f"shop-{uuid.uuid4().hex[:8]}/web"
