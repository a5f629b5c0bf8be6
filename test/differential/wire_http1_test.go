package differential

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// errMalformed means that a proxy sent something that is not HTTP.
var errMalformed = errors.New("malformed message")

// http1Wire implements wire for HTTP/1.0 and HTTP/1.1.
type http1Wire struct {
	output
	in      *bufio.Reader
	methods []string // of the requests that await a final response
}

func (w *http1Wire) writeHead(m *message) {
	version := "HTTP/1.1"
	if m.http10 {
		version = "HTTP/1.0"
	}
	head := fmt.Sprintf("%s %d %s\r\n", version, m.status, http.StatusText(m.status))
	if m.status == 0 {
		w.methods = append(w.methods, m.method)
		head = fmt.Sprintf("%s %s %s\r\n", m.method, m.target, version)
	}
	if m.framing == chunked {
		head += "Transfer-Encoding: chunked\r\n"
	}
	head += formatFields(m.wireFields())
	io.WriteString(w, m.defect.prefix+strings.ReplaceAll(head, m.defect.old, m.defect.new))
}

func formatFields(fs fields) string {
	var text strings.Builder
	for _, f := range fs {
		text.WriteString(f.name + ": " + f.value + "\r\n")
	}
	return text.String() + "\r\n"
}

func (w *http1Wire) writeBody(m *message, part []byte) {
	if m.framing != chunked {
		w.Write(part)
		return
	}
	for chunk := range slices.Chunk(part, m.chunkSize) {
		w.pending = fmt.Appendf(w.pending, cmp.Or(m.defect.chunkFormat, "%x\r\n%s\r\n"), len(chunk), chunk)
	}
}

func (w *http1Wire) writeEnd(m *message) {
	if m.framing == chunked {
		io.WriteString(w, "0\r\n"+formatFields(m.trailers))
	}
	io.WriteString(w, m.defect.suffix)
}

func (w *http1Wire) readLine() (string, error) {
	line, err := w.in.ReadString('\n')
	line, ok := strings.CutSuffix(line, "\r\n")
	if err == nil && (!ok || strings.ContainsAny(line, "\r\x00")) {
		err = fmt.Errorf("%w: line %.60q", errMalformed, line)
	}
	return line, err
}

func (w *http1Wire) readFields() (fs fields, err error) {
	for {
		line, err := w.readLine()
		if line == "" || err != nil {
			return fs, err
		}
		name, value, _ := strings.Cut(line, ":")
		fs = append(fs, field{name, strings.Trim(value, " \t")})
	}
}

func (w *http1Wire) readHead() (*message, error) {
	line, err := w.readLine()
	if err != nil {
		return nil, err
	}
	m := new(message)
	if strings.HasPrefix(line, "HTTP/1.") && len(line) >= len("HTTP/1.1 200") {
		m.status, _ = strconv.Atoi(line[9:12])
	} else if start, ok := strings.CutSuffix(line, " HTTP/1.1"); ok {
		m.method, m.target, _ = strings.Cut(start, " ")
	} else {
		return nil, fmt.Errorf("%w: start line %.60q", errMalformed, line)
	}
	if m.fields, err = w.readFields(); err != nil {
		return nil, err
	}
	method := ""
	if m.status >= 200 && len(w.methods) > 0 {
		method, w.methods = w.methods[0], w.methods[1:]
	}
	switch { // RFC 9112, section 6.3
	case m.status != 0 && !allowsBody(method, m.status):
		m.framing = noBody
	case m.fields.get("Transfer-Encoding") != "":
		m.framing = chunked
	case m.fields.get("Content-Length") != "":
		m.framing = withLength
	case m.status != 0:
		m.framing = untilClose
	default:
		m.framing = noBody
	}
	m.complete = m.framing == noBody
	return m, nil
}

func allowsBody(method string, status int) bool {
	return method != http.MethodHead && status >= 200 && status != 204 && status != 304
}

func (w *http1Wire) readBody(m *message, atLeast int) (err error) {
	for err == nil && !m.complete && len(m.body) < atLeast {
		switch m.framing {
		case chunked:
			err = w.readChunk(m)
		case withLength:
			length, parseErr := strconv.ParseUint(m.fields.get("Content-Length"), 10, 24)
			if parseErr != nil {
				return errors.Join(errMalformed, parseErr)
			}
			err = w.readBytes(m, min(int(length), atLeast)-len(m.body))
			m.complete = len(m.body) == int(length)
		default:
			if err = w.readBytes(m, min(16<<10, atLeast-len(m.body))); err == io.EOF {
				m.complete, err = true, nil
			}
		}
	}
	return err
}

// readBytes appends n bytes to the body. It returns io.EOF only after an orderly close.
func (w *http1Wire) readBytes(m *message, n int) (err error) {
	end := len(m.body) + n
	m.body = slices.Grow(m.body, n)
	for len(m.body) < end {
		if err != nil {
			return err
		}
		n, err = w.in.Read(m.body[len(m.body):end])
		m.body = m.body[:len(m.body)+n]
	}
	return nil
}

func (w *http1Wire) readChunk(m *message) error {
	line, err := w.readLine()
	if err != nil {
		return err
	}
	size, err := strconv.ParseUint(line, 16, 24)
	if err != nil {
		return errors.Join(errMalformed, err)
	}
	if size == 0 {
		m.trailers, err = w.readFields()
		m.complete = err == nil
		return err
	}
	if err := w.readBytes(m, int(size)); err != nil {
		return err
	}
	if line, err = w.readLine(); err == nil && line != "" {
		return fmt.Errorf("%w: chunk is longer than its size", errMalformed)
	}
	return err
}

func (w *http1Wire) awaitCancel() error {
	_, err := io.Copy(io.Discard, w.in)
	return cmp.Or(err, io.EOF)
}
