"""A worker of "raftlock demo" in Python. It needs no package: it uses the agent's JSON interface.

worker.py NAME AGENT_SOCKET LOGBOOK_SOCKET
"""

import http.client
import json
import socket
import sys
import time
import uuid

WORK_TIME, REST_TIME, KEEP_TIME, TTL = 3, 1, 0.25, "4s"  # as in work.go
name, agent, logbook = sys.argv[1:]


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path):
        super().__init__("localhost", timeout=40)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


def send(path: str, method: str, url: str, body: object = None, headers: dict = {}) -> tuple:
    connection = UnixConnection(path)
    try:
        connection.request(method, url, body and json.dumps(body), headers)
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


def say(doing, token=0):
    print(json.dumps({"doing": doing, "token": token}), flush=True)


def use(token: int) -> None:
    headers = {"Raftlock-Token": str(token), "Worker": name}
    # Until the logbook has seen this token, it would accept a late write of the previous holder.
    status, _ = send(logbook, "GET", "/", headers=headers)
    if status == 200:
        say("holds", token)
        time.sleep(WORK_TIME)
        status, _ = send(logbook, "POST", "/", headers=headers)
    while status == 202:  # the story speaks of this holder, so it keeps the lock
        send(agent, "POST", "/locks/renew", {"key": "logbook", "version": token, "ttl": TTL})
        time.sleep(KEEP_TIME)
        status, _ = send(logbook, "GET", "/", headers=headers)


# Each turn has its own request id, and so its own token. A retry keeps the id, and so its place.
turn = uuid.uuid4().hex
while True:
    say("waits")
    try:
        status, answer = send(agent, "POST", "/locks/acquire", {
            "key": "logbook", "owner": name, "ttl": TTL, "wait": "30s", "request_id": turn,
            "metadata": {"command": name}})
        if status == 200:
            turn = uuid.uuid4().hex
            token = json.loads(answer)["lock"]["version"]
            use(token)
            say("rests")  # first, because without a quorum the release outlasts the lease
            send(agent, "POST", "/locks/release", {"key": "logbook", "version": token})
    except (OSError, http.client.HTTPException):
        say("waits")  # for the agent, which may be down
    time.sleep(REST_TIME)
