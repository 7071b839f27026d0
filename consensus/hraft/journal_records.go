package hraft

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/hashicorp/raft"
)

// A record of the journal has the entries of one StoreLogs:
//
//	run     8 bytes  a random id, new at each start
//	number  8 bytes  1, 2, 3 and so on in each run
//	length  4 bytes  of the entries
//	sum     4 bytes  CRC-32C of everything else
//	entries          see putEntry
//
// Records with another run id, or already moved into raft.db, are stale and ignored. The run id is
// random, so a client cannot craft lock metadata that looks like a record.
const recordHeader = 24

// recordBlock is the file system's block size. Records are aligned to it, so that a torn write
// cannot damage earlier records. O_DIRECT needs this alignment too.
const recordBlock = 4096

var sums = crc32.MakeTable(crc32.Castagnoli)

// recordSize returns how much of the journal a record of the entries takes.
func recordSize(entries []*raft.Log) int {
	size := recordHeader
	for _, l := range entries {
		size += entrySize(l)
	}
	return (size + recordBlock - 1) / recordBlock * recordBlock
}

// putRecord writes a record to the beginning of to, which must have recordSize bytes. It returns
// the offset of each entry in it.
func putRecord(to []byte, run, number uint64, entries []*raft.Log) (places []int) {
	places = make([]int, len(entries))
	end := recordHeader
	for i, l := range entries {
		places[i] = end
		end += putEntry(to[end:], l)
	}
	binary.BigEndian.PutUint64(to, run)
	binary.BigEndian.PutUint64(to[8:], number)
	binary.BigEndian.PutUint32(to[16:], uint32(end-recordHeader))
	binary.BigEndian.PutUint32(to[20:], sumOf(to[:end]))
	return places
}

func sumOf(record []byte) uint32 {
	return crc32.Update(crc32.Checksum(record[:20], sums), sums, record[recordHeader:])
}

// record is a whole record that was found in the journal.
type record struct {
	number  uint64
	entries []byte
}

// findRecord parses the record at the start of from, and returns its padded size. ok is false if
// the run id, length or checksum is wrong.
func findRecord(from []byte, run uint64) (r record, size int, ok bool) {
	if binary.BigEndian.Uint64(from) != run {
		return r, 0, false
	}
	end := recordHeader + int(binary.BigEndian.Uint32(from[16:]))
	if end > len(from) || binary.BigEndian.Uint32(from[20:]) != sumOf(from[:end]) {
		return r, 0, false
	}
	r = record{binary.BigEndian.Uint64(from[8:]), from[recordHeader:end]}
	return r, (end + recordBlock - 1) / recordBlock * recordBlock, true
}

// readRecords returns, in order, the entries of all records with the given run id and a number
// above moved.
//
// A torn last record is ignored, because its write was never acknowledged. A gap before a valid
// record means that the disk has lost acknowledged entries: ErrDamaged.
func readRecords(content []byte, run, moved uint64) (entries []*raft.Log, err error) {
	var found []record
	for at := 0; at < len(content); {
		r, size, ok := findRecord(content[at:], run)
		if !ok {
			size = recordBlock
		} else if r.number > moved {
			found = append(found, r)
		}
		at += size
	}
	slices.SortFunc(found, func(a, b record) int { return cmp.Compare(a.number, b.number) })
	for i, r := range found {
		if want := moved + 1 + uint64(i); r.number != want {
			return nil, fmt.Errorf("%w: the journal lacks record %d, and has record %d", ErrDamaged, want, r.number)
		}
		for rest := r.entries; len(rest) > 0; {
			l := new(raft.Log)
			rest = rest[getEntry(rest, l):]
			entries = append(entries, l)
		}
	}
	return entries, nil
}
