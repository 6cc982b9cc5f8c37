"""A backend whose login is Flask's ordinary session: a signed cookie, which cannot be revoked.

app.py PORT CERTIFICATE KEY API_URL COMETD_FOLDER
"""

import base64
import hmac
import os
import secrets
import sys
import threading
import time
from urllib.parse import quote
from urllib.request import ProxyHandler, Request, build_opener

from flask import Flask, abort, redirect, request, session
from flask.typing import ResponseReturnValue

port, certificate, key, api_url, cometd_folder = sys.argv[1:]
app = Flask(__name__, static_folder=cometd_folder, static_url_path="/cometd")
app.config.update(SECRET_KEY=secrets.token_hex(), SESSION_COOKIE_SECURE=True, SESSION_COOKIE_SAMESITE="Lax")


class Gate:
    """Lets the test hold back one answer."""

    def __init__(self) -> None:
        self.closed = threading.Semaphore(0)
        self.reached = threading.Event()
        self.opened = threading.Event()

    def enter(self) -> None:
        if self.closed.acquire(blocking=False):
            self.reached.set()
            self.opened.wait()


gates = {"handshake": Gate(), "logout": Gate()}


@app.post("/gates/<name>/<action>")
def operate_gate(name: str, action: str) -> str:
    gate = gates[name]
    if action == "close":
        gate.closed.release()
    elif action == "await":
        gate.reached.wait()
    else:
        gate.opened.set()
    return ""


@app.get("/")
def page() -> str:
    return "<!doctype html><title>Flask</title>"


@app.post("/login/<user>")
def login(user: str) -> str:
    session["user"] = user
    return ""


@app.post("/logout")
def logout() -> ResponseReturnValue:
    # The browser has the old cookie until this answer arrives, so the sessions are ended in a second step.
    session["left"] = session.pop("user")
    gates["logout"].enter()
    return redirect("/logged-out", 303)


@app.get("/logged-out")
def end_sessions() -> str:
    url = f"{api_url}/users/{quote(session.pop('left'), safe='')}?reconnect=true"
    call = Request(url, method="DELETE", headers={"Authorization": f"Bearer {os.environ['HALLEY_API_TOKEN']}"})
    build_opener(ProxyHandler({})).open(call, timeout=30).close()
    return ""


@app.post("/halley")
def identify() -> ResponseReturnValue:
    if not is_signed():
        abort(400)
    with app.test_request_context(headers={"Cookie": request.get_json()["data"]["cookie_header"]}):
        user = session.get("user")
    gates["handshake"].enter()
    return {"user": user, "expires_in": 3600}


def is_signed() -> bool:
    secret = base64.b64decode(os.environ["HALLEY_BACKEND_SECRET"].removeprefix("whsec_"))
    sent = request.headers.get("Webhook-Timestamp", 0, type=int)
    text = f"{request.headers['Webhook-Id']}.{sent}.".encode() + request.get_data()
    expected = b"v1," + base64.b64encode(hmac.digest(secret, text, "sha256"))
    signatures = request.headers["Webhook-Signature"].encode().split()
    return abs(time.time() - sent) < 300 and any(hmac.compare_digest(expected, one) for one in signatures)


app.run("127.0.0.1", int(port), ssl_context=(certificate, key))
