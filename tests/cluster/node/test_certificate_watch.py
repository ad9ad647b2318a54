"""The certificates of a running node."""

import asyncio
import shutil
from datetime import timedelta

from barnabas.cluster.directory import certificates
from barnabas.cluster.directory.secret_files import SecretFiles
from barnabas.cluster.node.certificate_watch import CertificateWatch
from barnabas.transport import tls_context
from barnabas.transport.clock import wall_ns
from barnabas.transport.tls_context import TlsSettings, server_contexts
from support.certificates import Authority

DAY = 86_400


def watched(paths, own="", renew=None):
    contexts, events = server_contexts(TlsSettings(*paths), "the test", lambda line: None), []
    watch = CertificateWatch({"OUTSIDE": contexts}, own, renew, events.append)

    def look():
        events.clear()
        asyncio.run(watch.look())
        return [event.cause for event in events], round((contexts.ends - wall_ns() / 1e9) / DAY)

    return look


def rotate(new, old):
    for pair in zip(new, old, strict=True):
        shutil.copy(*pair)


def test_an_expired_certificate_is_reported_once_and_never_replaces_a_valid_one(tmp_path):
    authority = Authority(tmp_path)
    look = watched(paths := authority.server(days=-1))
    assert [look(), look()] == [(["it has expired"], -1), ([], -1)]
    rotate(authority.server(days=20), paths)
    assert look() == ([], 20)
    rotate(authority.server(days=-2), paths)
    assert look() == (["the old one stays in use, because the new certificate is not valid: it has expired"], 20)
    rotate(authority.server(days=3), paths)
    assert look() == (["it ends within 14 days"], 3)


def test_a_certificate_that_comes_too_early_is_taken_when_it_begins(tmp_path, monkeypatch):
    authority = Authority(tmp_path)
    look = watched(paths := authority.server(days=20))
    rotate(authority.server(days=90, begins=2), paths)
    [cause], days = look()
    assert cause.endswith("its time has not begun") and days == 20
    monkeypatch.setattr(tls_context, "wall_ns", lambda: wall_ns() + 3 * DAY * 10**9)
    assert look() == ([], 90)


def test_the_own_certificate_is_renewed_while_it_is_in_use(tmp_path, monkeypatch):
    files = SecretFiles(tmp_path)
    files.directory.mkdir(0o700)
    certificates.make_authority(files, "test")

    def renew():
        certificates.renew_server(files, "test", ["localhost"])

    with monkeypatch.context() as patch:
        patch.setattr(certificates, "SERVER_LIFE", timedelta(days=5))
        renew()
    assert watched([str(files.server)], str(files.server), renew)() == ([], 819)
