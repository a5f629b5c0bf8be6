package h2

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// peer is the other end of a connection under test. It sends raw frames and records those it gets.
type peer struct {
	*http2.Framer
	conn   *Conn
	pipe   net.Conn
	frames chan frame
	closed chan struct{} // closed when Run has returned
}

// frame summarizes a frame. For GOAWAY, id is the last stream ID.
type frame struct {
	kind http2.FrameType
	id   uint32
	code http2.ErrCode
	size int
}

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func newPeer(t *testing.T, newConn func(net.Conn) *Conn) *peer {
	ours, theirs := net.Pipe()
	p := &peer{http2.NewFramer(ours, ours), newConn(theirs), ours, make(chan frame, 10_000), make(chan struct{})}
	go func() {
		p.conn.Run()
		theirs.Close()
		close(p.closed)
	}()
	t.Cleanup(func() { ours.Close(); <-p.closed })
	return p
}

// deafClient connects to a server and does not read.
func deafClient(t *testing.T, handler Handler) *peer {
	p := newPeer(t, func(c net.Conn) *Conn { return NewServer(c, time.Hour, handler) })
	io.WriteString(p.pipe, http2.ClientPreface)
	p.WriteSettings()
	return p
}

func rawClient(t *testing.T, handler Handler) *peer {
	p := deafClient(t, handler)
	go p.record()
	return p
}

// deafServer accepts a client and reads only its preface.
func deafServer(t *testing.T, settings ...http2.Setting) *peer {
	p := newPeer(t, func(c net.Conn) *Conn { return NewClient(c, time.Hour) })
	io.CopyN(io.Discard, p.pipe, int64(len(http2.ClientPreface)))
	p.WriteSettings(settings...)
	<-p.conn.Ready()
	return p
}

func rawServer(t *testing.T, settings ...http2.Setting) *peer {
	p := deafServer(t, settings...)
	go p.record()
	return p
}

func (p *peer) record() {
	for f, err := p.ReadFrame(); err == nil; f, err = p.ReadFrame() {
		got := frame{kind: f.Header().Type, id: f.Header().StreamID}
		switch f := f.(type) {
		case *http2.RSTStreamFrame:
			got.code = f.ErrCode
		case *http2.GoAwayFrame:
			got.id, got.code = f.LastStreamID, f.ErrCode
		case *http2.DataFrame:
			got.size = len(f.Data())
		case *http2.WindowUpdateFrame:
			got.size = int(f.Increment)
		}
		p.frames <- got
	}
}

// received returns the new frames of one type, and drops the others.
func (p *peer) received(kind http2.FrameType) (frames []frame) {
	for synctest.Wait(); len(p.frames) > 0; {
		if f := <-p.frames; f.kind == kind {
			frames = append(frames, f)
		}
	}
	return frames
}

func (p *peer) expect(t *testing.T, kind http2.FrameType, id uint32, code http2.ErrCode) {
	t.Helper()
	if got := p.received(kind); len(got) != 1 || got[0].id != id || got[0].code != code {
		t.Fatalf("got %+v, want one %s for stream %d with %s", got, kind, id, code)
	}
}

func (p *peer) isClosed() bool {
	synctest.Wait()
	select {
	case <-p.closed:
		return true
	default:
		return false
	}
}

// headers sends pairs of names and values.
func (p *peer) headers(id uint32, end bool, pairs ...string) {
	var block bytes.Buffer
	for encoder := hpack.NewEncoder(&block); len(pairs) > 0; pairs = pairs[2:] {
		encoder.WriteField(hpack.HeaderField{Name: pairs[0], Value: pairs[1]})
	}
	p.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(), EndStream: end, EndHeaders: true})
}

func (p *peer) request(id uint32, end bool, pairs ...string) {
	p.headers(id, end, append([]string{":method", "POST", ":scheme", "https", ":authority", "a", ":path", "/"}, pairs...)...)
}

func (p *peer) data(id uint32, size int) {
	for ; size > 0; size -= frameSize {
		p.WriteData(id, false, make([]byte, min(size, frameSize)))
	}
}

func echo(s *Stream, _ *Head) {
	if body, err := io.ReadAll(s); err == nil {
		s.WriteResponse(200, nil, -1, false)
		s.WriteLast(body, s.Trailer())
	}
}

func blockUntilCleanup(t *testing.T) Handler { return func(*Stream, *Head) { <-t.Context().Done() } }
