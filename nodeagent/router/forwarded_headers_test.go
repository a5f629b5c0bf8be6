package router

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/internal/testutil"
)

// echoForwardingHeaders responds with the forwarding headers and Host that it received.
func echoForwardingHeaders(w http.ResponseWriter, req *http.Request) {
	for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto", "X-Real-Ip", "Forwarded", "X_real_ip"} {
		fmt.Fprintf(w, "%s ", strings.Join(req.Header.Values(name), "+"))
	}
	fmt.Fprint(w, req.Host)
}

const clientForwardingHeaders = "X-Forwarded-For: 192.0.2.1, 198.51.100.7, 127.0.0.9\r\nX-Forwarded-Proto: https\r\nX-FORWARDED-HOST: other.org\r\nx_real_ip: 6.6.6.6\r\nX-Real-IP: 6.6.6.6\r\nForwarded: for=6.6.6.6\r\n"

func TestForwardingHeadersRequireTrustedProxy(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, echoForwardingHeaders))
	request := "GET / HTTP/1.1\r\nHost: " + host + ":8080\r\nConnection: close, X-Forwarded-For\r\n"
	rfc7239 := "Forwarded: for=\"[2001:db8::1]:4711\";proto=https;host=other.org, for=127.0.0.9\r\n\r\n"
	trusted := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	for _, c := range []struct {
		trusted []netip.Prefix
		text    string
		want    string
	}{
		{nil, request + clientForwardingHeaders + "\r\n", "127.0.0.1 " + host + ":8080 8080 http 127.0.0.1   " + host + ":8080"},
		{trusted, request + "\r\n", "127.0.0.1 " + host + ":8080 8080 http 127.0.0.1   " + host + ":8080"},
		{trusted, strings.Replace(request, ", X-Forwarded-For", "", 1) + clientForwardingHeaders + "\r\n", "192.0.2.1, 198.51.100.7, 127.0.0.9, 127.0.0.1 other.org 8080 https 198.51.100.7   " + host + ":8080"},
		{trusted, request + "X-Forwarded-Proto: wss\r\n\r\n", "127.0.0.1 " + host + ":8080 8080 https 127.0.0.1   " + host + ":8080"},
		{trusted, request + rfc7239, "2001:db8::1, 127.0.0.9, 127.0.0.1 other.org 8080 https 2001:db8::1 " + strings.TrimSpace(rfc7239[len("Forwarded:"):]) + "  " + host + ":8080"},
		{trusted, "PROXY TCP4 192.0.2.1 192.0.2.2 4711 80\r\n" + request + clientForwardingHeaders + "\r\n", "192.0.2.1 " + host + ":8080 8080 http 192.0.2.1   " + host + ":8080"},
		{trusted, "PROXY UNKNOWN\r\n" + request + "\r\n", "127.0.0.1 " + host + ":8080 8080 http 127.0.0.1   " + host + ":8080"},
		{trusted, "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0f\xc0\x00\x02\x01\xc0\x00\x02\x02\x12\x67\x00\x50\x04\x00\x00" + request + "\r\n", "192.0.2.1 " + host + ":8080 8080 http 192.0.2.1   " + host + ":8080"},
		{trusted, "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00" + request + "\r\n", "127.0.0.1 " + host + ":8080 8080 http 127.0.0.1   " + host + ":8080"},
	} {
		h.table.Settings = &Settings{Trusted: c.trusted}
		h.apply()
		resp := h.sendRaw(c.text)
		if _, got, _ := strings.Cut(resp, "\r\n\r\n"); !strings.Contains(resp, "200 OK") || strings.TrimSpace(dechunk(got)) != c.want {
			t.Errorf("%q:\n got %q\nwant %q", c.text, got, c.want)
		}
	}
	h.table.Settings = nil
	h.apply()
	if got := h.sendRaw("PROXY TCP4 192.0.2.1 192.0.2.2 4711 80\r\n" + request + "\r\n"); !strings.HasPrefix(got, "HTTP/1.1 505 ") && !strings.HasPrefix(got, "HTTP/1.1 400 ") {
		t.Errorf("PROXY header from an untrusted peer: got %q, want 400 or 505", got)
	}
}

// dechunk returns the first chunk of a chunked body, or body itself if it is not chunked.
func dechunk(body string) string {
	if size, rest, ok := strings.Cut(body, "\r\n"); ok && len(size) < 8 {
		rest, _, _ = strings.Cut(rest, "\r\n")
		return rest
	}
	return body
}

// bytesRead returns how much the router has read from its open client connections.
func (h *harness) bytesRead() (n int) {
	h.frontend.mu.Lock()
	defer h.frontend.mu.Unlock()
	for c := range h.clients {
		if info := tcpInfo(c.tcp); info != nil {
			_ = rawConn(c.tcp).Control(func(fd uintptr) {
				unread, _ := unix.IoctlGetInt(int(fd), unix.SIOCINQ)
				n += int(info.Bytes_received) - unread
			})
		}
	}
	return n
}

func TestProxyProtocolHeaderCanBeFragmented(t *testing.T) {
	h := newHarness(t)
	h.table.Settings = &Settings{Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}}
	h.addRoute(host, nil, startUpstream(t, echoForwardingHeaders))
	c, err := net.Dial("tcp", h.plain)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	sent := 0
	for _, part := range []string{"PRO", "XY TCP6 2001:db8::1 2001:db8::2 ", "4711 443\r"} {
		_, _ = io.WriteString(c, part)
		sent += len(part)
		testutil.Await(t, "the router to read "+part, func() bool { return h.bytesRead() == sent })
	}
	_, _ = io.WriteString(c, "\nGET / HTTP/1.0\r\nHost: "+host+"\r\n\r\n")
	if resp, _ := io.ReadAll(c); !strings.Contains(string(resp), "\r\n\r\n2001:db8::1 ") {
		t.Errorf("got %q", resp)
	}
}
