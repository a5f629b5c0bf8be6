package router

import (
	"net/http"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

func responseHead(r *http.Response) *http1.Head {
	h := &http1.Head{Status: r.StatusCode, Length: r.ContentLength, Fields: headerToFields(r.Header)}
	_, h.Reason, _ = strings.Cut(r.Status, " ")
	h.Upgrade = r.Header.Get("Upgrade")
	for _, name := range []string{"Connection", "Upgrade", "Keep-Alive", "Transfer-Encoding", "Content-Length", "Trailer", "Proxy-Connection"} {
		h.Fields.Remove(name)
	}
	return h
}

// headerToFields converts an http.Header, preserving the order of values that have the same name.
func headerToFields(header http.Header) (fields http1.Fields) {
	for name, values := range header {
		for _, value := range values {
			fields = append(fields, http1.Field{Name: name, Value: value})
		}
	}
	return fields
}
