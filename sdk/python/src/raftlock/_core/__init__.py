"""The lease logic: the state machine of one session. It does no I/O.

Nothing outside this package moves a deadline, or decides that a lock is held or lost. A lock is held
until its holder deadline, a time on this host's CLOCK_BOOTTIME. The leader grants the lock to nobody
else before that time (DESIGN.md, section 5). To audit this, read:

    holder deadline  records.Hold.deadline; Holds.renew and Holds.update move it, after
                     TTLs.safe_deadline has limited what the agent sent
    loss             Holds.lose_expired, which runs before every check (Locking.token) and renewal
    heartbeats       Core.next_message
    resume           Core.attach, Core._attached and Core._reconciled

The modules:

    core.py        the session's lifecycle, from Open to End; it composes the others
    holds.py       the session's locks, their deadlines, and the agent's updates of them
    ttls.py        which TTL may be in force, and how that limits deadlines
    locking.py     acquire, cancel and release, and their answers
    closing.py     keeps the locks that are in use after the client's close
    converting.py  upgrade, downgrade and changes of metadata
    requests.py    unanswered requests, and locks that must be given back
    backlog.py     acquires that wait until the session has room for more requests
    granted.py     finds a held lock by its name and owner
    lapses.py      who has lost a lock to an outage, and has not released it yet
    stream.py      the state of the connection
    delays.py      the times of outages and of an acquire's stages, for traces
    records.py     Hold, Request, Conversion, GiveBack
    acks.py        acknowledgements of the agent's answers

Nothing here opens a socket, starts a thread, waits, or reads a clock other than the one passed in. So
tests can step a session message by message, on virtual time. raftlock._session.Session does the I/O,
and callers must hold its mutex.

Ctrl-C can interrupt the main thread at any function call. Retrying an interrupted method (or calling
Locking.undo) must complete its work. The retry must not set an event twice: an interrupted
threading.Event.set can leave the event's own lock held, and the second call would block forever.
"""
