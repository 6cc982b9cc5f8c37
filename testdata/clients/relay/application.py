"""The paths for uploads of the application that README.md describes, for gunicorn."""

import hashlib
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any


def report(line: str) -> None:
    """Write a line in one piece, because several threads report."""
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def serve(request: dict[str, Any], respond: Callable[[str, list[tuple[str, str]]], object]) -> Iterator[bytes]:
    """Serve one request."""
    exchange = request.get("HTTP_X_EXCHANGE")
    path = request["PATH_INFO"]
    report(f"{exchange} head {request['REQUEST_METHOD']} {path}")
    if path == "/refuse":
        respond("403 Forbidden", [("Content-Length", "0")])
        return
    respond("202 Accepted" if path == "/confirm" else "200 OK", [])
    if path == "/confirm":
        yield b""  # This sends the head.
    if path == "/late":
        time.sleep(0.5)
    body = request["wsgi.input"].read()
    report(f"{exchange} body {len(body)} bytes, hash {hashlib.sha256(body).hexdigest()[:16]}")
    yield b"ok"
