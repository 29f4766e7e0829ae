"""The settings and the output of librdkafka's programs."""
import json
import sys
import threading
import time

SETTINGS = json.loads(sys.argv[1])
IS_CLASSIC = SETTINGS["groupProtocol"] == "classic"
# With the other protocol, the broker sets these times.
CLASSIC_SESSION = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000} if IS_CLASSIC else {}

printing = threading.Lock()


def now():
    return time.monotonic() * 1000


def log(what):
    print(f"{now():.0f} {what}", file=sys.stderr, flush=True)


def tell(kind, start, **fields):
    with printing:
        print(json.dumps({"type": kind, "start": start, "end": now(), **fields}), flush=True)
