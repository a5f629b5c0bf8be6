package router

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// compress is the middleware that gzips compressible responses.
type compress struct{}

func (compress) onRequest(*exchange) *response { return nil }

// minCompressSize is the smallest body that is compressed. Smaller responses already fit in one
// packet.
const minCompressSize = 1024

func (compress) onResponse(x *exchange, resp *response) {
	if resp.body == nil || !compressible(resp) {
		return
	}
	addVary(resp, "Accept-Encoding")
	if !acceptsGzip(x.Fields.Get("Accept-Encoding")) {
		return
	}
	resp.Fields.Set("Content-Encoding", "gzip")
	resp.Fields.Remove("Accept-Ranges")
	if tag := resp.Fields.Get("ETag"); strings.HasPrefix(tag, `"`) {
		resp.Fields.Set("ETag", "W/"+tag) // the encoded bytes differ, so the ETag becomes weak
	}
	resp.Length = http1.UnknownLength
	resp.body = &gzipReader{src: resp.body}
}

func compressible(resp *response) bool {
	if resp.Length >= 0 && resp.Length < minCompressSize || resp.Status < 200 || resp.Status == 206 || resp.Fields.Has("Content-Encoding") || http1.HasToken(resp.Fields.Get("Cache-Control"), "no-transform") {
		return false
	}
	mediaType, _, _ := strings.Cut(strings.ToLower(resp.Fields.Get("Content-Type")), ";")
	switch mediaType = strings.TrimSpace(mediaType); mediaType {
	case "text/event-stream":
		return false
	case "application/javascript", "application/json", "application/xml", "application/wasm", "application/manifest+json", "application/vnd.ms-fontobject", "application/x-javascript", "font/ttf", "font/otf", "image/svg+xml", "image/x-icon", "image/bmp":
		return true
	}
	return strings.HasPrefix(mediaType, "text/") || strings.HasSuffix(mediaType, "+json") || strings.HasSuffix(mediaType, "+xml")
}

func acceptsGzip(list string) (accepts bool) {
	http1.EachToken(list, func(token string) {
		name, quality, _ := strings.Cut(token, ";")
		quality = strings.ReplaceAll(quality, " ", "")
		if http1.EqualFold(strings.TrimSpace(name), "gzip") {
			accepts = !strings.HasPrefix(quality, "q=0") || strings.Trim(quality[3:], ".0") != ""
		}
	})
	return accepts
}

// gzipReader compresses src as it is read.
type gzipReader struct {
	src io.Reader
	zw  *gzip.Writer
	out bytes.Buffer
	err error
}

var gzipWriters = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, 5) // over half the gain of level 9 in a fifth of the time
	return w
}}

func (g *gzipReader) Read(p []byte) (int, error) {
	if g.zw == nil && g.err == nil {
		g.zw = gzipWriters.Get().(*gzip.Writer)
		g.zw.Reset(&g.out)
	}
	for g.out.Len() == 0 && g.err == nil {
		g.fill()
	}
	if g.out.Len() > 0 {
		return g.out.Read(p)
	}
	return 0, g.err
}

// fill compresses one read from src. It always flushes, because a streaming response can pause after
// a read of any size.
func (g *gzipReader) fill() {
	b := bufferPool.Get().(*buffer)
	defer bufferPool.Put(b)
	n, err := g.src.Read(b[:])
	_, _ = g.zw.Write(b[:n]) // writes to a bytes.Buffer cannot fail
	switch {
	case err != nil:
		if errors.Is(err, io.EOF) {
			_ = g.zw.Close()
		}
		gzipWriters.Put(g.zw)
		g.zw, g.err = nil, err
	default:
		_ = g.zw.Flush()
	}
}
