"""Valid JSON in spellings that no encoder would give back, and requests that keep its bytes."""

import json

from sharing_affinity.kube import wire
from sharing_affinity.kubeconfig.blocking import Session
from sharing_affinity.kubeconfig.login import Login

#: Stands for the odd text in the body of a request.
HERE = "the odd text"
_WORDS = (
    "null true false 0 -0 -0.0 1.0 1.10 1E2 0.00001 0.000001 1e-7 1e-07 5e-324 433.92 2400000000.0 1e20 1e21 "
    "1.7976931348623157e308 9007199254740993 9223372036854775807 -9223372036854775808 9223372036854775808.0 "
    "12345678901234567000"
)
_PIECES = (
    *"aZ <>&ü\u2028\u2029\x7f\uffff😀",
    "1.0,",
    "1e-05}",
    r"\u00fc",
    r"\u003C",
    r"\ud83d\ude00",
    r"\u0000",
)
_ESCAPES = tuple(f"\\{letter}" for letter in '"\\/bfnrt')


def odd_object(random, depth=3):
    keys = {json.loads(key): key for key in (_string(random) for _ in range(random.randint(depth, 5)))}
    members = (f"{_spaced(random, key)}:{_value(random, depth)}" for key in keys.values())
    return "{" + ",".join(members) + "}"


def _value(random, depth):
    match random.randrange(5 if depth else 3):
        case 0:
            text = random.choice(_WORDS.split())
        case 1:
            text = f"{random.uniform(-10, 10):.{random.randrange(18)}f}e{random.randint(-12, 24)}"
        case 2:
            text = _string(random)
        case 3:
            text = "[" + ",".join(_value(random, depth - 1) for _ in range(random.randrange(5))) + "]"
        case _:
            text = odd_object(random, depth - 1)
    return _spaced(random, text)


def _string(random):
    return '"' + "".join(random.choices(_PIECES + _ESCAPES, k=random.randrange(4))) + '"'


def _spaced(random, text):
    return text.join(random.choices(("", "", " ", "\n\t"), k=2))


class Verbatim:
    """Requests of the administrator."""

    def __init__(self, cluster):
        self._session = Session(Login(cluster.kubeconfig))

    def create(self, path, body, odd):
        self._send("POST", path, _filled(body, odd))

    def report(self, path, entry, odd):
        """Update the status of a claim as a driver does, with one entry in ``devices``."""
        claim = self._send("GET", path).rstrip()
        # The status comes last. Its allocation must not be encoded again.
        self._send("PUT", f"{path}/status", claim[:-2] + b',"devices":' + _filled([entry], odd) + b"}}")

    def stores(self, path, odd):
        return odd.encode() in self._send("GET", path, accept=wire.MEDIA_TYPE)

    def _send(self, method, path, body=None, accept="application/json"):
        headers = {"Accept": accept, "Content-Type": "application/json"}
        answer = self._session.request(method, path, body, headers, (60, 60))
        assert answer.status < 300, answer.data
        return answer.data


def _filled(body, odd):
    return json.dumps(body).replace(json.dumps(HERE), odd).encode()
