package router

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// host is the only one of many tests.
const host = "shop.example.org"

// eachProtocol runs a test with browsers that speak HTTP/1.1 in clear, with TLS, and HTTP/2.
func eachProtocol(t *testing.T, answer http.HandlerFunc, change func(*swarm.Route), test func(t *testing.T, l *lab, c *http.Client, url string)) {
	for _, protocol := range []string{"http", "https", "HTTP/2"} {
		t.Run(protocol, func(t *testing.T) {
			l := newLab(t)
			l.table.Certificates = []Certificate{certificate(t, host)}
			l.route(host, change, replicaOf(t, answer))
			scheme := "https"
			if protocol == "http" {
				scheme = "http"
			}
			test(t, l, l.browser(protocol == "HTTP/2"), scheme+"://"+host)
		})
	}
}

// letters are n bytes that repeat after a prime number of them.
func letters(n int) []byte {
	b := make([]byte, 10007)
	for i := range b {
		b[i] = byte('a' + (i/7+i%13)%26)
	}
	return bytes.Repeat(b, n/len(b)+1)[:n]
}

func TestBodiesOfAnySizePassAsTheyAre(t *testing.T) {
	echo := func(w http.ResponseWriter, q *http.Request) {
		if q.URL.Query().Has("sized") {
			w.Header().Set("Content-Length", q.Header.Get("X-Length"))
		}
		_ = http.NewResponseController(w).EnableFullDuplex()
		_, _ = io.Copy(w, q.Body)
	}
	eachProtocol(t, echo, nil, func(t *testing.T, l *lab, c *http.Client, url string) {
		for _, size := range []int{0, 1, 1000, smallBody, smallBody + 1, 100_000, 5 << 20} {
			for _, sized := range []bool{true, false} {
				body := letters(size)
				q, _ := http.NewRequest(http.MethodPost, url+"/", bytes.NewReader(body))
				q.Header.Set("X-Length", fmt.Sprint(size))
				if sized {
					q.URL.RawQuery = "sized"
				} else {
					q.Body, q.ContentLength = io.NopCloser(q.Body), -1
				}
				answer, err := c.Do(q)
				if err != nil {
					t.Fatalf("%d bytes, sized %t: %v", size, sized, err)
				}
				got, err := io.ReadAll(answer.Body)
				answer.Body.Close()
				if err != nil || sha256.Sum256(got) != sha256.Sum256(body) {
					t.Errorf("%d bytes, sized %t: %d came back, %v", size, sized, len(got), err)
				}
			}
		}
	})
}

// TestEventsArriveWhenTheyAreSent: neither the head nor an event waits for what comes next.
// TestAReplicaLearnsThatItsClientLeft: what nobody waits for takes up no replica.
func TestAReplicaLearnsThatItsClientLeft(t *testing.T) {
	began, ended := make(chan bool), make(chan bool)
	slow := func(w http.ResponseWriter, q *http.Request) {
		if q.URL.Path == "/body" {
			_, _ = io.WriteString(w, "some")
			_ = http.NewResponseController(w).Flush()
		}
		began <- true
		<-q.Context().Done()
		ended <- true
	}
	eachProtocol(t, slow, nil, func(t *testing.T, l *lab, c *http.Client, url string) {
		for _, path := range []string{"/", "/body"} {
			ctx, leave := context.WithCancel(t.Context())
			go func() {
				<-began
				leave()
			}()
			q, _ := http.NewRequestWithContext(ctx, http.MethodGet, url+path, nil)
			if answer, err := c.Do(q); err == nil {
				_, _ = io.ReadAll(answer.Body)
				answer.Body.Close()
			}
			select {
			case <-ended:
			case <-time.After(time.Minute):
				t.Fatalf("%s: the replica still works for nobody", path)
			}
		}
	})
}

func TestTrailersAndInterimAnswersPass(t *testing.T) {
	answer := func(w http.ResponseWriter, q *http.Request) {
		w.Header().Set("Link", "</style.css>; rel=preload")
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Del("Link")
		w.Header().Set("Trailer", "X-Sum")
		_, _ = io.WriteString(w, "text")
		w.Header().Set("X-Sum", "42")
	}
	eachProtocol(t, answer, nil, func(t *testing.T, l *lab, c *http.Client, url string) {
		hint := ""
		trace := &httptrace.ClientTrace{Got1xxResponse: func(status int, h textproto.MIMEHeader) error {
			hint = fmt.Sprint(status, h.Get("Link"))
			return nil
		}}
		q, _ := http.NewRequestWithContext(httptrace.WithClientTrace(t.Context(), trace), http.MethodGet, url, nil)
		got, err := c.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(got.Body)
		got.Body.Close()
		if string(text) != "text" || got.Trailer.Get("X-Sum") != "42" || hint != "103</style.css>; rel=preload" {
			t.Errorf("got %q, trailer %v, before it %q", text, got.Trailer, hint)
		}
	})
}

// TestABodyIsOnlySentOnceItIsWanted: a replica that refuses an upload by its head spares the
// client the upload.
func TestABodyIsOnlySentOnceItIsWanted(t *testing.T) {
	l := newLab(t)
	l.route(host, nil, replicaOf(t, func(w http.ResponseWriter, q *http.Request) {
		if q.URL.Path == "/no" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		n, _ := io.Copy(io.Discard, q.Body)
		fmt.Fprint(w, n)
	}))
	c, err := net.Dial("tcp", l.plain)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	in := bufio.NewReader(c)
	for _, size := range []int{100, 100_000} {
		fmt.Fprintf(c, "POST / HTTP/1.1\r\nHost: %s\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", host, size)
		if line, _ := in.ReadString('\n'); line != "HTTP/1.1 100 Continue\r\n" {
			t.Fatalf("%d bytes: got %q", size, line)
		}
		_, _ = in.ReadString('\n')
		_, _ = c.Write(letters(size))
		answer, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := io.ReadAll(answer.Body); string(text) != fmt.Sprint(size) {
			t.Errorf("the replica got %q of %d", text, size)
		}
	}
	fmt.Fprintf(c, "POST /no HTTP/1.1\r\nHost: %s\r\nExpect: 100-continue\r\nContent-Length: 100000\r\n\r\n", host)
	if all, _ := io.ReadAll(in); !strings.HasPrefix(string(all), "HTTP/1.1 403 ") || strings.Contains(string(all), "100 Continue") {
		t.Errorf("a refused upload: %q", all)
	}
}

// TestAnEarlyAnswerReachesAClientThatStillSends: the replica has seen enough.
func TestAnEarlyAnswerReachesAClientThatStillSends(t *testing.T) {
	tooLarge := func(w http.ResponseWriter, q *http.Request) {
		w.Header().Set("Connection", "close")
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	}
	eachProtocol(t, tooLarge, nil, func(t *testing.T, l *lab, c *http.Client, url string) {
		answer, err := c.Post(url, "text/plain", bytes.NewReader(letters(20<<20)))
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		if text, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusRequestEntityTooLarge || string(text) != "too large\n" {
			t.Errorf("got %d %q", answer.StatusCode, text)
		}
	})
}

func TestACutOffAnswerIsNotTakenForAWholeOne(t *testing.T) {
	cut := func(w http.ResponseWriter, q *http.Request) {
		if q.URL.Path == "/sized" {
			w.Header().Set("Content-Length", "100")
		}
		_, _ = io.WriteString(w, "some")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
	eachProtocol(t, cut, nil, func(t *testing.T, l *lab, c *http.Client, url string) {
		for _, path := range []string{"/sized", "/pieces"} {
			answer, err := c.Get(url + path)
			if err != nil {
				continue // it came too late for a head
			}
			if text, err := io.ReadAll(answer.Body); err == nil {
				t.Errorf("%s: %q is taken for all", path, text)
			}
			answer.Body.Close()
		}
	})
}

// upgraded answers with another protocol, in which it repeats what it hears.
func upgraded(w http.ResponseWriter, q *http.Request) {
	if q.Header.Get("Upgrade") != "echo" || !strings.EqualFold(q.Header.Get("Connection"), "upgrade") {
		http.Error(w, "upgrade to echo", http.StatusUpgradeRequired)
		return
	}
	c, in, _ := http.NewResponseController(w).Hijack()
	defer c.Close()
	_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\nhello\n")
	_, _ = io.Copy(c, in)
	_, _ = io.WriteString(c, "bye\n")
}

// dialUpgraded begins another protocol.
func (l *lab) dialUpgraded(secure bool) (net.Conn, *bufio.Reader, error) {
	c, err := net.Dial("tcp", l.plain)
	if secure {
		c, err = tls.Dial("tcp", l.secure, &tls.Config{InsecureSkipVerify: true, ServerName: host})
	}
	if err != nil {
		return nil, nil, err
	}
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: keep-alive, Upgrade\r\nUpgrade: echo\r\n\r\n", host)
	in := bufio.NewReader(c)
	answer, err := http.ReadResponse(in, nil)
	if err != nil || answer.StatusCode != http.StatusSwitchingProtocols {
		return nil, nil, errors.Join(err, fmt.Errorf("answered %v", answer))
	}
	if line, err := in.ReadString('\n'); line != "hello\n" {
		return nil, nil, fmt.Errorf("greeted with %q, %w", line, err)
	}
	return c, in, nil
}

func TestOtherProtocolsPassUntilBothEndsAreDone(t *testing.T) {
	for _, scheme := range []swarm.RouteScheme{"", swarm.SchemeHTTPS} {
		for _, secure := range []bool{false, true} {
			l := newLab(t)
			l.table.Certificates = []Certificate{certificate(t, host)}
			replica := httptest.NewUnstartedServer(http.HandlerFunc(upgraded))
			if scheme == "" {
				replica.Start()
			} else {
				replica.StartTLS()
			}
			t.Cleanup(replica.Close)
			address := replica.Listener.Addr().String()
			l.route(host, func(r *swarm.Route) { r.Scheme = scheme }, address)
			c, in, err := l.dialUpgraded(secure)
			if err != nil {
				t.Fatal(err)
			}
			for _, line := range []string{"a\n", string(letters(100_000)) + "\n"} {
				go io.WriteString(c, line)
				if got, err := in.ReadString('\n'); err != nil || got != line {
					t.Fatalf("scheme %q, TLS %t: heard %d bytes, %v, want %d", scheme, secure, len(got), err, len(line))
				}
			}
			busy := l.busy(address)
			if n := busy.Load(); n != 1 {
				t.Errorf("the replica has %d requests, want 1", n)
			}
			if half, is := c.(interface{ CloseWrite() error }); is {
				_ = half.CloseWrite()
			}
			if rest, err := io.ReadAll(in); scheme == "" && (err != nil || string(rest) != "bye\n") {
				t.Errorf("after the client's last word it hears %q, %v", rest, err)
			}
			c.Close()
			for began := time.Now(); busy.Load() > 0; time.Sleep(time.Millisecond) {
				if time.Since(began) > time.Minute {
					t.Fatal("the replica counts as busy after the end")
				}
			}
		}
	}
}

// grpcLab is a router before a replica that speaks HTTP/2 without TLS.
func grpcLab(t *testing.T, answer http.HandlerFunc, change ...func(*front)) *lab {
	replica := httptest.NewUnstartedServer(answer)
	replica.Config.Protocols = new(http.Protocols)
	replica.Config.Protocols.SetUnencryptedHTTP2(true)
	replica.Start()
	t.Cleanup(replica.Close)
	l := newLab(t, change...)
	l.table.Certificates = []Certificate{certificate(t, host)}
	l.route(host, func(r *swarm.Route) { r.Scheme = swarm.SchemeH2C }, replica.Listener.Addr().String())
	return l
}

// call begins a call of gRPC, which may go on as long as both ends like.
func (l *lab) call(t *testing.T) (say io.WriteCloser, answer *http.Response, heard *bufio.Reader) {
	said, say := io.Pipe()
	q, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+host+"/service/Method", said)
	q.Header.Set("Te", "trailers")
	q.Header.Set("Content-Type", "application/grpc")
	answer, err := l.browser(true).Do(q)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { say.Close(); answer.Body.Close() })
	return say, answer, bufio.NewReader(answer.Body)
}

// repeated answers each line at once, and begins with the head.
func repeated(w http.ResponseWriter, q *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	_ = http.NewResponseController(w).Flush()
	for in := bufio.NewReader(q.Body); ; {
		line, err := in.ReadString('\n')
		if err != nil {
			break
		}
		_, _ = io.WriteString(w, "echo "+line)
		_ = http.NewResponseController(w).Flush()
	}
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
}

// TestGRPCPasses: HTTP/2 on both sides, both ends talk at the same time, and the result is in
// the trailer.
func TestGRPCPasses(t *testing.T) {
	l := grpcLab(t, func(w http.ResponseWriter, q *http.Request) {
		if q.ProtoMajor != 2 || q.Header.Get("Te") != "trailers" {
			t.Errorf("the replica is asked by %s, TE %q", q.Proto, q.Header.Get("Te"))
		}
		repeated(w, q)
	})
	say, answer, in := l.call(t)
	for _, line := range []string{"a\n", "b\n"} {
		_, _ = io.WriteString(say, line)
		if got, err := in.ReadString('\n'); got != "echo "+line {
			t.Fatalf("heard %q, %v", got, err)
		}
	}
	say.Close()
	if _, err := io.ReadAll(in); err != nil || answer.Trailer.Get("Grpc-Status") != "0" {
		t.Errorf("it ends with %v, %v", answer.Trailer, err)
	}
}

// TestAServiceEndsACallWhoseClientHasMoreToSay: it hears the status at once, not when it is
// through or gives up.
func TestAServiceEndsACallWhoseClientHasMoreToSay(t *testing.T) {
	l := grpcLab(t, func(w http.ResponseWriter, q *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		_ = http.NewResponseController(w).Flush()
		_, _ = bufio.NewReader(q.Body).ReadString('\n')
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "16")
	})
	say, answer, in := l.call(t)
	_, _ = io.WriteString(say, "a\n")
	began := time.Now()
	_, err := io.ReadAll(in)
	if took := time.Since(began); err != nil || answer.Trailer.Get("Grpc-Status") != "16" || took > 5*time.Second {
		t.Errorf("after %s it ends with %v, %v", took, answer.Trailer, err)
	}
}

// TestACallMayBeSilent: who subscribes to something says so once, and listens for hours.
func TestACallMayBeSilent(t *testing.T) {
	const silence = 100 * time.Millisecond
	l := grpcLab(t, repeated, func(f *front) { f.silence = silence })
	say, _, in := l.call(t)
	for _, line := range []string{"a\n", "b\n", "c\n"} {
		_, _ = io.WriteString(say, line)
		if got, err := in.ReadString('\n'); got != "echo "+line {
			t.Fatalf("heard %q, %v", got, err)
		}
		time.Sleep(3 * silence)
	}
}
