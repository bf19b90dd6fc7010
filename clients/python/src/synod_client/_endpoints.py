"""Checks the endpoints and the credentials of a clerk."""

import ipaddress
import os
import re
import ssl
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

import grpc

type FilePath = str | os.PathLike[str]

_ENDPOINT = re.compile(r"(?:(https?)://)?((\[[0-9a-fA-F:.]+\]|[\w.-]+):(\d{1,5}))/?")


@dataclass(frozen=True, slots=True)
class Tls:
    """Paths of PEM files. Without `ca`, gRPC's public CAs are trusted. A client certificate is optional."""

    ca: FilePath | None = None
    cert: FilePath | None = None
    key: FilePath | None = field(default=None, repr=False)


@dataclass(frozen=True, slots=True)
class Endpoint:
    address: str
    tls: grpc.ChannelCredentials | None


def parse_endpoints(endpoints: str | Iterable[str], tls: Tls | None, has_secret: bool) -> list[Endpoint]:
    texts = [text.strip() for text in (endpoints.split(",") if isinstance(endpoints, str) else endpoints)]
    if not texts:
        raise ValueError("endpoints is empty; pass the address of each member, as HOST:PORT")
    if tls is None and any(text.startswith("https://") for text in texts):
        tls = Tls()
    credentials = None if tls is None else _credentials(tls)
    return [_parse(text, credentials, has_secret) for text in texts]


def _parse(text: str, tls: grpc.ChannelCredentials | None, has_secret: bool) -> Endpoint:
    parts = _ENDPOINT.fullmatch(text)
    if parts is None or not 0 < int(parts[4]) < 65536:
        shown = text.rpartition("@")[2]
        raise ValueError(f"the endpoint {shown!r} must be HOST:PORT, with no user or password in it")
    scheme, address, host, _ = parts.groups()
    if scheme == "http" and tls is not None:
        raise ValueError(f"the endpoint {text!r} has http://, but the clerk uses TLS; write https://")
    if has_secret and tls is None and not _is_loopback(host):
        raise ValueError(f"a password or a token would reach {address} unencrypted; pass tls=Tls(ca=...)")
    return Endpoint(address, tls)


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host == "localhost"


def _credentials(tls: Tls) -> grpc.ChannelCredentials:
    if not isinstance(tls, Tls):
        raise TypeError("tls must be a Tls, such as Tls(ca='ca.crt')")
    if (tls.cert is None) != (tls.key is None):
        raise ValueError("a client certificate needs both cert and key")
    # gRPC would report an unusable file only as a failure to connect, after the timeout of the first call.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        if tls.ca is not None:
            context.load_verify_locations(tls.ca)
    except OSError as error:
        raise ValueError(f"ca must be the path of a PEM file with certificates: {error}") from None
    try:
        if tls.cert is not None:
            context.load_cert_chain(tls.cert, tls.key, password="")
    except OSError as error:
        raise ValueError(f"cert and key must be paths of matching, unencrypted PEM files: {error}") from None
    ca, key, cert = (
        None if path is None else Path(path).read_bytes() for path in (tls.ca, tls.key, tls.cert)
    )
    return grpc.ssl_channel_credentials(ca, key, cert)
