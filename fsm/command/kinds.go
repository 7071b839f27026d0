package command

import (
	"math"
	"reflect"
)

// Kind has the rules that all commands of one kind follow.
type Kind struct {
	// Version is the lowest cluster version that allows the kind.
	Version uint32
	From    From
	About   About
	Seq     Seq
	// Vital kinds free locks, end sessions or reconcile them. A busy leader accepts them from agents
	// although it refuses other commands, because refusing these would prolong the overload.
	Vital bool
	// Overlaps lets a frequent kind enter the log while earlier entries are in flight. It must be false
	// if the leader's Admit needs the outcome of those entries (decision 0028).
	Overlaps bool
}

// From says who may propose a kind.
type From int

const (
	// FromLeader: only the leader itself. Most of these kinds could do irreversible harm: exhaust the
	// fencing tokens, lock out older agents, or end a lock early.
	FromLeader From = iota + 1
	// FromHost: also an agent that has the cluster's key.
	FromHost
	// FromTenant: also a tenant's sidecar.
	FromTenant
)

// About says what a kind concerns, and so what Command.Session must be.
type About int

const (
	// AboutCluster: the whole cluster. The session is empty.
	AboutCluster About = iota + 1
	// AboutLock: a lock, whoever holds it. The session is empty.
	AboutLock
	// AboutPlain: one owner's plain requests for a lock. The session is empty, or their PlainID.
	AboutPlain
	// AboutSession: the session that the command names.
	AboutSession
)

// Seq says whether a kind has a sequence number, by which the state machine recognizes a repetition.
type Seq int

const (
	// SeqNone: the kind is idempotent, and Command.Seq must be 0.
	SeqNone Seq = iota
	// SeqOptional: a client gives a sequence number, and an agent or a leader does not.
	SeqOptional
	// SeqRequired: the kind is not idempotent.
	SeqRequired
)

// kinds has a row for each kind in command.proto. Version, About and Seq decide what the state machine
// does with a command, so they never change after the kind's release.
var kinds = map[reflect.Type]Kind{
	of[*Command_Establish]():  {Version: 1, From: FromLeader, About: AboutCluster},
	of[*Command_JumpTokens](): {Version: 1, From: FromLeader, About: AboutCluster},
	of[*Command_SetVersion](): {Version: 1, From: FromLeader, About: AboutCluster},
	of[*Command_SetVoters]():  {Version: 2, From: FromHost, About: AboutCluster},
	of[*Command_Tick]():       {Version: VersionTicks, From: FromLeader, About: AboutCluster, Overlaps: true},

	of[*Command_RaiseTokens](): {Version: VersionSafeDefaults, From: FromLeader, About: AboutCluster},

	of[*Command_Revoke]():        {Version: 1, From: FromTenant, About: AboutLock},
	of[*Command_Reclaim]():       {Version: 2, From: FromTenant, About: AboutLock},
	of[*Command_Elapse]():        {Version: 2, From: FromLeader, About: AboutLock},
	of[*Command_ElapseChanged](): {Version: VersionLongMinimum, From: FromLeader, About: AboutLock},

	of[*Command_PlainAcquire]():  {Version: 1, From: FromTenant, About: AboutPlain, Overlaps: true},
	of[*Command_PlainTake]():     {Version: 2, From: FromTenant, About: AboutPlain, Overlaps: true},
	of[*Command_LongPlainTake](): {Version: VersionLongMinimum, From: FromTenant, About: AboutPlain, Overlaps: true},
	of[*Command_SolePlainTake](): {Version: VersionSafeDefaults, From: FromTenant, About: AboutPlain, Overlaps: true},
	of[*Command_PlainTry]():      {Version: VersionPlainTry, From: FromTenant, About: AboutPlain, Overlaps: true},
	of[*Command_PlainRenew]():    {Version: 1, From: FromTenant, About: AboutPlain, Overlaps: true},
	of[*Command_PlainRelease]():  {Version: 1, From: FromTenant, About: AboutPlain, Vital: true},
	of[*Command_PlainExit]():     {Version: VersionSafeDefaults, From: FromTenant, About: AboutPlain, Vital: true},
	of[*Command_PlainCancel]():   {Version: 1, From: FromTenant, About: AboutPlain, Vital: true},

	of[*Command_Open]():          {Version: 1, From: FromTenant, About: AboutSession, Seq: SeqRequired, Overlaps: true},
	of[*Command_Resume]():        {Version: 1, From: FromTenant, About: AboutSession, Seq: SeqRequired},
	of[*Command_SetTtl]():        {Version: 1, From: FromTenant, About: AboutSession, Seq: SeqRequired},
	of[*Command_SetProgram]():    {Version: VersionProgram, From: FromLeader, About: AboutSession, Overlaps: true},
	of[*Command_Join]():          {Version: 1, From: FromTenant, About: AboutSession, Overlaps: true},
	of[*Command_Leave]():         {Version: 1, From: FromTenant, About: AboutSession, Vital: true, Overlaps: true},
	of[*Command_End]():           {Version: 1, From: FromTenant, About: AboutSession, Vital: true, Overlaps: true},
	of[*Command_Acknowledge]():   {Version: 1, From: FromTenant, About: AboutSession, Vital: true, Overlaps: true},
	of[*Command_Reconcile]():     {Version: 1, From: FromTenant, About: AboutSession, Vital: true},
	of[*Command_ReconcilePage](): {Version: 2, From: FromTenant, About: AboutSession, Vital: true},

	of[*Command_Acquire]():    {Version: 1, From: FromTenant, About: AboutSession, Seq: SeqRequired, Overlaps: true},
	of[*Command_Take]():       {Version: 2, From: FromTenant, About: AboutSession, Seq: SeqRequired, Overlaps: true},
	of[*Command_LongTake]():   {Version: VersionLongMinimum, From: FromTenant, About: AboutSession, Seq: SeqRequired, Overlaps: true},
	of[*Command_Release]():    {Version: 1, From: FromTenant, About: AboutSession, Seq: SeqOptional, Vital: true, Overlaps: true},
	of[*Command_Cancel]():     {Version: 1, From: FromTenant, About: AboutSession, Vital: true, Overlaps: true},
	of[*Command_Convert]():    {Version: 2, From: FromTenant, About: AboutSession},
	of[*Command_Describe]():   {Version: 2, From: FromTenant, About: AboutSession},
	of[*Command_SetMinimum](): {Version: VersionLongMinimum, From: FromTenant, About: AboutSession},
}

func of[K isCommand_Kind]() reflect.Type { return reflect.TypeFor[K]() }

// KindOf returns the rules of c's kind. If this program does not know the kind, its version is higher
// than every version, and no other field is set.
func KindOf(c *Command) Kind {
	if k, known := kinds[reflect.TypeOf(c.GetKind())]; known {
		return k
	}
	return Kind{Version: math.MaxUint32}
}

// KindVersion returns the lowest cluster version that allows commands of c's kind.
//
// The leader refuses a command whose kind needs a higher version than the cluster has,
// before the command reaches the log. The state machine checks it again, so that
// replicas with different versions of the program agree.
func KindVersion(c *Command) uint32 { return KindOf(c).Version }
