package http1

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// inputs returns readers that deliver text all at once, one byte at a time and in half-sized reads.
func inputs(text string) map[string]*Reader {
	return map[string]*Reader{
		"whole":  {From: strings.NewReader(text)},
		"bytes":  {From: iotest.OneByteReader(strings.NewReader(text))},
		"halves": {From: iotest.HalfReader(strings.NewReader(text))},
	}
}

func TestReadRequestParsesValidHeads(t *testing.T) {
	for text, want := range map[string]Head{
		"GET / HTTP/1.1\r\nHost: a\r\n\r\n":                                                        {Method: "GET", Target: "/", Host: "a"},
		"\r\nGET / HTTP/1.1\r\nHost: a:80\r\nX: 1\r\nx:2 \r\n\r\n":                                 {Method: "GET", Target: "/", Host: "a:80", Fields: Fields{{"X", "1"}, {"x", "2"}}},
		"GET / HTTP/1.1\nHost: a\n\n":                                                              {Method: "GET", Target: "/", Host: "a", Close: true},
		"GET / HTTP/1.0\r\n\r\n":                                                                   {Method: "GET", Target: "/", HTTP10: true, Close: true},
		"GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n":                                         {Method: "GET", Target: "/", HTTP10: true},
		"POST /a HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nConnection: close\r\n\r\n":            {Method: "POST", Target: "/a", Host: "a", Length: 5, ExplicitLength: true, Close: true},
		"POST /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: Chunked\r\n\r\n":                        {Method: "POST", Target: "/a", Host: "a", Length: UnknownLength, Chunked: true},
		"PUT /a HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-Continue\r\n\r\n":          {Method: "PUT", Target: "/a", Host: "a", Length: 5, ExplicitLength: true, Continue: true},
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n":           {Method: "GET", Target: "/", Host: "a", Upgrade: "websocket"},
		"GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\n\r\n":                                  {Method: "GET", Target: "/", Host: "a"},
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: X, host\r\nX: 1\r\nY: 2\r\nTE: trailers\r\n\r\n": {Method: "GET", Target: "/", Host: "a", Trailers: true, Fields: Fields{{"Y", "2"}}},
	} {
		for mode, in := range inputs(text) {
			var got Head
			if err := in.ReadRequest(&got); err != nil {
				t.Errorf("%q, %s: %v", text, mode, err)
			}
			if got.Fields = slices.Clip(got.Fields); len(got.Fields) == 0 {
				got.Fields = nil
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%q, %s:\n got %+v\nwant %+v", text, mode, got, want)
			}
		}
	}
}

// TestAmbiguousRequestsAreRejected covers request smuggling: bytes that an upstream parses as a
// second request would bypass all routing rules.
func TestAmbiguousRequestsAreRejected(t *testing.T) {
	head := func(lines ...string) string {
		return "POST / HTTP/1.1\r\n" + strings.Join(lines, "\r\n") + "\r\n\r\n"
	}
	for text, status := range map[string]int{
		head("Host: a", "Content-Length: 5", "Transfer-Encoding: chunked"):   400,
		head("Host: a", "Content-Length: 5", "Content-Length: 5"):            400,
		head("Host: a", "Content-Length: 5, 5"):                              400,
		head("Host: a", "Content-Length: +5"):                                400,
		head("Host: a", "Content-Length: 0x5"):                               400,
		head("Host: a", "Content-Length:"):                                   400,
		head("Host: a", "Content-Length: 99999999999999999999"):              400,
		head("Host: a", "Transfer-Encoding: chunked, chunked"):               501,
		head("Host: a", "Transfer-Encoding: chunked", "transfer-encoding: "): 501,
		head("Host: a", "Transfer-Encoding: \vchunked"):                      501,
		head("Host: a", "Transfer-Encoding: gzip"):                           501,
		head("Host: a", "Transfer-Encoding : chunked"):                       400,
		head("Host: a", "X: 1", " Transfer-Encoding: chunked"):               400,
		head("Host: a", "X: 1\nTransfer-Encoding: chunked"):                  400,
		head("Host: a", "X: 1\rTransfer-Encoding: chunked"):                  400,
		head("Host: a", "X: \x00"):                                           400,
		head("Host: a", "no colon"):                                          400,
		head("Host: a", "Host: b"):                                           400,
		head("Host: a/b"):                                                    400,
		"GET / HTTP/1.1\r\nHost: a\r\n\n":                                    400,
		"GET / HTTP/1.1\r\nHost: a\n\r\n":                                    400,
		head("X: 1"):                                                         400,
		"GET / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n":    400,
		"GET / HTTP/2.1\r\nHost: a\r\n\r\n":                                  505,
		"GET  / HTTP/1.1\r\nHost: a\r\n\r\n":                                 400,
		"GET /\x01 HTTP/1.1\r\nHost: a\r\n\r\n":                              400,
		"GET /a b HTTP/1.1\r\nHost: a\r\n\r\n":                               505,
		"\x16\x03\x01\x00":                                                   400,
		head("Host: a", "X: "+strings.Repeat("a", MaxHeaderBytes)):           431,
		"GET /" + strings.Repeat("a", 2*MaxHeaderBytes):                      431,
	} {
		for mode, in := range inputs(text) {
			var reqErr *RequestError
			if err := in.ReadRequest(new(Head)); !errors.As(err, &reqErr) || reqErr.Status != status {
				t.Errorf("%.80q, %s: got %v, want status %d", text, mode, err, status)
			}
		}
	}
}

func TestResponseParsingIsLenient(t *testing.T) {
	for text, want := range map[string]Head{
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nab":                             {Status: 200, Reason: "OK", Length: 2},
		"HTTP/1.1 200\r\n\r\n":                                                       {Status: 200, Length: UnknownLength},
		"HTTP/1.0 404 Not Found\nX: 1\n\nab":                                         {Status: 404, Reason: "Not Found", Length: UnknownLength, HTTP10: true, Close: true, Fields: Fields{{"X", "1"}}},
		"HTTP/1.1 200 OK\r\nX: 1\r\n  2\r\n\r\n":                                     {Status: 200, Reason: "OK", Length: UnknownLength, Fields: Fields{{"X", "1 2"}}},
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\ncontent-length: 2\r\n\r\n":          {Status: 200, Reason: "OK", Length: 2},
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n": {Status: 200, Reason: "OK", Length: UnknownLength, Chunked: true, Close: true},
	} {
		for mode, in := range inputs(text) {
			var got Head
			if err := in.ReadResponse(&got); err != nil {
				t.Errorf("%q, %s: %v", text, mode, err)
			}
			if got.Fields = slices.Clip(got.Fields); len(got.Fields) == 0 {
				got.Fields = nil
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%q, %s:\n got %+v\nwant %+v", text, mode, got, want)
			}
		}
	}
	for _, text := range []string{"HTTP/1.1 20 OK\r\n\r\n", "HTTP/2 200 OK\r\n\r\n", "SSH-2.0-OpenSSH_9.2\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n"} {
		if err := (&Reader{From: strings.NewReader(text)}).ReadResponse(new(Head)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q: got %v, want ErrMalformed", text, err)
		}
	}
}

func TestBodyStopsAtEndOfMessage(t *testing.T) {
	chunked := "5\r\nhello\r\n6;x=1\r\n world\r\n00\r\nX-Sum: 1\r\nHost: evil\r\n\r\n"
	for text, head := range map[string]Head{
		"hello world" + "next": {Length: 11},
		chunked + "next":       {Length: UnknownLength, Chunked: true},
	} {
		for mode, in := range inputs(text) {
			b := in.RequestBody(&head)
			got, err := io.ReadAll(&b)
			if err != nil || string(got) != "hello world" || !b.Done() {
				t.Errorf("%q, %s: read %q, %v, done: %t", text, mode, got, err, b.Done())
			}
			if head.Chunked && !slices.Equal(b.Trailer, Fields{{"X-Sum", "1"}}) {
				t.Errorf("%s: trailer = %q, want only X-Sum", mode, b.Trailer)
			}
			if rest, err := io.ReadAll(in); err != nil || string(rest) != "next" {
				t.Errorf("%q, %s: data after the body = %q, %v; want next", text, mode, rest, err)
			}
		}
	}
}

func TestTruncatedOrMalformedBodyFails(t *testing.T) {
	sized, chunked := Head{Length: 5}, Head{Length: UnknownLength, Chunked: true}
	for text, h := range map[string]Head{
		"hell":                      sized,
		"":                          sized,
		"5\r\nhell":                 chunked,
		"5\r\nhello":                chunked,
		"5\r\nhello\r\n":            chunked,
		"5\r\nhello\r\n0\r\n":       chunked,
		"5\nhello\r\n0\r\n\r\n":     chunked,
		"5\r\nhello0\r\n\r\n":       chunked,
		"5\r\nhello\n0\r\n\r\n":     chunked,
		"-5\r\nhello\r\n0\r\n\r\n":  chunked,
		"0x5\r\nhello\r\n0\r\n\r\n": chunked,
		" 5\r\nhello\r\n0\r\n\r\n":  chunked,
		"\r\nhello\r\n0\r\n\r\n":    chunked,
		"5;" + strings.Repeat("x", 300) + "\r\nhello\r\n0\r\n\r\n":    chunked,
		"ffffffffffffffff5\r\nhello\r\n0\r\n\r\n":                     chunked,
		"0\r\nX: " + strings.Repeat("x", MaxHeaderBytes) + "\r\n\r\n": chunked,
	} {
		for mode, in := range inputs(text) {
			b := in.RequestBody(&h)
			if got, err := io.ReadAll(&b); err == nil || b.Done() {
				t.Errorf("%.50q, %s: read %q without an error", text, mode, got)
			}
		}
	}
}

func TestReadCoalescesBufferedChunks(t *testing.T) {
	in := &Reader{From: strings.NewReader("1\r\na\r\n1\r\nb\r\n1\r\nc\r\n0\r\n\r\n")}
	b := in.RequestBody(&Head{Chunked: true, Length: UnknownLength})
	p := make([]byte, 10)
	if n, err := b.Read(p); err != nil || string(p[:n]) != "abc" {
		t.Errorf("first Read = %q, %v; want abc", p[:n], err)
	}
}

func TestOutputIsParsedByNetHTTP(t *testing.T) {
	request := Head{Method: "POST", Target: "/a?b", Host: "a:1", Length: 3, Fields: Fields{{"A", "1"}, {"A", "2"}}}
	got, err := http.ReadRequest(bufio.NewReader(strings.NewReader(string(AppendRequest(nil, &request, "")) + "abc")))
	if err != nil || got.Host != "a:1" || got.ContentLength != 3 || got.RequestURI != "/a?b" || len(got.Header["A"]) != 2 {
		t.Errorf("read %+v, %v", got, err)
	}
	var b []byte
	for _, text := range []string{"a", strings.Repeat("b", 70000)} {
		chunk := append(append(make([]byte, ChunkPrefixLen), text...), "\r\n"...)
		b = append(b, FrameChunk(chunk)...)
	}
	b = AppendLastChunk(b, Fields{{"X", "1"}})
	if text, err := io.ReadAll(httputil.NewChunkedReader(bytes.NewReader(b))); err != nil || len(text) != 70001 {
		t.Errorf("read %d bytes, %v", len(text), err)
	}
}

func TestFieldNamesAreCaseInsensitive(t *testing.T) {
	f := Fields{{"a", "1"}, {"B", "2"}, {"A", "3"}, {"c", "4"}, {"a", "5"}}
	f.Set("A", "6")
	f.Remove("C")
	f.Set("d", "7")
	if fmt.Sprint(f) != "[{a 6} {B 2} {d 7}]" || f.Get("b") != "2" || f.Has("c") {
		t.Error(f)
	}
	if !EqualCGI("X_Real_IP", "x-real-ip") || EqualCGI("X-Real-IP", "X-Real-I") || EqualFold("X_Real_IP", "X-Real-IP") {
		t.Error("field name comparison returned the wrong result")
	}
}

// FuzzRequests checks that net/http parses every accepted request identically or rejects it.
func FuzzRequests(f *testing.F) {
	f.Add([]byte("POST /a HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhelloGET / HTTP/1.1\r\nHost: a\r\n\r\n"))
	f.Add([]byte("POST /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"))
	f.Add([]byte("GET / HTTP/1.1\r\nHost: a\r\nConnection: close, X\r\nX: 1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		in, ref := &Reader{From: bytes.NewReader(text)}, bufio.NewReader(bytes.NewReader(text))
		for {
			var h Head
			if in.ReadRequest(&h) != nil {
				return
			}
			req, err := http.ReadRequest(ref)
			if err != nil {
				return // net/http is allowed to be stricter
			}
			b := in.RequestBody(&h)
			got, err := io.ReadAll(&b)
			want, refErr := io.ReadAll(req.Body)
			if err != nil {
				return
			}
			if refErr != nil || !bytes.Equal(got, want) || req.Method != h.Method || req.RequestURI != h.Target {
				t.Fatalf("got %s %s with body %q; net/http got %s %s with body %q, %v", h.Method, h.Target, got, req.Method, req.RequestURI, want, refErr)
			}
		}
	})
}
