package hraft

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
)

// The journal and appends both use this format for entries of the log. It must never change.

// entryHeader is the length of an entry without its data and extensions: index and term (8
// bytes each), the time when it was appended (8 bytes, in nanoseconds since 1970), the
// lengths of data and extensions (4 bytes each), and its type (1 byte).
const entryHeader = 33

// entrySize returns how many bytes putEntry writes.
func entrySize(l *raft.Log) int { return entryHeader + len(l.Data) + len(l.Extensions) }

// putEntry writes an entry to the beginning of to, and returns its length there.
func putEntry(to []byte, l *raft.Log) int {
	binary.BigEndian.PutUint64(to, l.Index)
	binary.BigEndian.PutUint64(to[8:], l.Term)
	var appended int64
	if !l.AppendedAt.IsZero() {
		appended = l.AppendedAt.UnixNano()
	}
	binary.BigEndian.PutUint64(to[16:], uint64(appended))
	binary.BigEndian.PutUint32(to[24:], uint32(len(l.Data)))
	binary.BigEndian.PutUint32(to[28:], uint32(len(l.Extensions)))
	to[32] = byte(l.Type)
	end := entryHeader + copy(to[entryHeader:], l.Data)
	return end + copy(to[end:], l.Extensions)
}

// beginsWithEntry reports whether from starts with a complete entry.
func beginsWithEntry(from []byte) bool {
	return len(from) >= entryHeader &&
		uint64(len(from)-entryHeader) >= uint64(binary.BigEndian.Uint32(from[24:]))+uint64(binary.BigEndian.Uint32(from[28:]))
}

// getEntry reads the entry at the beginning of from, and returns its length there. It copies
// the bytes, so the caller may reuse from.
func getEntry(from []byte, l *raft.Log) int {
	data := entryHeader + int(binary.BigEndian.Uint32(from[24:]))
	end := data + int(binary.BigEndian.Uint32(from[28:]))
	*l = raft.Log{
		Index: binary.BigEndian.Uint64(from), Term: binary.BigEndian.Uint64(from[8:]), Type: raft.LogType(from[32]),
		Data: bytes.Clone(from[entryHeader:data]), Extensions: bytes.Clone(from[data:end]),
	}
	if appended := int64(binary.BigEndian.Uint64(from[16:])); appended != 0 {
		l.AppendedAt = time.Unix(0, appended)
	}
	return end
}
