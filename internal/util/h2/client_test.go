package h2

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

func (p *peer) open(exclusive bool) *Stream {
	defer synctest.Wait()
	return p.conn.Open(&Head{Head: http1.Head{Method: "POST", Target: "/", Host: "a", Length: -1}, Scheme: "http"}, exclusive)
}

func TestRequestIsUnprocessedOnlyWithProof(t *testing.T) {
	for name, tt := range map[string]struct {
		act  func(*peer)
		want bool
	}{
		"refused":         {func(p *peer) { p.WriteRSTStream(1, http2.ErrCodeRefusedStream) }, true},
		"after GOAWAY":    {func(p *peer) { p.WriteGoAway(0, http2.ErrCodeNo, nil) }, true},
		"before GOAWAY":   {func(p *peer) { p.WriteGoAway(1, http2.ErrCodeNo, nil) }, false},
		"protocol error":  {func(p *peer) { p.WriteRSTStream(1, http2.ErrCodeProtocol) }, false},
		"connection lost": {func(*peer) {}, false},
	} {
		inBubble(t, name, func(t *testing.T) {
			p := rawServer(t)
			s := p.open(false)
			tt.act(p)
			p.pipe.Close()
			if _, err := s.ReadResponse(); err == nil || errors.Is(err, ErrUnprocessed) != tt.want {
				t.Errorf("got %v, want unprocessed = %t", err, tt.want)
			}
		})
	}
}

func TestQueuedRequestIsNotSentAfterItHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := deafServer(t)
		s := p.open(false)
		p.data(2, 1) // a connection error
		if _, err := s.ReadResponse(); !errors.Is(err, ErrUnprocessed) {
			t.Errorf("got %v, want ErrUnprocessed", err)
		}
		go p.record()
		if got := p.received(http2.FrameHeaders); len(got) > 0 {
			t.Errorf("the server got %+v", got)
		}
	})
}

func TestBodyIsCompleteOnlyAfterEndOfStream(t *testing.T) {
	for name, tt := range map[string]struct {
		act      func(*peer)
		complete bool
	}{
		"connection lost": {func(*peer) {}, false},
		"reset":           {func(p *peer) { p.WriteRSTStream(1, http2.ErrCodeNo) }, false},
		"reset after end": {func(p *peer) { p.WriteData(1, true, nil); p.WriteRSTStream(1, http2.ErrCodeNo) }, true},
	} {
		inBubble(t, name, func(t *testing.T) {
			p := rawServer(t)
			s := p.open(false)
			p.headers(1, false, ":status", "200", "content-length", "-3") // an invalid length is ignored
			p.data(1, 3)
			tt.act(p)
			p.pipe.Close()
			synctest.Wait()
			if body, err := io.ReadAll(s); len(body) != 3 || (err == nil || errors.Is(err, io.EOF)) != tt.complete {
				t.Errorf("got %d bytes, %v; want 3 and complete = %t", len(body), err, tt.complete)
			}
		})
	}
}

func TestOpenRespectsStreamLimitAndExclusiveStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawServer(t, http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 2})
		s := p.open(true)
		if p.open(false) != nil {
			t.Error("a stream joined an exclusive one")
		}
		s.Close()
		if p.open(false) == nil || p.open(true) != nil || p.open(false) == nil || p.open(false) != nil {
			t.Error("want exactly two shared streams")
		}
	})
}

func TestSilentCallIsNeitherPingedNorClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawServer(t)
		p.open(false)
		time.Sleep(24 * time.Hour)
		if pings := p.received(http2.FramePing); len(pings) > 0 || p.isClosed() {
			t.Errorf("got %d pings, closed = %t", len(pings), p.isClosed())
		}
	})
}

func TestConnectionIsRetiredBeforeServerLimitsResets(t *testing.T) {
	for name, burst := range map[string]int{"one by one": 1, "in bursts": 90, "all at once": maxStreams} {
		inBubble(t, name, func(t *testing.T) {
			const nettyLimit = 200
			p := rawServer(t)
			bystander := p.open(false)
			for range 2 * maxStreams / burst {
				var streams []*Stream
				for range burst {
					if s := p.open(false); s != nil {
						streams = append(streams, s)
					}
				}
				for _, s := range streams {
					s.Close()
				}
			}
			if got := len(p.received(http2.FrameRSTStream)); got == 0 || got > nettyLimit {
				t.Errorf("the server got %d resets, want 1 to %d", got, nettyLimit)
			}
			p.headers(1, true, ":status", "200")
			if _, err := bystander.ReadResponse(); err != nil {
				t.Error(err)
			}
			if bystander.Close(); !p.isClosed() {
				t.Error("the connection is still open")
			}
		})
	}
}
