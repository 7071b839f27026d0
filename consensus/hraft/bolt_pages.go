package hraft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
)

// The layout of bbolt's pages. A header has the page's id, its kind, the number of its elements, and how many
// further pages belong to it. Each element says where its key is, and in a branch which page has that key's subtree.
const (
	boltHeaderBytes  = 16
	boltElementBytes = 16
	boltBranch       = 1 // kinds of page
	boltLeaf         = 2
	boltBucket       = 1 // flag of a leaf's element whose value begins with the id of a bucket's first page
)

// boltPages checks the tree of a database's pages. bbolt has such a check, but it crashes the process if it finds
// anything, and its cursors follow a cycle until the memory is used up. See fault_damaged_database.go.
type boltPages struct {
	file *os.File
	size uint64 // of a page
	seen []bool // one for each page of the database
}

// check reads a page and all below it. Their keys must be at least low, and less than high unless that is nil.
// A position outside a page causes a panic, for catchDamage.
func (p boltPages) check(id uint64, low, high []byte) error {
	page, err := p.read(id)
	if err != nil {
		return err
	}
	order := binary.NativeEndian
	kind, count := order.Uint16(page[8:]), int(order.Uint16(page[10:]))
	if order.Uint64(page) != id || kind != boltLeaf && (kind != boltBranch || count == 0) {
		return p.damaged(id, "has an invalid header")
	}
	for i := count - 1; i >= 0; i-- { // backwards, because a key is the upper limit of those before it
		element := page[boltHeaderBytes+i*boltElementBytes:]
		place := element
		if kind == boltLeaf {
			place = element[4:] // after the flags
		}
		rest, length := element[order.Uint32(place):], order.Uint32(place[4:])
		key := rest[:length]
		switch {
		case bytes.Compare(key, low) < 0 || high != nil && bytes.Compare(key, high) >= 0:
			return p.damaged(id, "has keys out of order")
		case kind == boltBranch:
			err = p.check(order.Uint64(element[8:]), key, high)
		case order.Uint32(element)&boltBucket != 0 && order.Uint64(rest[length:]) != 0: // a small bucket has no page
			err = p.check(order.Uint64(rest[length:]), nil, nil)
		}
		if err != nil {
			return err
		}
		high = key
	}
	return nil
}

// read returns a page, with the further pages that belong to it.
func (p boltPages) read(id uint64) (page []byte, err error) {
	for at := id; len(page) == 0 || at-id <= uint64(binary.NativeEndian.Uint32(page[12:])); at++ {
		if at >= uint64(len(p.seen)) || p.seen[at] {
			return nil, p.damaged(at, "is used twice, or does not exist")
		}
		p.seen[at] = true
		page = append(page, make([]byte, p.size)...)
		if _, err := p.file.ReadAt(page[(at-id)*p.size:], int64(at*p.size)); err != nil {
			return nil, err
		}
	}
	return page[:len(page):len(page)], nil
}

func (p boltPages) damaged(id uint64, how string) error {
	return fmt.Errorf("%w: %s: page %d %s", ErrDamaged, p.file.Name(), id, how)
}
