package membership

// writing is a lock held from reading the record until the change is saved. It is a
// channel because a save can be slow, and synctest's clock does not advance while a
// goroutine waits for a mutex.
type writing chan struct{}

func (w writing) lock()   { w <- struct{}{} }
func (w writing) unlock() { <-w }
