package router

import (
	"sync"

	"golang.org/x/sys/unix"
)

// Memory for bodies on their way.
type (
	buffer  [32 << 10]byte
	records [len(buffer{}) + forRecords]byte // a buffer's bytes as TLS sends them
	large   [128 << 10]byte                  // for either of them, where a body is long
)

// forRecords is room for what TLS adds.
const forRecords = 2 << 10

var (
	buffers       = sync.Pool{New: func() any { return new(buffer) }}
	recordBuffers = sync.Pool{New: func() any { return new(records) }}
	largeBuffers  = sync.Pool{New: func() any { return new(large) }}
)

// mostLarge is how many answers may be sent in large parts at a time, which takes fewer reads
// and writes. A slow client keeps that memory for long.
const mostLarge = 128

// takeLarge returns nil if too many have one.
func (f *front) takeLarge() *large {
	if f.large.Add(1) > mostLarge {
		f.large.Add(-1)
		return nil
	}
	return largeBuffers.Get().(*large)
}

func (f *front) returnLarge(b *large) {
	largeBuffers.Put(b)
	f.large.Add(-1)
}

// perClient is what a connection with TLS takes at most while it waits, in bytes, with what
// the garbage collector has yet to clean up.
const perClient = 64 << 10

// clientsIn is how many connections fit into a quarter of a machine's memory.
func clientsIn(memory uint64) int { return int(memory / 4 / perClient) }

// memoryOfMachine is in bytes; 0 if the kernel does not tell.
func memoryOfMachine() uint64 {
	var about unix.Sysinfo_t
	if unix.Sysinfo(&about) != nil {
		return 0
	}
	return uint64(about.Totalram) * uint64(about.Unit) //nolint:unconvert // it has 32 bits on some machines
}
