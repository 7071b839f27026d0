package fsm

import (
	"slices"

	"github.com/raftlock/raftlock/fsm/command"
)

// Process identifies a process by what the kernel reported about it; see
// command.Process.
type Process struct {
	PID              int32
	StartTicks       uint64
	BootID           string
	PIDNamespace     uint64
	InitialNamespace bool
	// PidfdInode identifies the process in every PID namespace until the next boot. 0
	// means unknown.
	PidfdInode uint64
	// ID is chosen by the agent and unique in the session.
	ID uint64
	// Opener: this process opened the session. No other process may resume it.
	Opener bool
}

// Command returns p in the form that commands and their results use.
func (p Process) Command() *command.Process {
	return &command.Process{
		Pid: p.PID, StartTicks: p.StartTicks, BootId: p.BootID, PidNamespace: p.PIDNamespace,
		InitialNamespace: p.InitialNamespace, PidfdInode: p.PidfdInode, Id: p.ID,
	}
}

func processOf(p *command.Process) Process {
	return Process{
		PID: p.GetPid(), StartTicks: p.GetStartTicks(), BootID: p.GetBootId(),
		PIDNamespace: p.GetPidNamespace(), InitialNamespace: p.GetInitialNamespace(),
		PidfdInode: p.GetPidfdInode(), ID: p.GetId(),
	}
}

// isSurely reports whether p and q are certainly the same process, even if their agent-assigned IDs
// or the observing PID namespaces differ. If in doubt, it returns false.
func (p Process) isSurely(q Process) bool {
	if p.BootID == "" || p.BootID != q.BootID {
		return false
	}
	if p.PidfdInode != 0 && q.PidfdInode != 0 {
		return p.PidfdInode == q.PidfdInode
	}
	return p.PID != 0 && p.StartTicks != 0 &&
		p.PID == q.PID && p.StartTicks == q.StartTicks && p.PIDNamespace == q.PIDNamespace
}

// openedBy reports whether p is certainly the process that opened the session. If the
// session was opened without naming a process, the answer is always no.
func (sess *session) openedBy(p Process) bool {
	return slices.ContainsFunc(sess.processes, func(q Process) bool { return q.Opener && p.isSurely(q) })
}

// join adds a process to a session. It is refused if the command has an attachment number that is
// neither 0 nor the current one.
func (s *State) join(c *command.Command, j *command.Join) *command.Result {
	sess, refusal := s.sessionWithSecret(c, j.SecretHash)
	if refusal != nil {
		return refusal
	}
	if c.Attachment != 0 && c.Attachment != sess.attachment {
		return refuseSuperseded()
	}
	sess = s.editable(sess)
	s.acknowledge(sess, c.AckMark, c.AckAbove)
	if !sess.addProcess(processOf(j.Process)) {
		return refuseLimit(command.Limit_LIMIT_PROCESSES)
	}
	r := ok()
	r.Attachment, r.Incarnation, r.TtlNanos = sess.attachment, sess.incarnation, sess.ttl
	return r
}

// addProcess adds a process to the list of the session. If the process is listed
// already under another id, addProcess replaces that id: an agent that restarted gives
// new ids to its processes. It returns false if the session has too many processes.
func (sess *session) addProcess(p Process) bool {
	at := len(sess.processes)
	for i, q := range sess.processes {
		if q.ID == p.ID {
			return true
		}
		if q.isSurely(p) {
			at, p.Opener = i, q.Opener
		}
	}
	if at >= command.ProcessesMax {
		return false
	}
	sess.processes = slices.Clone(sess.processes) // views may still read the old slice
	if at == len(sess.processes) {
		sess.processes = append(sess.processes, p)
	}
	sess.processes[at] = p
	return true
}

// leave removes a process from the session. When the last process leaves, the session
// ends, unless it was opened with LeaseOnExit: then it lives until its lease runs out.
func (s *State) leave(sess *session, id uint64) *command.Result {
	var left []Process
	for _, p := range sess.processes {
		if p.ID != id {
			left = append(left, p)
		}
	}
	if len(left) == len(sess.processes) {
		return refuse(command.Code_CODE_NO_PROCESS, "no such process in the session")
	}
	if len(left) == 0 && !sess.leaseOnExit {
		return s.endSession(sess, command.EndReason_END_REASON_EXITED)
	}
	sess.processes = left
	return ok()
}

// withProcesses adds all processes of the session to the answer of a resume, the opener first. The
// list is not cached with the answer, because one reconcile may return thousands of cached answers.
func (sess *session) withProcesses(r *command.Result) *command.Result {
	if r.Code == command.Code_CODE_OK {
		for _, p := range sess.processes {
			r.Processes = append(r.Processes, p.Command())
		}
	}
	return r
}
