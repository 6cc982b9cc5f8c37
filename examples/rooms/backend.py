"""The backend of Rooms: it serves the page, logs users in, and answers the comets' questions. run.py starts it."""

import base64
import contextlib
import hmac
import json
import os
import re
import secrets
import time
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, quote, urlsplit
from urllib.request import ProxyHandler, Request, build_opener

ORIGIN = os.environ["ROOMS_ORIGIN"]  # of this server
BALANCER = os.environ["ROOMS_BALANCER"]
API_TOKEN = os.environ["HALLEY_API_TOKEN"]
SECRET = base64.b64decode(os.environ["HALLEY_BACKEND_SECRET"].removeprefix("whsec_"))

MAX_BODY = 128 * 1024
MAX_AGE = 300  # seconds for which a comet's signature is good

# These three stand for your database.
TEAMS = {"/teams/staff": {"ann", "bob"}}
logins: dict[str, str] = {}  # the user of each cookie
rolls: dict[str, int] = {}  # the result of each roll, so that a retry does not roll again

Answer = tuple[int, dict[str, Any]]


def call_api(method: str, path: str, content: dict[str, Any] | None = None, key: str = "") -> None:
    body = json.dumps(content).encode() if content else None
    headers = {"Authorization": f"Bearer {API_TOKEN}"} | ({"Idempotency-Key": key} if key else {})
    request = Request(f"{BALANCER}/halley/v1/{path}", body, headers, method=method)
    build_opener(ProxyHandler({})).open(request, timeout=10).close()


def answer_comet(kind: str, data: dict[str, Any]) -> Answer:
    match kind, data:
        case "handshake", {"cookie": cookie}:
            user = logins.get(cookie)
            return (200, {"user": user, "expires_in": 600}) if user else (401, {})
        case "subscribe" | "publish", {"user": user, "channel": team}:
            return 200, {"allow": user in TEAMS.get(team, ())}
        case "call", {"user": user, "channel": "/service/remove", "data": {"team": str(team), "member": str(member)}}:
            if user not in TEAMS.get(team, ()):
                return 200, {"error": "members only"}
            TEAMS[team].discard(member)  # first, so that the member cannot subscribe again
            call_api("DELETE", f"users/{quote(member, safe='')}/subscriptions?channel={team}")
            return 200, {"data": None}
        case "call", {"user": user, "channel": "/service/roll", "data": {"room": str(room), "id": str(line)}}:
            if not re.fullmatch("[0-9-]{1,40}", line):
                return 200, {"error": "invalid id"}
            if not re.fullmatch(r"/rooms/\w{1,100}", room, re.ASCII) and user not in TEAMS.get(room, ()):
                return 200, {"error": "members only"}
            key = f"{user}/{line}"
            roll = {"id": line, "text": f"rolls a {rolls.setdefault(key, secrets.randbelow(6) + 1)}"}
            # With the sender, pages show whose message this is, and an erasure of the user finds it.
            call_api("POST", "publish", {"channel": room, "data": roll, "sender": user}, key)
            return 200, {"data": None}
    return 400, {"error": "invalid message"}


class Handler(SimpleHTTPRequestHandler):
    timeout = 10

    def do_GET(self) -> None:
        if self.path == "/session":
            self.reply(200, {"user": logins.get(self.cookie()), "cometd": f"{BALANCER}/cometd"})
        else:
            super().do_GET()

    def do_POST(self) -> None:
        length = self.headers.get("Content-Length", "")
        if not re.fullmatch("[0-9]{1,9}", length) or int(length) > MAX_BODY:
            self.reply(413, {"error": f"the body needs a Content-Length of at most {MAX_BODY}"})
            return
        body = self.rfile.read(int(length))
        if self.path == "/halley":
            self.reply(*self.webhook(body))
        elif self.headers.get("Origin") != ORIGIN:  # any page can post a form
            self.reply(403, {"error": f"open the page at {ORIGIN}"})
        elif self.path == "/login":
            self.login(parse_qs(body.decode(errors="replace")).get("name", [""])[0].lower())
        elif self.path == "/logout":
            self.logout()
        else:
            self.reply(404, {"error": "no such path"})

    def webhook(self, body: bytes) -> Answer:
        if not self.is_signed(body):
            self.log_error("a signature is wrong or too old")
            # A comet would take 401, or an error text, for a refusal of its user.
            return 400, {}
        question = json.loads(body)
        try:
            return answer_comet(question["type"], question["data"])
        except OSError as error:
            self.log_error("the API has failed: %s", error)
            return 503, {}

    def is_signed(self, body: bytes) -> bool:
        """Verifies a request as Standard Webhooks has it. While a secret is being changed, there are several signatures."""
        key, sent, signatures = (self.headers.get(f"webhook-{name}", "") for name in ("id", "timestamp", "signature"))
        if not re.fullmatch("[0-9]{1,12}", sent) or abs(time.time() - int(sent)) > MAX_AGE:
            return False
        expected = b"v1," + base64.b64encode(hmac.digest(SECRET, f"{key}.{sent}.".encode() + body, "sha256"))
        return any(hmac.compare_digest(expected, signature) for signature in signatures.encode().split())

    def login(self, user: str) -> None:
        if not re.fullmatch("[a-z0-9]{1,20}", user):  # check the password here
            self.reply(400, {"error": "a name has 1 to 20 letters or digits"})
            return
        cookie = secrets.token_urlsafe()
        logins[cookie] = user
        self.go_home(f"login={cookie}")

    def logout(self) -> None:
        if user := logins.pop(self.cookie(), None):
            # The user's tabs handshake again, and those with this cookie are refused. If this fails, expires_in ends them.
            try:
                call_api("DELETE", f"users/{user}?reconnect=true")
            except OSError as error:
                self.log_error("the API has failed: %s", error)
        self.go_home("login=; Max-Age=0")

    def cookie(self) -> str:
        found = re.search(r"(?:^|; )login=([^;]*)", self.headers.get("Cookie", ""))
        return found[1] if found else ""

    def go_home(self, cookie: str) -> None:
        self.send_response(303)
        self.send_header("Location", "/")
        self.send_header("Set-Cookie", f"{cookie}; Path=/; HttpOnly; SameSite=Lax")  # over https, add Secure
        self.end_headers()

    def reply(self, status: int, content: dict[str, Any]) -> None:
        body = json.dumps(content).encode()
        with contextlib.suppress(ConnectionError):  # a comet does not wait for long
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Cache-Control", "no-store")
            self.end_headers()
            self.wfile.write(body)

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Only errors are logged."""


class Server(ThreadingHTTPServer):
    request_queue_size = 128  # after a failover, many clients handshake at once


if __name__ == "__main__":
    handler = partial(Handler, directory=str(Path(__file__).with_name("public")))
    with contextlib.suppress(KeyboardInterrupt):
        Server(("127.0.0.1", urlsplit(ORIGIN).port or 80), handler).serve_forever()
