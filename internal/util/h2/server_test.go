package h2

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

func TestMalformedRequestFailsOnlyItsStream(t *testing.T) {
	for name, fields := range map[string][]string{
		"transfer encoding": {"transfer-encoding", "chunked"},
		"line break":        {"a", "b\r\nc: d"},
		"colon in name":     {"a: b", "c"},
		"signed length":     {"content-length", "+2"},
		"two lengths":       {"content-length", "1", "content-length", "2"},
		"body too long":     {"content-length", "1"},
		"body too short":    {"content-length", "3"},
		"two paths":         {":path", "/b"},
	} {
		inBubble(t, name, func(t *testing.T) {
			p := rawClient(t, func(s *Stream, h *Head) {
				if _, err := io.CopyN(io.Discard, s, h.Length); err == nil {
					s.WriteResponse(200, nil, 0, true)
				}
			})
			p.request(1, false, fields...)
			p.data(1, 1)
			synctest.Wait()
			p.WriteData(1, true, []byte("x"))
			p.expect(t, http2.FrameRSTStream, 1, http2.ErrCodeProtocol)
			p.request(3, true)
			p.expect(t, http2.FrameHeaders, 3, 0)
		})
	}
}

func TestOversizedHeaderDoesNotReachHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawClient(t, func(*Stream, *Head) { t.Error("the handler was called") })
		p.request(1, true, slices.Repeat([]string{"a", strings.Repeat("b", 3000)}, 500)...)
		p.expect(t, http2.FrameHeaders, 1, 0)
	})
}

func TestRapidResetIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Int32
		p := rawClient(t, func(*Stream, *Head) { started.Add(1); <-t.Context().Done() })
		for i := range uint32(maxResets + 1) {
			p.request(2*i+1, true)
			p.WriteRSTStream(2*i+1, http2.ErrCodeCancel)
		}
		p.expect(t, http2.FrameGoAway, 2*maxResets+1, http2.ErrCodeEnhanceYourCalm)
		if started.Load() != maxStreams {
			t.Errorf("%d handlers run, want %d", started.Load(), maxStreams)
		}
	})
}

func TestStreamLimitCountsOnlyOpenStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		p := rawClient(t, func(s *Stream, h *Head) { <-proceed; echo(s, h) })
		for i := range uint32(maxStreams + 1) {
			p.request(2*i+1, false)
		}
		p.expect(t, http2.FrameRSTStream, 2*maxStreams+1, http2.ErrCodeRefusedStream)
		p.WriteRSTStream(1, http2.ErrCodeCancel)
		p.request(1001, true)
		synctest.Wait()
		close(proceed)
		p.expect(t, http2.FrameHeaders, 1001, 0)
	})
}

func TestFloodFromClientThatDoesNotReadEndsConnection(t *testing.T) {
	for name, send := range map[string]func(*peer) error{
		"PING":     func(p *peer) error { return p.WritePing(false, [8]byte{}) },
		"SETTINGS": func(p *peer) error { return p.WriteSettings() },
	} {
		inBubble(t, name, func(t *testing.T) {
			p := deafClient(t, echo)
			for sent := 0; send(p) == nil; sent++ {
				if sent > maxQueuedControl/4 {
					t.Fatal("the connection is still open")
				}
			}
		})
	}
}

func TestEndlessHeaderBlockEndsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawClient(t, echo)
		p.WriteHeaders(http2.HeadersFrameParam{StreamID: 1})
		for start := time.Now(); p.WriteContinuation(1, false, nil) == nil; time.Sleep(time.Second) {
			if time.Since(start) > 2*headerTimeout {
				t.Fatal("the connection is still open")
			}
		}
	})
}

func TestReceiveWindowsAreEnforced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawClient(t, blockUntilCleanup(t))
		p.request(1, false)
		p.data(1, serverStreamWindow+1)
		p.expect(t, http2.FrameRSTStream, 1, http2.ErrCodeFlowControl)
		const last = 2*serverConnWindow/serverStreamWindow - 1
		for id := uint32(3); id <= last; id += 2 {
			p.request(id, false)
			p.data(id, serverStreamWindow)
			if id < maxStreams { // makes room for more streams, while the handler keeps the body
				p.WriteRSTStream(id, http2.ErrCodeCancel)
			}
		}
		p.expect(t, http2.FrameGoAway, last, http2.ErrCodeFlowControl)
	})
}

func TestWindowsGrowWithinTheConnectionsBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawClient(t, echo)
		grows := func(id uint32) bool {
			p.request(id, false)
			window := serverStreamWindow
			for range maxStreamGrowth / frameSize {
				p.data(id, frameSize)
				window -= frameSize
				for _, f := range p.received(http2.FrameWindowUpdate) {
					if f.id == id {
						window += f.size
					}
				}
			}
			return window > maxStreamGrowth/2
		}
		if !grows(1) || !grows(3) || !grows(5) || !grows(7) || grows(9) {
			t.Error("want exactly four large windows")
		}
		if p.WriteRSTStream(1, http2.ErrCodeCancel); !grows(11) {
			t.Error("a closed stream kept its share")
		}
	})
}

func TestUnreadBodiesReturnTheirWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawClient(t, func(s *Stream, _ *Head) { time.Sleep(time.Second); s.WriteResponse(403, nil, 0, true) })
		for id := uint32(1); id < 5*serverConnWindow/serverStreamWindow; id += 2 {
			p.request(id, false)
			p.data(id, serverStreamWindow/2)
			time.Sleep(time.Second + lingerTimeout)
			p.expect(t, http2.FrameRSTStream, id, http2.ErrCodeNo)
			p.data(id, serverStreamWindow/2) // was in transit
			p.headers(id, true, "checksum", "1")
		}
	})
}

func TestClientCanEndUploadAfterEarlyResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawClient(t, func(s *Stream, _ *Head) { s.WriteResponse(413, nil, 0, true) })
		p.request(1, false, "content-length", "1000000")
		time.Sleep(100 * time.Millisecond)
		p.WriteData(1, true, []byte("x"))
		time.Sleep(time.Minute)
		if got := p.received(http2.FrameRSTStream); len(got) > 0 {
			t.Errorf("got %+v, want no reset", got)
		}
	})
}

func TestStreamsTakeTurnsAndStalledOnesTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := make(chan error, 2)
		p := rawClient(t, func(s *Stream, _ *Head) {
			s.SetWriteTimeout(time.Minute)
			s.WriteResponse(200, nil, -1, false)
			results <- s.WriteData(make([]byte, 1<<20), true)
		})
		p.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
		for _, id := range []uint32{1, 3} {
			p.request(id, true)
			p.expect(t, http2.FrameHeaders, id, 0)
		}
		for _, id := range []uint32{1, 3, 1, 3} {
			time.Sleep(25 * time.Second)
			p.WriteWindowUpdate(0, 100)
			p.expect(t, http2.FrameData, id, 0)
		}
		if err := <-results; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}

func TestShutdownServesRequestsInTransit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawClient(t, echo)
		p.conn.Shutdown()
		p.request(1, true)
		p.expect(t, http2.FrameGoAway, maxStreamID, http2.ErrCodeNo)
		p.request(3, false)
		p.WritePing(true, shutdownPing)
		p.expect(t, http2.FrameGoAway, 3, http2.ErrCodeNo)
		p.request(5, true)
		p.expect(t, http2.FrameRSTStream, 5, http2.ErrCodeRefusedStream)
		p.WriteData(3, true, []byte("x"))
		p.expect(t, http2.FrameData, 3, 0)
		if !p.isClosed() {
			t.Error("the connection is still open")
		}
	})
}

func TestOnlyConnectionWithoutStreamsIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := rawClient(t, echo)
		p.request(1, false)
		time.Sleep(150 * time.Minute)
		p.WriteData(1, true, nil)
		time.Sleep(59 * time.Minute)
		if len(p.received(http2.FramePing)) > 0 || p.isClosed() {
			t.Fatal("the connection was pinged or closed before its idle timeout")
		}
		if time.Sleep(2 * time.Minute); !p.isClosed() {
			t.Error("the idle connection is still open")
		}
	})
}

// FuzzConn feeds the same bytes to a server and a client. Neither may panic, leave a goroutine
// behind, or lose part of its flow control window.
func FuzzConn(f *testing.F) {
	for _, start := range []func(*peer, uint32){
		func(p *peer, id uint32) { p.request(id, false, "content-length", "3", "cookie", "a") },
		func(p *peer, id uint32) {
			p.headers(id, false, ":status", "103")
			p.headers(id, false, ":status", "200")
		},
	} {
		var seed bytes.Buffer
		p := &peer{Framer: http2.NewFramer(&seed, nil)}
		start(p, 1)
		start(p, 3)
		p.WriteDataPadded(1, false, []byte("abc"), make([]byte, 2))
		p.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1})
		p.headers(1, true, "a", "b")
		p.WriteWindowUpdate(1, 1)
		p.WriteRSTStream(3, http2.ErrCodeCancel)
		p.WriteGoAway(1, 0, nil)
		f.Add(seed.Bytes())
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		synctest.Test(t, func(t *testing.T) {
			client, server := deafClient(t, echo), deafServer(t)
			for range 2 {
				go func(s *Stream) {
					defer s.Close()
					s.WriteLast([]byte("abc"), nil)
					s.ReadResponse()
					io.ReadAll(s)
				}(server.open(false))
			}
			for p, want := range map[*peer]int{client: serverConnWindow, server: clientConnWindow} {
				go io.Copy(io.Discard, p.pipe)
				p.pipe.Write(input)
				synctest.Wait()
				p.pipe.Close()
				<-p.closed
				if synctest.Wait(); p.conn.recvWindow.available+p.conn.recvWindow.owed != want {
					t.Errorf("window is %+v, want %d in total", p.conn.recvWindow, want)
				}
			}
		})
	})
}
