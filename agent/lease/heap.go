package lease

// item is an element of a heap. before defines the order. The heap calls setPlace to tell the item
// its index.
type item[T any] interface {
	before(T) bool
	setPlace(place int)
}

// heap is a binary min-heap whose items know their index, so that any item can be updated or
// removed in O(log n).
type heap[T item[T]] struct{ items []T }

func (h *heap[T]) len() int { return len(h.items) }

func (h *heap[T]) push(x T) {
	h.items = append(h.items, x)
	x.setPlace(len(h.items) - 1)
	h.moveUp(len(h.items) - 1)
}

// remove takes out the item at index i and returns it.
func (h *heap[T]) remove(i int) T {
	x, last := h.items[i], len(h.items)-1
	h.swap(i, last)
	var none T
	h.items[last] = none
	h.items = h.items[:last]
	if i < last {
		h.fix(i)
	}
	return x
}

// fix restores the order after the item at index i changed.
func (h *heap[T]) fix(i int) {
	if !h.moveDown(i) {
		h.moveUp(i)
	}
}

func (h *heap[T]) moveUp(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if !h.items[i].before(h.items[parent]) {
			return
		}
		h.swap(i, parent)
		i = parent
	}
}

func (h *heap[T]) moveDown(i int) (moved bool) {
	for {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h.items); child++ {
			if h.items[child].before(h.items[least]) {
				least = child
			}
		}
		if least == i {
			return moved
		}
		h.swap(i, least)
		i, moved = least, true
	}
}

func (h *heap[T]) swap(i, j int) {
	h.items[i], h.items[j] = h.items[j], h.items[i]
	h.items[i].setPlace(i)
	h.items[j].setPlace(j)
}
