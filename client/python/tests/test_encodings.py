"""The files of a certificate directory, as editors and shells save them."""

import codecs
import re
import shutil
from pathlib import Path

import pytest

from unum_client import Client, InterfaceError, Node, Setting
from unum_client._node.secret import KEY_FILE, opening_key

PEM_FILES = ["replicas-authority.pem", "certificate.pem", "key.pem"]


@pytest.fixture
def directory(certs, tmp_path):
    return Path(shutil.copytree(certs, tmp_path / "certs"))


def rewrite(path, encoding, newline="\n", comment=""):
    path.write_text(comment + path.read_text("ascii"), encoding, newline=newline)


@pytest.mark.parametrize("name", PEM_FILES)
@pytest.mark.parametrize("newline", ["\n", "\r\n"], ids=["lf", "crlf"])
@pytest.mark.parametrize(
    ("encoding", "comment"),
    [("utf-8", "Zürich\n"), ("utf-8-sig", ""), ("utf-8-sig", "Zürich\n"), ("latin-1", "Zürich\n")],
)
def test_certificate_file_is_read_in_any_superset_of_ascii(endpoint, directory, name, encoding, newline, comment):
    rewrite(directory / name, encoding, newline, comment)
    assert Client(endpoint, certs=directory).query("SELECT 1 AS n").rows == [{"n": 1}]


@pytest.mark.parametrize("name", PEM_FILES)
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be"])
def test_certificate_file_in_utf_16_is_an_error_that_names_it(endpoint, directory, name, encoding):
    rewrite(directory / name, encoding, "\r\n")
    with pytest.raises(InterfaceError, match=f"{re.escape(name)} is UTF-16; convert it to UTF-8"):
        Client(endpoint, certs=directory)


@pytest.mark.parametrize("newline", ["\n", "\r\n"], ids=["lf", "crlf"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "latin-1"])
def test_key_for_secrets_does_not_depend_on_the_encoding(tmp_path, encoding, newline):
    created = opening_key(tmp_path)
    rewrite(tmp_path / KEY_FILE, encoding, newline)
    assert opening_key(tmp_path) == created


def test_key_for_secrets_is_derived_as_in_release_0_5_0(tmp_path):
    text = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VuBCIEI" + "A" * 43 + "\n-----END PRIVATE KEY-----\n"
    for content in text.encode(), codecs.BOM_UTF16_BE + text.encode("utf-16-be"):
        (tmp_path / KEY_FILE).write_bytes(content)
        assert opening_key(tmp_path) == "VkrE8U7RkPFz6ZzsIMq0dKkN+FLHElPta1pHfXjbTbk="


@pytest.mark.parametrize(("encoding", "line"), [("latin-1", 2), ("utf-16-le", 1)])
def test_undecodable_key_for_secrets_is_reported_and_kept(endpoint, directory, caplog, encoding, line):
    opening_key(directory)
    rewrite(directory / KEY_FILE, encoding, comment="Site:\nZürich\n" if line == 2 else "")
    content = (directory / KEY_FILE).read_bytes()
    node = Node(endpoint, "encodings", encoding, certs=directory, remove_on_stop=True, stop_timeout=10)
    with node.setting("size", Setting(1)):
        assert node.wait_for_settings(30).name == "CLUSTER"
    assert re.search(f"cannot read {KEY_FILE} in .*: line {line} is not UTF-8", caplog.text)
    assert (directory / KEY_FILE).read_bytes() == content
