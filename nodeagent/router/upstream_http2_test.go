package router

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/gitswarm/gitswarm/internal/util/h2"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// newH2CListener returns a router and the listener of its only replica.
func newH2CListener(t *testing.T) (*harness, net.Listener) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	h.addRoute(host, func(r *swarm.Route) { r.Scheme = swarm.SchemeH2C }, l.Addr().String())
	return h, l
}

func forBothClients(t *testing.T, name string, test func(t *testing.T, useHTTP2 bool)) {
	t.Run(name+" from HTTP1", func(t *testing.T) { test(t, false) })
	t.Run(name+" from HTTP2", func(t *testing.T) { test(t, true) })
}

// failFirstRequest reads size body bytes on the first connection and then calls fail. It serves
// later connections with handler.
func failFirstRequest(l net.Listener, size int, fail func(*http2.Framer), handler http.HandlerFunc) {
	c, err := l.Accept()
	if err != nil {
		return
	}
	defer c.Close()
	io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
	framer := http2.NewFramer(c, c)
	framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(size)})
	framer.WriteWindowUpdate(0, uint32(size))
	framer.WriteGoAway(1, http2.ErrCodeNo, nil)
	for size > 0 {
		f, err := framer.ReadFrame()
		if err != nil {
			return
		}
		if data, ok := f.(*http2.DataFrame); ok {
			size -= len(data.Data())
		}
	}
	fail(framer)
	c.(*net.TCPConn).CloseWrite()
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Serve(l)
}

func refuseByGoAway(f *http2.Framer) { f.WriteGoAway(0, http2.ErrCodeNo, nil) }

func TestPostToHTTP2ReplicaIsResentOnlyIfRefused(t *testing.T) {
	reset := func(code http2.ErrCode) func(*http2.Framer) {
		return func(f *http2.Framer) { f.WriteRSTStream(1, code) }
	}
	for name, tt := range map[string]struct {
		size, read int
		fail       func(*http2.Framer)
		want       int
	}{
		"GOAWAY":               {10, 10, refuseByGoAway, 200},
		"REFUSED_STREAM":       {10, 10, reset(http2.ErrCodeRefusedStream), 200},
		"streamed in full":     {100_000, 100_000, refuseByGoAway, 200},
		"streamed in part":     {3 << 20, 1 << 20, refuseByGoAway, 200},
		"beyond replay buffer": {2 << 20, 2 << 20, refuseByGoAway, 502},
		"PROTOCOL_ERROR":       {10, 10, reset(http2.ErrCodeProtocol), 502},
		"connection lost":      {10, 10, func(*http2.Framer) {}, 502},
	} {
		forBothClients(t, name, func(t *testing.T, useHTTP2 bool) {
			h, l := newH2CListener(t)
			body := make([]byte, tt.size)
			rand.Read(body)
			go failFirstRequest(l, tt.read, tt.fail, func(_ http.ResponseWriter, req *http.Request) {
				if got, err := io.ReadAll(req.Body); err != nil || !bytes.Equal(got, body) {
					t.Errorf("the replica got a different body: %d bytes, %v", len(got), err)
				}
			})
			resp, err := h.client(useHTTP2).Post("https://"+host, "text/plain", bytes.NewReader(body))
			if err != nil || resp.StatusCode != tt.want {
				t.Fatalf("got %v, %v; want status %d", resp, err, tt.want)
			}
			resp.Body.Close()
		})
	}
}

func TestInvalidHTTP2ResponseIsNotRetried(t *testing.T) {
	h, l := newH2CListener(t)
	go failFirstRequest(l, 1, func(f *http2.Framer) { f.WriteData(1, true, nil) }, respondWith("retried"))
	got := h.sendRaw("PUT / HTTP/1.0\r\nHost: " + host + "\r\nContent-Length: 1\r\n\r\nx")
	if !strings.Contains(got, "invalid HTTP/2 response") {
		t.Errorf("got %q, want 502", got)
	}
}

// The replica never accepts the connection, so the bodies use up its flow control window.
func TestHungHTTP2ReplicaTimesOut(t *testing.T) {
	h, _ := newH2CListener(t)
	h.table.Routes[0].Route.Timeout = 20 * time.Millisecond
	h.apply()
	for range 6 {
		resp, err := h.client(true).Post("https://"+host, "text/plain", bytes.NewReader(make([]byte, maxBufferedBody)))
		if err != nil || resp.StatusCode != http.StatusGatewayTimeout {
			t.Fatalf("got %v, %v; want status 504", resp, err)
		}
		resp.Body.Close()
	}
}

func TestRefusedCallIsResentWhileClientWaitsForReply(t *testing.T) {
	h, l := newH2CListener(t)
	go failFirstRequest(l, 2, refuseByGoAway, echoLines)
	body, send := io.Pipe()
	defer send.Close()
	go io.WriteString(send, "a\n")
	resp, err := h.client(true).Post("https://"+host, "application/grpc", body)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	io.WriteString(send, "b\n")
	send.Close()
	if got, err := io.ReadAll(resp.Body); string(got) != "echo a\necho b\n" || err != nil {
		t.Errorf("got %q, %v; want both lines echoed", got, err)
	}
}

// Every call waits for all the others, so the router has to open more connections.
func TestGRPCErrorsKeepTheirCodeBeyondStreamLimit(t *testing.T) {
	const calls = 20
	h, l := newH2CListener(t)
	var arrived, done sync.WaitGroup
	arrived.Add(calls)
	server := grpc.NewServer(grpc.MaxConcurrentStreams(2), grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
		arrived.Done()
		arrived.Wait()
		return status.Error(codes.NotFound, "no such order")
	}))
	go server.Serve(l)
	defer server.Stop()
	client, err := grpc.NewClient(h.plain, grpc.WithAuthority(host), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range calls {
		done.Go(func() {
			got := status.Convert(client.Invoke(ctx, "/shop.Orders/Get", new(emptypb.Empty), new(emptypb.Empty)))
			if got.Code() != codes.NotFound || got.Message() != "no such order" {
				t.Errorf("got %v, want the server's status", got)
			}
		})
	}
	done.Wait()
}

func TestHTTP2ReplicaGetsRequestUnchanged(t *testing.T) {
	forBothClients(t, "POST", func(t *testing.T, useHTTP2 bool) {
		h := newGRPCHarness(t, func(w http.ResponseWriter, req *http.Request) {
			body, _ := io.ReadAll(req.Body)
			w.WriteHeader(http.StatusEarlyHints)
			http.NewResponseController(w).Flush()
			fmt.Fprintf(w, "%s %q %s", req.RequestURI, req.Header["Cookie"], body)
			w.Header().Set(http.TrailerPrefix+"Set-Cookie", req.Trailer.Get("Checksum"))
		})
		var informational []int
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(code int, _ textproto.MIMEHeader) error {
			informational = append(informational, code)
			return nil
		}})
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+host+"//x/%7E?", io.MultiReader(strings.NewReader("order")))
		req.Header, req.Trailer = http.Header{"Cookie": {"a=1; b=2"}, "Expect": {"100-continue"}}, http.Header{"Checksum": {"7"}}
		client := h.client(useHTTP2)
		client.Transport.(*http.Transport).ExpectContinueTimeout = time.Hour
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		const want = `[100 103] //x/%7E? ["a=1; b=2"] order map[Set-Cookie:[7]]`
		if got := fmt.Sprintf("%v %s %v", informational, body, resp.Trailer); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestTrailerOfEmptyRequestIsForwarded(t *testing.T) {
	trailer := make(chan string, 1)
	h := newGRPCHarness(t, func(_ http.ResponseWriter, req *http.Request) {
		io.Copy(io.Discard, req.Body)
		trailer <- req.Trailer.Get("Checksum")
	})
	client := h2.NewClient(dialRouter(t, h.plain), time.Hour) // net/http cannot send this request
	stream := client.Open(&h2.Head{Scheme: "http", Head: http1.Head{
		Method: "POST", Host: host, Target: "/", ExplicitLength: true, Fields: http1.Fields{{Name: "Trailer", Value: "Checksum"}},
	}}, false)
	go client.Run()
	receive(t, client.Ready(), "the router's settings")
	stream.WriteLast(nil, http1.Fields{{Name: "Checksum", Value: "7"}})
	if got := receive(t, trailer, "the request"); got != "7" {
		t.Errorf("got trailer %q, want 7", got)
	}
}

func TestCancellationAfterUploadReachesHTTP2Replica(t *testing.T) {
	forBothClients(t, "POST", func(t *testing.T, useHTTP2 bool) {
		ctx, cancel := context.WithCancel(t.Context())
		canceled := make(chan struct{})
		h := newGRPCHarness(t, func(_ http.ResponseWriter, req *http.Request) {
			io.Copy(io.Discard, req.Body)
			cancel()
			<-req.Context().Done()
			close(canceled)
		})
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+host, bytes.NewReader(make([]byte, 100_000)))
		h.client(useHTTP2).Do(req)
		receive(t, canceled, "the cancellation")
	})
}

func TestStalledStreamsDoNotStallOtherClients(t *testing.T) {
	h := newGRPCHarness(t, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/stall" { // never reads, and writes until it is blocked
			io.Copy(w, rand.Reader)
			return
		}
		body, _ := io.ReadAll(req.Body)
		w.Write(body)
	})
	for _, body := range []io.Reader{nil, rand.Reader} {
		resp, err := h.client(true).Post("https://"+host+"/stall", "text/plain", body)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
	}
	body := make([]byte, 8<<20)
	rand.Read(body)
	resp, err := h.client(true).Post("https://"+host, "application/grpc", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got, err := io.ReadAll(resp.Body); !bytes.Equal(got, body) {
		t.Errorf("got a different body: %d bytes, %v", len(got), err)
	}
}

func TestH2CRouteToHTTP1ReplicaNamesTheMistake(t *testing.T) {
	h, l := newH2CListener(t)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			defer c.Close()
			io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
		}
	}()
	if got := h.getAndRelease(); !strings.Contains(got, "remove /h2c") {
		t.Errorf("got %q, want advice on the route's port", got)
	}
}
