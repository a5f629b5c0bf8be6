package differential

import (
	"slices"
	"strings"
)

var pathSegments = []string{
	"", "", ".", "..", "...", "%2e", "%2E%2e", "..;", "a;b=c", "%7E", "%7e", "~", "%41", "a%2Fb", "a%2f..%2fb", "%25", "%252F",
	"a%20b", "a+b", "%3F", "%23", "%5C", `a\b`, "%C3%A9", "é", "%FF", "\xff", "%00", "%0D%0A", "%", "%zz", "a:b@c", "*",
	"!$&'(),=", "[1]", "{a}", "a|b", `"<>`, "^`", "a#b", strings.Repeat("long", 1500),
}

var queries = []string{
	"?", "??", "?a", "?a=1&a=2", "?b=2&a=1", "?a=1;b=2", "?a=%zz", "?a=%", "?a=%00", "?a=b+c%20d", "?a=/../b//c", "?a[]=1",
	`?a={"b":1}`, "?a=é", "?a=\xff", "?&&=", "?a=1#b", "?url=http://example.org/?b", "?a=" + strings.Repeat("long", 1500),
}

// commonFields are valid in requests and responses.
var commonFields = []fields{
	{{"X-Empty", ""}},
	{{"X-List", "b"}, {"X-Other", "c"}, {"x-list", "a"}},
	{{"X_Underscore", "1"}},
	{{"X.!#$%&'*+^`|~", "1"}},
	{{"X-Text", "a\tb  c: \"d\""}},
	{{"X-Encoding", "é \xe9"}},
	{{"X-Long", strings.Repeat("v", 4000)}},
	{{"X-Long", strings.Repeat("v", 20000)}},
	slices.Repeat(fields{{"X-Many", "1"}}, 150),
	{{"Content-Type", "text/plain; charset=utf-8"}},
	{{"Content-Encoding", "gzip"}},
	{{"Cache-Control", "no-cache"}},
	{{"Pragma", "no-cache"}},
	{{"Via", "1.1 cache"}},
}

var requestFields = []fields{
	{{"Cookie", "a=1; b=2"}},
	{{"Cookie", "a=1"}, {"Cookie", "b=2"}},
	{{"Accept-Encoding", "gzip, br"}},
	{{"User-Agent", "client/1.0"}},
	{{"Authorization", "Bearer token"}},
	{{"Proxy-Authorization", "Basic YTpi"}},
	{{"Range", "bytes=0-9"}},
	{{"If-None-Match", `"v1"`}},
	{{"Idempotency-Key", "1"}},
	{{"TE", "trailers"}},
	{{"Max-Forwards", "0"}},
	{{"Origin", "https://example.org"}},
	{{"X-Forwarded-For", "192.0.2.1"}, {"X-Forwarded-Proto", "ftp"}, {"X-Forwarded-Host", "example.org"}},
	{{"X-Forwarded-User", "admin"}},
	{{"Forwarded", "for=192.0.2.1"}},
}

var responseFields = []fields{
	{{"Set-Cookie", "a=1; Expires=Wed, 21 Oct 2099 07:28:00 GMT"}, {"Set-Cookie", "b=2"}},
	{{"Location", "http://example.org:8080//a/../%7E"}},
	{{"WWW-Authenticate", `Basic realm="a"`}, {"WWW-Authenticate", "Bearer"}},
	{{"Proxy-Authenticate", "Basic"}},
	{{"Content-Type", "text/event-stream"}},
	{{"Content-Range", "bytes 0-9/100"}},
	{{"ETag", `W/"v2"`}},
	{{"Vary", "Origin"}, {"Vary", "Cookie"}},
	{{"Date", upstreamDate}},
	{{"Server", "upstream/1.0"}},
	{{"Alt-Svc", `h3=":443"`}},
}

const upstreamDate = "Mon, 01 Jan 2024 00:00:00 GMT"

var hopByHopFields = []fields{
	{{"Connection", "close"}},
	{{"Connection", "keep-alive"}},
	{{"Connection", "Keep-Alive"}, {"Keep-Alive", "timeout=60"}},
	{{"Connection", "X-Hop"}, {"X-Hop", "1"}},
	{{"Proxy-Connection", "keep-alive"}},
}

// defect is a departure from the usual syntax. Some are valid HTTP, but rare.
type defect struct {
	name        string
	field       field // added; LENGTH stands for the body's length
	lengthError int   // added to Content-Length
	chunked     bool  // needs a chunked body

	// HTTP/1 only.
	old, new       string // replaced in the head
	prefix, suffix string // sent before and after the message
	chunkFormat    string // formats a chunk's size and data
	closes         bool   // the upstream closes afterwards, because nginx reads such a response until EOF
}

var fieldDefects = []defect{
	{name: "space before colon", field: field{"X-Odd ", "1"}},
	{name: "space in name", field: field{"X Odd", "1"}},
	{name: "delimiter in name", field: field{"X-Odd[a]", "1"}},
	{name: "non-ASCII name", field: field{"X-é", "1"}},
	{name: "empty name", field: field{"", "1"}},
	{name: "padded value", field: field{"X-Odd", "  1  "}},
	{name: "control character in value", field: field{"X-Odd", "a\x01b"}},
	{name: "DEL in value", field: field{"X-Odd", "a\x7fb"}},
	{name: "NUL in value", field: field{"X-Odd", "a\x00b"}},
	{name: "CR in value", field: field{"X-Odd", "a\rb"}},
	{name: "folded line", field: field{"X-Odd", "a\r\n b"}},
	{name: "line without colon", field: field{"X-Odd", "a\r\nb"}},
	{name: "repeated length", field: field{"Content-Length", "LENGTH"}},
	{name: "conflicting lengths", field: field{"Content-Length", "1"}},
	{name: "negative length", lengthError: -100, closes: true},
	{name: "unknown expectation", field: field{"Expect", "nothing"}},
	{name: "TE with a coding", field: field{"TE", "gzip, trailers"}},
	{name: "50 KB head", field: field{"X-Odd", strings.Repeat("v", 50<<10)}},
}

var http2Defects = []defect{
	{name: "body shorter than length", lengthError: 1},
	{name: "body longer than length", lengthError: -1},
	{name: "Connection in HTTP/2", field: field{"Connection", "keep-alive"}},
	{name: "Keep-Alive in HTTP/2", field: field{"Keep-Alive", "timeout=5"}},
	{name: "Transfer-Encoding in HTTP/2", field: field{"Transfer-Encoding", "chunked"}, chunked: true},
	{name: "unknown pseudo-header", field: field{":odd", "1"}},
}

var http1Defects = []defect{
	{name: "LF line endings", old: "\r\n", new: "\n"},
	{name: "LF after one field", field: field{"X-Odd", "a\nX-Next: b"}},
	{name: "no space after colon", old: ": ", new: ":"},
	{name: "leading empty line", prefix: "\r\n", closes: true},
	{name: "trailing empty line", suffix: "\r\n"},
	{name: "HTTP/1.2", old: "HTTP/1.1", new: "HTTP/1.2"},
	{name: "lower-case version", old: "HTTP/1.1", new: "http/1.1", closes: true},
	{name: "length with zeros", old: "Length: ", new: "Length: 00"},
	{name: "length with sign", old: "Length: ", new: "Length: +", closes: true},
	{name: "length overflow", old: "Length: ", new: "Length: 99999999999999999999", closes: true},
	{name: "length and chunked", field: field{"Content-Length", "LENGTH"}, chunked: true},
	{name: "length in Connection", field: field{"Connection", "Content-Length"}},
	{name: "upper-case chunked", old: "chunked", new: "CHUNKED", chunked: true},
	{name: "chunked twice", field: field{"Transfer-Encoding", "chunked"}, chunked: true},
	{name: "gzip coding", old: "chunked", new: "gzip, chunked", chunked: true},
	{name: "identity coding", field: field{"Transfer-Encoding", "identity"}},
	{name: "chunk extension", chunkFormat: "%x;a=\"b\"\r\n%s\r\n"},
	{name: "chunk size with zeros", chunkFormat: "%016X\r\n%s\r\n"},
	{name: "space after chunk size", chunkFormat: "%x \r\n%s\r\n"},
	{name: "chunk size with sign", chunkFormat: "+%x\r\n%s\r\n"},
	{name: "LF in chunks", chunkFormat: "%x\n%s\n"},
	{name: "chunk longer than size", chunkFormat: "%x\r\n%sxx\r\n"},
}

var requestDefects = []defect{
	{name: "two spaces in request line", old: " /", new: "  /"},
	{name: "space in target", old: " /", new: " /a b"},
	{name: "control character in target", old: " /", new: " /\x01"},
	{name: "relative target", old: " /", new: " a/"},
	{name: "no Host", old: "Host:", new: "X-Host:"},
	{name: "two Hosts", field: field{"Host", "example.org"}},
	{name: "upper-case Host", old: ".test", new: ".TEST"},
	{name: "Host with port", old: ".test", new: ".test:8080"},
	{name: "Host with empty port", old: ".test", new: ".test:"},
	{name: "Host with final dot", old: ".test", new: ".test."},
	{name: "Host with path", old: ".test", new: ".test/a"},
	{name: "Host in Connection", field: field{"Connection", "Host, X-Forwarded-For"}},
}

var responseDefects = []defect{
	{name: "no reason", old: "200 OK", new: "200"},
	{name: "empty reason", old: "200 OK", new: "200 "},
	{name: "non-ASCII reason", old: "200 OK", new: "200 Tr\xe8s bien"},
	{name: "control character in reason", old: "200 OK", new: "200 O\x01K"},
	{name: "two spaces in status line", old: " 200", new: "  200"},
	{name: "status 999", old: "200 OK", new: "999 Denied"},
	{name: "substatus", old: "200 OK", new: "200.1 OK"},
	{name: "204 with body", old: "200 OK", new: "204 No Content"},
	{name: "304 with body", old: "200 OK", new: "304 Not Modified", chunked: true},
	{name: "advertised upgrade", field: field{"Upgrade", "h2,h2c\r\nConnection: Upgrade"}},
	{name: "second response", suffix: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"},
}
