package hraft

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// fullRequest and fullAnswer have a value in every field.

func fullRequest() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("id"), Addr: []byte("addr")},
		Term:      300, PrevLogEntry: 5, PrevLogTerm: 6, LeaderCommitIndex: 4,
		Leader:  []byte("leader"), //lint:ignore SA1019 the library still fills it in
		Entries: []*raft.Log{{Index: 6, Term: 300, Type: raft.LogBarrier, Data: []byte("data"), Extensions: []byte("x"), AppendedAt: time.Unix(0, 9)}},
	}
}

func fullAnswer() *raft.AppendEntriesResponse {
	return &raft.AppendEntriesResponse{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("id"), Addr: []byte("addr")},
		Term:      300, LastLog: 6, Success: true, NoRetryBackoff: true,
	}
}

// If this fails after an update of the library, its messages have a new field, and appends need a new format.
func TestAppendsCarryEveryField(t *testing.T) {
	for _, full := range []any{*fullRequest(), *fullAnswer(), fullRequest().RPCHeader, *fullRequest().Entries[0]} {
		for field, value := range reflect.ValueOf(full).Fields() {
			if value.IsZero() {
				t.Errorf("no test has a value for %T.%s", full, field.Name)
			}
		}
	}
	m, _ := putRequest(nil, fullRequest())
	if q, err := getRequest(m[lengthBytes:]); err != nil || !reflect.DeepEqual(q, fullRequest()) {
		t.Errorf("request: %+v, %v", q, err)
	}
	for _, want := range []raft.AppendEntriesResponse{*fullAnswer(), {Success: true}, {NoRetryBackoff: true}} {
		a := *fullAnswer() // raft uses one answer again and again
		err := getAnswer(putAnswer(nil, raft.RPCResponse{Response: &want})[lengthBytes:], &a)
		if err != nil || a.Success != want.Success || a.NoRetryBackoff != want.NoRetryBackoff || want.Term > 0 && !reflect.DeepEqual(a, want) {
			t.Errorf("answer: %+v, %v; want %+v", a, err, want)
		}
	}
}

// Agents of other versions read these bytes.
func TestFormatOfAppendsStays(t *testing.T) {
	request, _ := putRequest(nil, fullRequest())
	answer := putAnswer(nil, raft.RPCResponse{Response: fullAnswer(), Error: errors.New("no")})
	for want, got := range map[string][]byte{
		"003b" + "030269640461646472" + "ac02" + "066c6561646572" + "050604" +
			"0000000000000006" + "000000000000012c" + "0000000000000009" + "00000004" + "00000001" + "04" + "6461746178": request,
		"0011" + "030269640461646472" + "ac02" + "060101" + "026e6f": answer,
	} {
		if hex.EncodeToString(got) != want {
			t.Errorf("got  %x\nwant %s", got, want)
		}
	}
}

func TestLargestRequest(t *testing.T) {
	q := fullRequest()
	m, _ := putRequest(nil, q)
	q.Entries[0].Data = make([]byte, len(q.Entries[0].Data)+messageMax-len(m))
	m, fits := putRequest(nil, q)
	read, err := readMessage(bufio.NewReaderSize(bytes.NewReader(m), messageMax))
	if !fits || err != nil || !bytes.Equal(read, m[lengthBytes:]) {
		t.Errorf("%d bytes: fits %v, read %d, %v", len(m), fits, len(read), err)
	}
	q.Entries[0].Data = append(q.Entries[0].Data, 0)
	if _, fits := putRequest(nil, q); fits {
		t.Error("one byte more fits too")
	}
}

func TestAnswerThatIsCutOffIsRefused(t *testing.T) {
	m := putAnswer(nil, raft.RPCResponse{Response: fullAnswer()})[lengthBytes:]
	for end := range m {
		var a raft.AppendEntriesResponse
		if err := getAnswer(m[:end], &a); !errors.Is(err, errMalformed) || a.Success {
			t.Errorf("%d of %d bytes: %+v, %v", end, len(m), a, err)
		}
	}
}

// FuzzAppends: any bytes are refused, or are a request that stays the same when it is sent on.
func FuzzAppends(f *testing.F) {
	m, _ := putRequest(nil, fullRequest())
	for end := range len(m) - 1 {
		f.Add(m[lengthBytes : lengthBytes+end])
	}
	f.Fuzz(func(t *testing.T, m []byte) {
		_ = getAnswer(m, new(raft.AppendEntriesResponse))
		q, err := getRequest(m)
		if err != nil || len(m) > messageMax-lengthBytes {
			return
		}
		m, _ = putRequest(nil, q)
		again, err := getRequest(m[lengthBytes:])
		clear(m) // as the next read of a connection does
		if err != nil || !reflect.DeepEqual(q, again) {
			t.Errorf("%+v became %+v, %v", q, again, err)
		}
	})
}
