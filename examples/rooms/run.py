"""Starts Rooms with a cloud: a balancer, a store and three comets. Ctrl-C ends them all and removes their data."""

import argparse
import base64
import os
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

HERE = Path(__file__).resolve().parent
ANY_PORT = "127.0.0.1:0"
KEYS = {
    "HALLEY_API_TOKEN": os.environ.get("HALLEY_API_TOKEN") or secrets.token_hex(),
    "HALLEY_BACKEND_SECRET": os.environ.get("HALLEY_BACKEND_SECRET") or f"whsec_{base64.b64encode(os.urandom(32)).decode()}",
}
OORT_SECRET = {"HALLEY_OORT_SECRET": secrets.token_hex()}  # Only the comets and the store need it.


def wait_for(what: str, process: subprocess.Popen[bytes], is_ready: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not is_ready():
        if process.poll() is not None or time.monotonic() > deadline:
            sys.exit(f"{what} did not start")
        time.sleep(0.1)


def answers(url: str) -> bool:
    request = Request(url, headers={"Authorization": f"Bearer {KEYS['HALLEY_API_TOKEN']}"})
    try:
        build_opener(ProxyHandler({})).open(request, timeout=10).close()
    except OSError:
        return False
    return True


def run(port: int, store_port: int, programs: Path | None, cleanup: ExitStack) -> None:
    data = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="rooms-")))
    origin = f"http://127.0.0.1:{port}"

    def start(command: list[str | Path], env: dict[str, str]) -> subprocess.Popen[bytes]:
        others = {name: value for name, value in os.environ.items() if not name.startswith("HALLEY_")}
        process = cleanup.enter_context(subprocess.Popen(command, cwd=HERE, env=others | env))
        cleanup.callback(process.kill)
        return process

    def serve(name: str, command: list[str | Path], env: dict[str, str]) -> tuple[subprocess.Popen[bytes], dict[str, str]]:
        """Starts one of Halley's programs on free ports, and returns its addresses."""
        file = data / f"{name}.ports"
        process = start([*command, "--listen", ANY_PORT, "--port-file", file, "--log-level", "warn"], env)
        wait_for(name, process, file.exists)
        return process, dict(line.split("=", 1) for line in file.read_text().split())

    # With a copy of its own, the page also loads while no comet answers.
    shutil.copy(HERE.parents[1] / "comet/js/halley.js", HERE / "public")
    if not programs:
        print("Building Halley. The first time, this takes a few minutes.", flush=True)
        programs = data
        subprocess.run(["go", "build", "-o", data, "./cmd/..."], cwd=HERE.parents[1], check=True)

    cloud = ["--gossip", ANY_PORT, "--origins", origin]
    store = f"127.0.0.1:{store_port}"
    store_flags: list[str | Path] = ["--listen", store, "--store-dir", data / "store", "--log-level", "warn"]
    store_pid = start([programs / "comet", "store", *store_flags], OORT_SECRET).pid
    balancer, front = serve("balancer", [programs / "balancer", *cloud], {})
    url = f"http://{front['listen']}"
    start_backend = partial(start, [sys.executable, "backend.py"], KEYS | {"ROOMS_ORIGIN": origin, "ROOMS_BALANCER": url})
    backend = start_backend()
    cloud += ["--join", front["gossip"], "--store", f"nats://{store}", "--backend-url", f"{origin}/halley"]
    comets = {
        name: serve(name, [programs / "comet", "--config", "comet.yaml", "--name", name, *cloud], KEYS | OORT_SECRET)
        for name in "abc"
    }
    wait_for("the backend", backend, lambda: answers(f"{origin}/session"))
    wait_for("the cloud", balancer, lambda: answers(f"{url}/halley/v1/history?channel=/rooms/lobby"))

    print(f"Open {origin}, and for a second user a private window. Then try:\n")
    for name, (comet, addresses) in comets.items():
        print(f"    kill -9 {comet.pid}  # comet {name} at {addresses['listen']}")
    print(f"    kill -STOP {backend.pid}  # the backend hangs, until kill -CONT {backend.pid}")
    print(f"    kill -STOP {store_pid}  # the store hangs, until kill -CONT {store_pid}")
    print("\nCtrl-C ends everything.", flush=True)
    while True:
        backend.wait()
        print("The backend has ended. It starts again in 5 s, without its logins.", flush=True)
        time.sleep(5)
        backend = start_backend()
        print(f"The backend is now process {backend.pid}.", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=8000, help="the port of the page (default: 8000)")
    parser.add_argument("--store-port", type=int, default=4222, help="the port of the store (default: 4222)")
    parser.add_argument("--bin", type=lambda text: Path(text).resolve(), help="a folder with balancer and comet (default: build)")
    options = parser.parse_args()
    if not options.bin and not shutil.which("go"):
        sys.exit("go is not installed")
    for flag, port in ("--port", options.port), ("--store-port", options.store_port):
        if not 0 < port < 65536:
            parser.error(f"{flag} must be from 1 to 65535")
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError as error:
            sys.exit(f"{error}: choose another port with {flag}")

    signals = signal.SIGINT, signal.SIGTERM, signal.SIGHUP

    def stop(*_: object) -> None:
        for number in signals:
            signal.signal(number, signal.SIG_IGN)  # a second Ctrl-C must not interrupt the cleanup
        sys.exit(0)

    for number in signals:
        signal.signal(number, stop)
    try:
        with ExitStack() as cleanup:
            run(options.port, options.store_port, options.bin, cleanup)
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
