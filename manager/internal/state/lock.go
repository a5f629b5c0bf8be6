package state

// Mutex is a channel-based mutex. It is used where the holder may wait on a timer, for example
// during a Raft proposal. Goroutines blocked on a sync.Mutex would stall the simulated clock in
// tests.
type Mutex chan struct{}

// Lock blocks until it holds the mutex.
func (l Mutex) Lock() { l <- struct{}{} }

// Unlock releases the mutex.
func (l Mutex) Unlock() { <-l }
