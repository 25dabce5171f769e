"""Opens the connection to a node."""

import ipaddress
from pathlib import Path
from urllib.parse import urlsplit

import grpc

_OPTIONS = (
    # A frozen node keeps its connections open, so only pings reveal it. They do so within 5 s,
    # which leaves an agent most of the grace period to resume.
    ("grpc.keepalive_time_ms", 2000),
    ("grpc.keepalive_timeout_ms", 3000),
    ("grpc.http2.ping_timeout_ms", 3000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.keepalive_permit_without_calls", 1),
    # By default, gRPC would shun a restarted node for up to two minutes.
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.dns_min_time_between_resolutions_ms", 1000),
    ("grpc.max_receive_message_length", -1),
)

File = str | Path | None


def read_tls(ca_file: File, cert_file: File, key_file: File) -> grpc.ChannelCredentials | None:
    """Reads the TLS files. Returns `None` if there are none."""
    if bool(cert_file) != bool(key_file):
        raise ValueError("cert_file and key_file belong together; give both or neither")
    if not ca_file and not cert_file:
        return None

    return grpc.ssl_channel_credentials(*map(_read_pem, (ca_file, key_file, cert_file)))


def open_channel(node: str, tls: grpc.ChannelCredentials | None, has_key: bool) -> grpc.aio.Channel:
    """Returns a channel that connects on first use."""
    url = urlsplit(node if "://" in node else f"{'https' if tls else 'http'}://{node}")
    if url.scheme not in ("http", "https") or not url.hostname or not url.port:
        raise ValueError(f"nodes: '{node}' is not a node's address; give https://HOST:PORT")

    if url.scheme == "https":
        return grpc.aio.secure_channel(url.netloc, tls or grpc.ssl_channel_credentials(), _OPTIONS)
    if tls or (has_key and not _is_loopback(url.hostname)):
        raise ValueError(f"nodes: '{node}' would not be encrypted; give https://HOST:PORT")
    return grpc.aio.insecure_channel(url.netloc, _OPTIONS)


def _read_pem(file: File) -> bytes | None:
    if not file:
        return None

    content = Path(file).read_bytes()
    if b"-----BEGIN " not in content:
        raise ValueError(f"{file} holds no certificate or key; give a PEM file")
    return content


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
