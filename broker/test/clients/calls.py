"""What the clients for Python have in common. program-client.ts describes their calls."""
import json
import signal
import sys


def run(functions):
    for call in sys.argv[1:] or sys.stdin.buffer:
        name, *arguments = json.loads(call)
        print(json.dumps(functions[name](*arguments)), flush=True)


def encode(text):
    return None if text is None else text.encode()


def decode(data):
    return None if data is None else data.decode()


def describe(partition, offset, timestamp, key, value, headers):
    """A message as client.ts has it."""
    return {
        "partition": partition,
        "offset": offset,
        "timestamp": timestamp,
        "key": decode(key),
        "value": decode(value),
        "headers": {name: decode(text) for name, text in headers or []},
    }


def print_end():
    """Tells that a consumer has reached the end of the topic, in the words of kcat."""
    print("Reached end of topic", flush=True)


class Membership:
    """Prints what a member of a group does, for group-member.ts. SIGTERM ends it."""

    def __init__(self):
        self.is_active = True
        signal.signal(signal.SIGTERM, self.end)

    def end(self, *_):
        self.is_active = False

    def print_assigned(self, places):
        texts = [f"{place.topic} [{place.partition}]" for place in places]
        print("assigned: " + ", ".join(texts), flush=True)

    def print_message(self, partition, offset, value):
        print(partition, offset, decode(value), flush=True)
