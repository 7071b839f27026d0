"""A worker of "raftlock demo" in Python. It needs no package: it uses the agent's JSON interface.

worker.py NAME AGENT_SOCKET LOGBOOK_SOCKET
"""

import http.client
import json
import socket
import sys
import time

WORK_TIME, REST_TIME, TTL = 3, 1, "4s"  # as in work.go
name, agent, logbook = sys.argv[1:]


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path):
        super().__init__("localhost", timeout=40)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


def post(path, url, body=None, headers={}):
    connection = UnixConnection(path)
    try:
        connection.request("POST", url, json.dumps(body), headers)
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


def say(doing, token=0):
    print(json.dumps({"doing": doing, "token": token}), flush=True)


while True:
    try:
        say("waits")
        status, answer = post(agent, "/locks/acquire", {
            "key": "logbook", "ttl": TTL, "wait": "30s", "metadata": {"worker": name}})
        if status == 200:
            token = json.loads(answer)["lock"]["version"]
            say("holds", token)
            time.sleep(WORK_TIME)
            post(logbook, "/", headers={"Raftlock-Token": str(token), "Worker": name})
            post(agent, "/locks/release", {"key": "logbook", "version": token})
    except (OSError, http.client.HTTPException):
        pass  # the agent may be down; retry after the rest
    say("rests")
    time.sleep(REST_TIME)
