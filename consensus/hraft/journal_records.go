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
//	run     8 bytes  a random number that the journal draws at each start
//	number  8 bytes  1, 2, 3 and so on in each run
//	length  4 bytes  of the entries
//	sum     4 bytes  CRC-32C of everything else
//	entries          see putEntry
//
// Records of other runs, and those with a number that was moved already, are left over from an
// earlier use of the file. The run is random, so a client cannot craft lock metadata that looks
// like a record.
const recordHeader = 24

// recordBlock is the size that a file system writes as a whole. Each record begins at a multiple of
// it, so a write never touches what was confirmed before. O_DIRECT needs this alignment too.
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

// findRecord returns the record at the beginning of from, if there is a whole one of the
// given run, and how many bytes it takes.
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

// readRecords returns the entries of a run's records after the one with the number moved, in
// the order in which they were stored.
//
// If a write was cut off, its record is not whole. It was the last one, and StoreLogs had not
// returned. So a record that is missing before another one means that the disk has lost
// entries that were confirmed: ErrDamaged.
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
