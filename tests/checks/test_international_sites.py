"""Character sets and domain names are read as a browser reads them."""

import pytest

from apps.deployments.models import MonitoringChange
from apps.deployments.services import change_environment
from apps.health.markup import decode_body
from apps.health.probes import probe_paths
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.network.egress_policy import AddressNotAllowedError, encode_domain, parse_host_and_port


@pytest.mark.parametrize(
    ("charset", "body", "text"),
    [
        ("Windows-31J", b"\x81\x60\x87\x8a", "\uff5e㈱"),
        ("EUC-JP", b"\xa1\xc1\xad\xea", "\uff5e㈱"),
        ("gb2312", "镕€".encode("gb18030"), "镕€"),
        ("ks_c_5601-1987", "똠".encode("cp949"), "똠"),
        ("tis-620", "ไทย".encode("cp874"), "ไทย"),
        ("us-ascii", b"\x80", "€"),
        ("latin1", "é".encode("utf-8-sig"), "é"),
        ("unknown", "<meta charset = 'koi8-r'>Я".encode("koi8-r"), "Я"),
        ("", "<?xml version='1.0' encoding='koi8-r'?>Я".encode("koi8-r"), "Я"),
        ("", "<meta charset=utf-16>é".encode(), "é"),
        ("", "<!-- <meta charset=gbk> --><script charset=gbk></script>é".encode(), "é"),
        ("", "Größe".encode("cp1252"), "Größe"),
    ],
)
def test_page_is_decoded(charset, body, text):
    assert decode_body(body, f"text/html; charset={charset}").endswith(text)


@pytest.mark.parametrize(
    ("host", "encoded"),
    [("BÜCHER。test", "xn--bcher-kva.test"), ("faß.test", "xn--fa-hia.test"), ("☃.test", "xn--n3h.test")],
)
def test_domain_is_converted_or_its_ascii_form_is_named(host, encoded):
    assert encode_domain(f"https://{host}:8443/a") == f"https://{encoded}:8443/a"
    with pytest.raises(AddressNotAllowedError, match=encoded):
        parse_host_and_port(f"https://{host}")


@pytest.mark.parametrize("host", ["a\uff0fb.test", "ü%2f.test", "ü@shop.test", "ü..test", "ü" * 64 + ".test"])
def test_invalid_domain_is_still_refused(host):
    with pytest.raises(AddressNotAllowedError):
        parse_host_and_port(encode_domain(f"https://{host}"))


def test_international_url_is_saved_and_followed(shop, site):
    url = f"http://bücher.test:{site.server_port}"
    shop = change_environment(shop, by=SYSTEM, public_url=url, monitoring=MonitoringChange(paths=[f"{url}/a"]))
    site.redirects = {"/a": f"{url}/b".encode().decode("latin-1")}

    assert probe_paths(shop, None)[0].page == "/b"
