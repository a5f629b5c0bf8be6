package h2

import (
	"slices"
	"sync"
)

type chunk [frameSize]byte

var chunkPool = sync.Pool{New: func() any { return new(chunk) }}

// receiveBuffer is a queue of bytes in pooled chunks. It holds no chunk while it is empty.
type receiveBuffer struct {
	chunks []*chunk
	start  int // offset of the first byte in chunks[0]
	size   int
}

func (b *receiveBuffer) write(p []byte) {
	for len(p) > 0 {
		offset := (b.start + b.size) % frameSize
		if offset == 0 {
			b.chunks = append(b.chunks, chunkPool.Get().(*chunk))
		}
		n := copy(b.chunks[len(b.chunks)-1][offset:], p)
		p, b.size = p[n:], b.size+n
	}
}

func (b *receiveBuffer) read(p []byte) (total int) {
	for total < len(p) && b.size > 0 {
		n := copy(p[total:], b.chunks[0][b.start:min(frameSize, b.start+b.size)])
		total, b.start, b.size = total+n, b.start+n, b.size-n
		if b.start == frameSize || b.size == 0 {
			chunkPool.Put(b.chunks[0])
			b.chunks, b.start = slices.Delete(b.chunks, 0, 1), 0
		}
	}
	return total
}
