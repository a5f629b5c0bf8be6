package router

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

func dialRouter(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

// requestOn sends a keep-alive request on c and reads the whole response.
func requestOn(c net.Conn) (*http.Response, error) {
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: "+host+"\r\n\r\n")
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp, err
}

func TestLeaveStopsListeningAndServesOneMoreRequest(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondWith("hello")))
	c := dialRouter(t, h.plain)
	if resp, err := requestOn(c); err != nil || resp.Close { //nolint:bodyclose // closed by requestOn
		t.Fatalf("got %v, %v; want a keep-alive response", resp, err)
	}
	listeners := []*net.TCPListener{h.listeners["https"], h.listeners["http"]}
	h.closeListener("https")
	if sockets := h.Sockets(); len(sockets) != 1 || sockets["http"] == nil {
		t.Errorf("sockets = %v, want only http", sockets)
	}
	h.Leave()
	if sockets := h.Sockets(); len(sockets) != 0 {
		t.Errorf("sockets after Leave = %v, want none", sockets)
	}
	for _, l := range listeners {
		if l.Close() == nil {
			t.Errorf("%s was still open", l.Addr())
		}
	}
	if resp, err := requestOn(c); err != nil || resp.StatusCode != http.StatusOK || !resp.Close { //nolint:bodyclose // as above
		t.Errorf("got %v, %v; want 200 with Connection: close", resp, err)
	}
}

func TestCloseAllDisconnectsClients(t *testing.T) {
	h := newHarness(t)
	c := dialRouter(t, h.plain)
	if _, err := requestOn(c); err != nil { //nolint:bodyclose // closed by requestOn
		t.Fatal(err)
	}
	h.closeAll()
	if _, err := c.Read(make([]byte, 1)); err != io.EOF { //nolint:errorlint // Read returns it unwrapped
		t.Errorf("read = %v, want EOF", err)
	}
}

func TestProxyProtocolHeaderIsValidated(t *testing.T) {
	v2 := func(command, family byte, addresses string) string {
		return string(proxyV2Signature) + string([]byte{command, family, byte(len(addresses) >> 8), byte(len(addresses))}) + addresses
	}
	const ipv4, rejected = "\xc0\x00\x02\x01\xc0\x00\x02\x02\x12\x67\x01\xbb", ""
	ipv6 := strings.Repeat(string(netip.MustParseAddr("2001:db8::1").AsSlice()), 2) + "\x12\x67\x01\xbb"
	h := newHarness(t)
	h.table.Settings = &Settings{Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}}
	h.addRoute(host, nil, startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.WriteString(w, req.Header.Get("X-Forwarded-For"))
	}))
	for header, want := range map[string]string{
		"PROXY UNKNOWN\r\n":                      "127.0.0.1",
		"PROXY TCP6 2001:db8::1 ::1 4711 1\r\n":  "2001:db8::1",
		"PROXY TCP4 192.0.2.1 192.0.2.2 1\r\n":   rejected,
		"PROXY TCP4 invalid 192.0.2.2 1 2\r\n":   rejected,
		"PROXY " + strings.Repeat("x", 600):      rejected,
		v2(0x21, 0x11, ipv4):                     "192.0.2.1",
		v2(0x21, 0x21, ipv6):                     "2001:db8::1",
		v2(0x20, 0x11, ipv4):                     "127.0.0.1", // LOCAL
		v2(0x21, 0x00, ""):                       "127.0.0.1",
		v2(0x11, 0x11, ipv4):                     rejected,
		v2(0x21, 0x11, ipv4[:11]):                rejected,
		v2(0x21, 0x11, strings.Repeat(ipv4, 50)): rejected,
	} {
		got := h.sendRaw(header + "GET / HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n\r\n")
		if _, body, _ := strings.Cut(got, "\r\n\r\n"); body != want {
			t.Errorf("header %.60q: got %q, want the client address %q", header, got, want)
		}
	}
}

func TestConnectionLimitUsesQuarterOfMemory(t *testing.T) {
	if got := clientLimitForMemory(1 << 30); got != 4096 {
		t.Errorf("limit for 1 GiB = %d, want 4096", got)
	}
	if got := totalMemory(); got < 64<<20 {
		t.Errorf("total memory = %d bytes, want a plausible size", got)
	}
}

func TestBodyDeadlineRequiresProgressAndMinimumRate(t *testing.T) {
	x, start := &exchange{route: &route{Route: swarm.Route{IdleTimeout: time.Minute, MinUploadRate: 500}}}, time.Unix(0, 0)
	for received, want := range map[int64]int64{0: 60, 5000: 70, 1 << 30: 90} {
		if got := x.bodyDeadline(start, start.Add(30*time.Second), received).Unix(); got != want {
			t.Errorf("after %d bytes in 30s: deadline at %ds, want %ds", received, got, want)
		}
	}
}

func TestTrustedProxyHeadersAreCombined(t *testing.T) {
	for _, tt := range []struct{ headers, want string }{
		{"X-Forwarded-For=192.0.2.1|X-Forwarded-For=127.0.0.2|X-Forwarded-Port=8443", "192.0.2.1, 127.0.0.2, 127.0.0.1|h|8443|http|192.0.2.1"},
		{"X-Forwarded-For=192.0.2.1, unknown|X-Forwarded-Proto=ftp|X-Forwarded-Host=a b", "192.0.2.1, unknown, 127.0.0.1|h|80|http|127.0.0.1"},
		{"Forwarded=for=192.0.2.1|X-Forwarded-For=192.0.2.2|X-Forwarded-Proto=HTTPS", "192.0.2.2, 127.0.0.1|h|443|https|192.0.2.2"},
		{"Forwarded=for=192.0.2.2|X-Forwarded-For=192.0.2.2", "for=192.0.2.2|192.0.2.2, 127.0.0.1|h|80|http|192.0.2.2"},
	} {
		x := exchange{Head: http1.Head{Target: "/", Host: "h"}, peer: "127.0.0.1", client: netip.MustParseAddr("127.0.0.1")}
		for header := range strings.SplitSeq(tt.headers, "|") {
			name, value, _ := strings.Cut(header, "=")
			x.Fields.Add(name, value)
		}
		x.normalize(prefixes{netip.MustParsePrefix("127.0.0.0/8")})
		var got []string
		for _, f := range x.Fields {
			got = append(got, f.Value)
		}
		if strings.Join(got, "|") != tt.want {
			t.Errorf("%s: got %q, want %s", tt.headers, got, tt.want)
		}
	}
}

func TestCertificateIsParsedAgainOnlyIfItChanged(t *testing.T) {
	cert, renewed := selfSignedCert(t, host), selfSignedCert(t, host)
	first := newCertStore([]Certificate{cert}, nil)
	if newCertStore([]Certificate{cert}, first).lookup(strings.ToUpper(host)) != first.lookup(host) {
		t.Error("an unchanged certificate was not reused")
	}
	for _, mixed := range []Certificate{{Names: cert.Names, Chain: renewed.Chain, Key: cert.Key}, {Names: cert.Names, Chain: cert.Chain, Key: renewed.Key}} {
		if next := newCertStore([]Certificate{mixed}, first); next.lookup(host) != nil || len(next.problems) != 1 {
			t.Errorf("a certificate with the wrong key was accepted; problems: %q", next.problems)
		}
	}
}

func TestConnectionIsReleasedWhenClientCloses(t *testing.T) {
	h := newHarness(t)
	c := dialRouter(t, h.plain)
	if _, err := requestOn(c); err != nil { //nolint:bodyclose // closed by requestOn
		t.Fatal(err)
	}
	_ = c.(*net.TCPConn).CloseWrite()
	if rest, err := io.ReadAll(c); err != nil || len(rest) > 0 {
		t.Errorf("got %q, %v; want the router to close its side", rest, err)
	}
	h.frontend.mu.Lock()
	defer h.frontend.mu.Unlock()
	if len(h.clients) != 0 {
		t.Errorf("%d connections still count toward the limit", len(h.clients))
	}
}

func TestListenRejectsFileThatIsNotASocket(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	if err := newHarness(t).listen("file", file, false); !errors.Is(err, syscall.ENOTSOCK) || file.Close() == nil {
		t.Errorf("listen = %v, want ENOTSOCK and the file closed", err)
	}
}
