openapi: 3.1.0
info:
  title: RaftLock
  version: "1"
  description: |
    Locks as JSON over HTTP/1.1, on the agent's Unix socket and at its `--http` address.
    Nothing renews a lock for you.
    [The manual](json.md) has examples.
    Bodies are UTF-8, or UTF-16 with a byte-order mark. UTF-8 may have one too. The agent also accepts spellings whose meaning is clear, such as `"requestId"`, `"version":"7"` and `"ttl":"5 minutes"`.
    Later versions may add fields to answers, and values to their enums.
  license: {name: MIT, identifier: MIT}
servers:
  - url: http://localhost
    description: The Unix socket, as with `curl --unix-socket /run/raftlock.sock`. The host is ignored.
  - url: http://127.0.0.1:7951
    description: An agent with `--http 127.0.0.1:7951`. Writes also need `--http-writes`.

paths:
  /locks/acquire:
    post:
      operationId: acquire
      summary: Take a lock
      description: |
        An owner has one acquire of a lock at a time. A second one waits, or is refused.
        A retry with the same `request_id` gets the same hold. A different `shared`, `permits` or `hold_at_least` is then `INVALID`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/AcquireRequest"}
      responses:
        "200": {$ref: "#/components/responses/Written"}
        "409":
          $ref: "#/components/responses/Refused"
          description: "`HELD`: the lock is still held after `wait`, or this owner has another acquire of it."
        default: {$ref: "#/components/responses/Refused"}

  /locks/renew:
    post:
      operationId: renew
      summary: Extend a lock's lease
      description: Renew every third of the TTL. Safe to retry.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RenewRequest"}
      responses: &holderOnly
        "200": {$ref: "#/components/responses/Written"}
        "403":
          $ref: "#/components/responses/Refused"
          description: "`NOT_OWNER`: another owner or a session holds the lock."
        "409":
          $ref: "#/components/responses/Refused"
          description: "`NOT_HELD`: nobody holds the lock."
        "412":
          $ref: "#/components/responses/Refused"
          description: "`STALE_TOKEN`: the lock has been acquired again since `version`."
        default: {$ref: "#/components/responses/Refused"}

  /locks/release:
    post:
      operationId: release
      summary: Release a lock
      description: Safe to retry with `version`, unless the lock is shared. Otherwise a repeated release can end the owner's next hold.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ReleaseRequest"}
      responses: *holderOnly

  /locks/{key}:
    get:
      operationId: getLock
      summary: Read a lock
      parameters:
        - name: key
          in: path
          required: true
          description: Everything after `/locks/`. Percent-encode `%`, `?` and spaces; `/` may be encoded.
          schema: {$ref: "#/components/schemas/Name"}
          example: jobs/nightly
        - $ref: "#/components/parameters/stale"
        - name: people
          in: query
          description: Add up to 1000 `holders` and `queue` entries.
          schema: {type: boolean}
          example: true
      responses:
        "200":
          description: The lock is held.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/GetAnswer"}
        "404":
          $ref: "#/components/responses/Refused"
          description: "`NOT_FOUND`: the lock is free."
        default: {$ref: "#/components/responses/Refused"}

  /locks:
    get:
      operationId: listLocks
      summary: List the locks that have holders or waiters
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/pattern"
        - name: owner
          in: query
          description: Only locks that this owner holds.
          schema: {type: string, minLength: 1}
          example: run-7f3a
        - name: held
          in: query
          description: Omit `kept` locks.
          schema: {type: boolean}
          example: true
        - name: contested
          in: query
          description: Only locks with waiters.
          schema: {type: boolean}
          example: true
        - name: expiring
          in: query
          description: Only leases that end this soon unless they are renewed. Not with `stale`.
          schema: {$ref: "#/components/schemas/Duration"}
          example: 10s
        - name: metadata.NAME
          in: query
          description: Only locks whose holder's metadata has this value. Replace NAME by the key, as in `metadata.host=db1`.
          schema: {type: string}
          example: db1
        - name: after
          in: query
          description: Start after this name. Give the `next` of the previous page.
          schema: {type: string, minLength: 1}
          example: jobs/hourly
        - name: limit
          in: query
          description: The page size. Without it, a page has up to 1000 locks. A page also ends at about 256 KiB.
          schema: {type: integer, minimum: 1, maximum: 1000}
          example: 100
        - name: people
          in: query
          description: Add the first 10 `holders` and `queue` entries. A page then has at most 100 locks.
          schema: {type: boolean}
          example: true
        - $ref: "#/components/parameters/stale"
      responses:
        "200":
          description: A page of locks.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ListAnswer"}
        default: {$ref: "#/components/responses/Refused"}

  /events:
    get:
      operationId: watchLocks
      summary: Stream the changes of locks
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/pattern"
        - name: after
          in: query
          description: Resume after the event with this `id`.
          schema: {$ref: "#/components/schemas/EventID"}
          example: 1042-3
        - name: Last-Event-ID
          in: header
          description: Overrides `after`. A browser's `EventSource` sends it when it reconnects.
          schema: {$ref: "#/components/schemas/EventID"}
      responses:
        "200":
          description: |
            Server-sent events: `taken` for each held lock, then `current`, then each change once, in order.
            The schema is that of each event's `data`. With `Accept: text/event-stream`, a temporary error
            (429, 503 or 504) has status 200 and one final event, because browsers reconnect only after that status.
            Listen for it with `addEventListener("refused", ...)`:

            ```text
            retry: 1000
            event: refused
            data: {"what":"refused","success":false,"error":{"reason":"NO_QUORUM","message":"...","applied":"no"}}
            ```
          content:
            text/event-stream:
              schema: {$ref: "#/components/schemas/Event"}
        default: {$ref: "#/components/responses/Refused"}

  /cluster/info:
    get:
      operationId: getCluster
      summary: Show the cluster
      description: Needs no quorum.
      responses:
        "200":
          description: The cluster, as this agent knows it.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cluster"}
        default: {$ref: "#/components/responses/Refused"}

  /healthz:
    get:
      operationId: alive
      summary: Check that the agent is alive
      responses:
        "200": {$ref: "#/components/responses/Probed"}

  /readyz:
    get:
      operationId: ready
      summary: Check that the agent is ready
      responses:
        "200": {$ref: "#/components/responses/Probed"}
        "503": {$ref: "#/components/responses/Probed"}

  /startupz:
    get:
      operationId: started
      summary: Check that the agent has been ready once
      description: As `/readyz` until then, and 200 from then on.
      responses:
        "200": {$ref: "#/components/responses/Probed"}
        "503": {$ref: "#/components/responses/Probed"}

  /metrics:
    get:
      operationId: getMetrics
      summary: Read the metrics
      responses:
        "200":
          description: "[The metrics](metrics.md), in Prometheus's format."
          content:
            text/plain:
              schema: {type: string}

components:
  parameters:
    prefix:
      name: prefix
      in: query
      description: Only names that begin with this.
      schema: {type: string, minLength: 1}
      example: jobs/
    pattern:
      name: pattern
      in: query
      description: Only names that match this glob, with `*` and `?`.
      schema: {type: string, minLength: 1}
      example: "*/nightly"
    stale:
      name: stale
      in: query
      description: Any replica may answer, even without a quorum.
      schema: {type: boolean}
      example: false

  responses:
    Written:
      description: The request took effect.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/WriteAnswer"}
    Probed:
      description: The agent's state.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Health"}
    Refused:
      description: |
        [The list of errors](errors.md) has the status of each reason. With 504 the outcome is unknown: retry, or read the lock.
        405 is a wrong method, 413 a body of more than 64 KiB, and 415 a wrong `Content-Type`.
      headers:
        Retry-After:
          description: Seconds to wait, with 429 and 503.
          schema: {type: integer, minimum: 1}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Refusal"}

  schemas:
    Name:
      description: 1 to 512 bytes of UTF-8, without control characters. Names are compared byte by byte.
      type: string
      minLength: 1
      maxLength: 512
      pattern: '^[^\x00-\x1f\x7f-\x9f]+$'
    Duration:
      description: Numbers with units, such as `500ms` or `1m30s`.
      type: string
      pattern: '^([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+$'
    Seconds:
      description: A duration in seconds, such as `60s` or `0.2s`.
      type: string
      pattern: '^[0-9]+(\.[0-9]+)?s$'
    Token:
      description: The [fencing token](guarantees.md#fencing-first), below 2^53.
      type: integer
      format: int64
      minimum: 1
      maximum: 9007199254740991
    Metadata:
      description: Shown with the holder. Keys and values together have at most 4 KiB.
      type: object
      propertyNames: {$ref: "#/components/schemas/Name"}
      additionalProperties: {type: string}
    User:
      description: Who took the lock or waits for it, and on which agent, as `uid:1000@web-1`, or `http@web-1` over TCP. The caller cannot choose it.
      type: string
    Command:
      type: string
      description: The first 64 bytes of `command` in the request's metadata, or else the program name of its session. Absent for another tenant's.
    EventID:
      type: string
      pattern: '^[0-9]{1,19}-[0-9]{1,19}$'

    AcquireRequest:
      type: object
      required: [key, ttl]
      additionalProperties: false
      properties:
        key: &key
          $ref: "#/components/schemas/Name"
          description: The lock's name.
        owner:
          $ref: "#/components/schemas/Name"
          description: A name for the caller. Without it, the agent makes a unique one, from `request_id` if there is one.
        ttl: &ttl
          $ref: "#/components/schemas/Duration"
          description: The lifetime without a renewal, 200 ms to 24 h, and at least 1 s with `wait`. A held lock's TTL can only rise.
        wait:
          $ref: "#/components/schemas/Duration"
          description: The longest time in the queue, up to 24 h. A free lock is granted however short this is.
          default: 0s
        priority:
          description: Higher goes first.
          type: integer
          minimum: -2147483648
          maximum: 2147483647
          default: 0
        metadata: {$ref: "#/components/schemas/Metadata"}
        request_id:
          $ref: "#/components/schemas/Name"
          description: |
            Identifies the acquire, so each one needs a new id. A retry gets the same hold, through any agent. It keeps its place
            in the queue while the first request is open, or for about 10 s after its agent died or was cut off. Hanging up loses the place,
            and the hold unless a request with this id was answered.
        shared:
          description: Take a [shared lock](kinds.md#shared-locks).
          type: boolean
        permits:
          description: Take one of this many [permits](kinds.md#permits).
          type: integer
          minimum: 1
          maximum: 4096
        hold_at_least:
          $ref: "#/components/schemas/Duration"
          description: The [minimum time](kinds.md#minimum-time) for which the lock stays taken.
      examples:
        - {key: jobs/nightly, ttl: 30s}
    RenewRequest:
      type: object
      required: [key]
      additionalProperties: false
      properties:
        key: *key
        owner: &owner
          $ref: "#/components/schemas/Name"
          description: Needed for a shared lock, and without `version`.
        ttl: *ttl
        version: {$ref: "#/components/schemas/Token"}
      examples:
        - {key: jobs/nightly, version: 7, ttl: 1m}
    ReleaseRequest:
      type: object
      required: [key]
      additionalProperties: false
      properties:
        key: *key
        owner: *owner
        ttl:
          $ref: "#/components/schemas/Duration"
          description: Must be valid, but has no effect.
        version: {$ref: "#/components/schemas/Token"}
      examples:
        - {key: jobs/nightly, version: 7}

    WriteAnswer:
      type: object
      required: [success, lock]
      properties:
        success: {type: boolean, const: true}
        lock: {$ref: "#/components/schemas/Lock"}
    GetAnswer:
      type: object
      required: [success, lock, stale, index]
      properties:
        success: {type: boolean, const: true}
        lock: {$ref: "#/components/schemas/LockDetails"}
        stale: &stale {type: boolean, description: The answer may be outdated.}
        index: &index {type: integer, format: int64, description: The answer's position in the log.}
    ListAnswer:
      type: object
      required: [success, locks, stale, index]
      properties:
        success: {type: boolean, const: true}
        locks:
          description: Sorted by name.
          type: array
          items: {$ref: "#/components/schemas/LockDetails"}
        next: {type: string, description: The `after` of the next page. Absent on the last page.}
        stale: *stale
        index: *index

    Lock:
      type: object
      required: [key, owner, ttl, version]
      properties:
        key: {type: string}
        owner: {type: string}
        ttl:
          $ref: "#/components/schemas/Seconds"
          description: The effective TTL.
        expires_at:
          description: |
            For display only, because clocks differ. After an acquire or a renewal: when the holder must stop.
            In a read: the later time when others can get the lock. Absent after a release and in stale reads.
          type: string
          format: date-time
        version: &version {type: integer, format: int64, description: "The [fencing token](guarantees.md#fencing-first), below 2^53."}
        shared: {type: boolean}
        permit: &permit {type: integer, description: "The number of the holder's permit, from 0."}
    LockDetails:
      description: If a lock has several holders, the fields besides `holders` describe one of them.
      allOf:
        - $ref: "#/components/schemas/Lock"
        - type: object
          required: [waiters, revoked, metadata]
          properties:
            lease_left: &leaseLeft
              $ref: "#/components/schemas/Seconds"
              description: The time until others can get the lock, unless it is renewed. Absent in stale reads.
            agent: &agent {type: string, description: The agent of the session. Absent for plain locks.}
            session: &session {type: string, description: The session's ID. Absent for plain locks.}
            user: {$ref: "#/components/schemas/User"}
            pid: {type: integer, description: "The id of the process that opened the holder's session, as its agent sees it. Absent if unknown."}
            command: {$ref: "#/components/schemas/Command"}
            waiters: {type: integer, description: The length of the queue.}
            revoked: {type: boolean, description: "Force-released, but not yet given up."}
            metadata: {$ref: "#/components/schemas/Metadata"}
            kept:
              $ref: "#/components/schemas/Seconds"
              description: How long an unused lock stays taken, at most, for `hold_at_least`.
            holder_count: {type: integer, description: "The number of holders, if there are several. With `people=true`, a list has only 10 of them."}
            holders:
              description: Up to 1000 holders, if there are several or with `people=true`.
              type: array
              items: {$ref: "#/components/schemas/HolderDetails"}
            queue:
              description: With `people=true`, up to 1000 waiters, in order.
              type: array
              items: {$ref: "#/components/schemas/Waiter"}
    Holder:
      type: object
      required: [owner, version]
      properties:
        owner: {type: string}
        version: *version
        agent: *agent
        session: *session
        permit: *permit
    HolderDetails:
      allOf:
        - $ref: "#/components/schemas/Holder"
        - type: object
          properties:
            process:
              description: |
                Absent if unknown.

                - `running`: it sends heartbeats.
                - `silent`: it does not answer its agent.
                - `unreachable`: its agent is silent.
                - `gone`: it has released the lock, which is kept for `hold_at_least`.
              type: string
              enum: [running, silent, unreachable, gone]
            lease_left: *leaseLeft
            held_for:
              $ref: "#/components/schemas/Seconds"
              description: The hold's age. Absent if it is shared, or older than the leader's term.
            held_at_least:
              $ref: "#/components/schemas/Seconds"
              description: In place of `held_for`, how long the lock has been held with this token at least. The time before the last election is not counted.
            pid: {type: integer, description: "With `people=true`, the id of the process that opened the holder's session, as its agent sees it. Absent if unknown."}
            waits_for: {type: string, description: "With `people=true`, a lock that this holder waits for."}
            waits_for_owner: {type: string, description: The holder of `waits_for`.}
            permits: {type: integer, description: "How many permits this holder has asked for. Absent for another tenant's holder."}
            user: {$ref: "#/components/schemas/User"}
            command: {$ref: "#/components/schemas/Command"}
    Waiter:
      type: object
      required: [owner, priority]
      properties:
        owner: {type: string}
        agent: *agent
        session: *session
        priority: {type: integer}
        shared: {type: boolean}
        expected_wait:
          $ref: "#/components/schemas/Seconds"
          description: "[An estimate](kinds.md#who-holds-a-lock-and-who-waits)."
        waited:
          $ref: "#/components/schemas/Seconds"
          description: How long it has waited at least. The time before the last election is not counted. Absent in stale reads.
        user: {$ref: "#/components/schemas/User"}
        pid: {type: integer, description: "As for a holder. Without a session, it is `pid` in the request's metadata. Absent if unknown."}
        command: {$ref: "#/components/schemas/Command"}

    Event:
      type: object
      required: [what]
      properties:
        what:
          description: |
            - `taken`: the lock is held.
            - `freed`: a hold has ended; see `reason`.
            - `kept`: the holder is gone, but its minimum time continues.
            - `converted`: between exclusive and shared.
            - `described`: the metadata has changed.
            - `asked`, `revoked`: the holder is asked, or required, to release.
            - `current`: all held locks were sent.
            - `missed`: changes were dropped, and the held locks follow again.
          type: string
          enum: [taken, freed, kept, converted, described, asked, revoked, current, missed]
        key: {type: string}
        owner: {type: string}
        version: *version
        agent: *agent
        session: *session
        shared: {type: boolean}
        permit: *permit
        pid: {type: integer, description: As for a holder. Absent if unknown.}
        command: {$ref: "#/components/schemas/Command"}
        reason: {type: string, description: "Why a hold has ended: a reason from [the list of errors](errors.md)."}

    Cluster:
      type: object
      required: [cluster_id, leader_id, leader, term, quorum_size, has_quorum, nodes]
      properties:
        cluster_id: {type: string}
        leader_id: {type: string, description: The leader's server ID.}
        leader: {type: string, description: The leader's name.}
        term: {type: integer, format: int64, description: The Raft term.}
        quorum_size: {type: integer, description: The size of a majority.}
        has_quorum: {type: boolean, description: A leader reaches a majority.}
        nodes:
          description: All agents.
          type: array
          items: {$ref: "#/components/schemas/Node"}
        findings:
          description: What this agent has found, with the most urgent problem first. Absent if there is nothing. Over TCP, findings that name a lock or its user are left out.
          type: array
          items: {$ref: "#/components/schemas/Finding"}
    Finding:
      type: object
      required: [code, severity, text, manual]
      properties:
        code: {type: string, description: "A code from [the list of findings](findings.md). Later releases add codes."}
        severity: {type: string, enum: [PROBLEM, STARTING, FAULT, OUTLOOK, WARNING]}
        text: {type: string, description: What was observed. The words can change.}
        cure: {type: string, description: What to do. Absent if the observation proves no cure.}
        manual: {type: string, description: The page of the manual that says more.}
        values:
          description: The variable parts of `text` and `cure`, by name.
          type: object
          additionalProperties: {type: string}
    Node:
      type: object
      required: [id, name, address, state, alive]
      properties:
        id: {type: string, description: The server ID.}
        name: {type: string}
        address: {type: string, description: The peer address.}
        state:
          description: A `fresh` agent is not in a cluster yet. A `tenant` is a sidecar without the cluster key. Without a leader, the state is `unknown`.
          type: string
          enum: [leader, voter, standby, forwarder, fresh, tenant, unknown]
        alive: {type: boolean, description: "Other agents hear it, and if it is a voter, the leader does too."}
    Health:
      type: object
      required: [status]
      properties:
        status:
          description: |
            - `alive`, `ready`, `started`: the check has passed.
            - `not ready`: the agent reaches no leader; see `reason`. With `detail`, it is a voter or standby on a [detour](network.md#detours), and locks work.
            - `catching up`: this voter has fallen more than 3 s behind the leader, and has yet to apply `behind` entries.
            - `draining`: it refuses new locks.
            - `starting`: [no other host may stop yet](autoscaling.md); see `detail`.
          type: string
          enum: [alive, ready, started, not ready, catching up, draining, starting]
        reason: {type: string, description: "A reason from [the list of errors](errors.md)."}
        behind: {type: integer, format: int64}
        detail: {type: string}

    Refusal:
      type: object
      required: [success, error]
      properties:
        success: {type: boolean, const: false}
        error: {$ref: "#/components/schemas/Error"}
    Error:
      type: object
      required: [reason, message, applied]
      properties:
        reason: {type: string, description: "For programs: a reason from [the list of errors](errors.md), such as `HELD`."}
        cause: {type: string, description: "For programs: tells apart refusals with the same reason. `DRAINED`, with `QUEUE_FULL`, means that this host's agent is being drained. Ignore a cause that you do not know."}
        message: {type: string, description: "For people: what is wrong, and what to do."}
        applied:
          description: With `no`, the request changed nothing. With `unknown`, it may have taken effect, or still may.
          type: string
          enum: ["no", unknown]
        holder:
          $ref: "#/components/schemas/Holder"
          description: Who holds the lock, with `HELD` and `NOT_OWNER`.
