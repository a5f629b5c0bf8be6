package h2

import (
	"bytes"
	"runtime"
	"sync"
	"time"

	"golang.org/x/net/http2"
)

// Limits on the bytes queued for a peer that reads slowly. DATA and HEADERS frames wait for space.
// Replies to PING, SETTINGS and invalid frames cannot wait, so a flood of them ends the connection.
const (
	maxQueuedData    = 64 << 10
	maxQueuedHeaders = 256 << 10
	maxQueuedControl = 512 << 10
)

// outbox holds frames until the writer sends them. Writing to it cannot fail, so errors from the
// framer's Write methods are ignored.
type outbox struct {
	frames  *bytes.Buffer // nil if empty, so that an idle connection holds no buffer
	changed sync.Cond
}

var outboxPool = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func (o *outbox) Write(p []byte) (int, error) {
	if o.frames == nil {
		o.frames = outboxPool.Get().(*bytes.Buffer)
		o.changed.Signal()
	}
	return o.frames.Write(p)
}

func (o *outbox) len() int {
	if o.frames == nil {
		return 0
	}
	return o.frames.Len()
}

func (o *outbox) take() (frames *bytes.Buffer) {
	frames, o.frames = o.frames, nil
	return frames
}

// writeLoop sends queued frames until the connection ends, and then stops the reader.
func (c *Conn) writeLoop() {
	for batch := c.nextBatch(); batch != nil; batch = c.nextBatch() {
		_, err := c.conn.Write(batch.Bytes())
		batch.Reset()
		outboxPool.Put(batch)
		if err != nil {
			c.mu.Lock()
			c.drain()
			c.mu.Unlock()
			// Responses and a GOAWAY may have arrived before the peer closed the connection.
			_ = c.conn.SetReadDeadline(time.Now().Add(closeTimeout))
			return
		}
	}
	_ = c.conn.SetReadDeadline(time.Now())
}

// nextBatch waits for frames to send. It returns nil if there will be no more.
func (c *Conn) nextBatch() *bytes.Buffer {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.out.len() == 0 && !c.closing {
		c.out.changed.Wait()
	}
	if c.out.len() < frameSize { // let runnable streams add their frames, which saves system calls
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}
	if c.out.len() >= maxQueuedHeaders {
		for _, s := range c.streams {
			s.changed.Broadcast()
		}
	}
	c.batches++
	batch := c.out.take()
	c.wakeSender()
	return batch
}

// queueHeaderBlock queues the fields that have been encoded since the last call.
func (c *Conn) queueHeaderBlock(id uint32, end bool) {
	block := &c.headerBlock
	fragment := block.Next(frameSize)
	_ = c.framer.WriteHeaders(http2.HeadersFrameParam{
		StreamID: id, BlockFragment: fragment, EndStream: end, EndHeaders: block.Len() == 0,
	})
	for block.Len() > 0 {
		fragment = block.Next(frameSize)
		_ = c.framer.WriteContinuation(id, block.Len() == 0, fragment)
	}
	block.Reset()
}

func (c *Conn) queueReset(id uint32, code http2.ErrCode) {
	c.lastReset = max(c.lastReset, id)
	_ = c.framer.WriteRSTStream(id, code)
	if c.server == nil {
		if c.resetsSent++; c.resetsSent >= resetBudget/2 { // a new connection has room for more streams
			c.drain()
		}
	}
}
