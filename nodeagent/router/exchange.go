package router

import (
	"errors"
	"io"
	"net/http"
	"net/netip"
	"time"

	"github.com/gitswarm/gitswarm/internal/http1"
)

// exchange is a request on its way to a replica, and its answer on the way back.
type exchange struct {
	http1.Head       // of the request, without what only concerns the client's connection
	from       asker // required

	hostName string     // that it asks for, as rules compare it
	path     string     // as the replica sees it
	query    string     // with its "?"
	plain    string     // path as rules compare it
	client   netip.Addr // who asks, whatever is in between
	peer     string     // address at the other end of the connection
	secure   bool       // the client uses TLS
	opened   string     // the host name that the connection was opened for; empty without TLS
	began    time.Time

	route *route
	body  io.Reader // of the request; nil if there is none
	small []byte    // the body, if it was read before the replica was chosen

	message []byte // what an HTTP/1.1 replica gets: the head, and the body if it is small
	streams bool   // the body follows as it comes
	anew    bool   // by a new connection: one that had waited was closed

	received, sent int64    // bytes of bodies
	code           int      // of the answer
	replica        *replica // that gave it; nil if none did
}

// asker is the client's end of an exchange, by HTTP/1.1 or HTTP/2.
type asker interface {
	// tell passes on an answer of 102 to 199, after which another one follows.
	tell(h *http1.Head) error

	// answer sends an answer with its body, and returns once all is sent.
	answer(x *exchange, a *answer) error

	// watch calls left once the client has hung up, until stop is called. reading says that
	// the body is read meanwhile, which tells the same.
	watch(reading bool, left func()) (stop func())

	// interrupt ends a read of the body that is under way in another goroutine.
	interrupt()
}

// answer is what a client gets.
type answer struct {
	*http1.Head
	body io.Reader // nil if there is none
	from origin    // nil if it is the router's own
}

// origin is what an answer of a replica comes from.
type origin interface {
	// trailer returns the fields that came after the body.
	lastFields() http1.Fields

	// end gives back what the answer used. whole says that the client got all of it.
	end(whole bool)

	// stream returns the connection of an answer of 101, with what the replica said already.
	stream() (io.ReadWriteCloser, []byte)
}

// mayWait reports whether a body may take long to begin, or one of known length to go on:
// what there is has to be sent first.
func (a *answer) mayWait() bool {
	from, _ := a.body.(*http1.Body)
	return a.from != nil && (from == nil || !from.Waiting())
}

func (a *answer) end(whole bool) {
	if a.from != nil {
		a.from.end(whole)
	}
}

func (a *answer) lastFields() http1.Fields {
	if a.from == nil {
		return nil
	}
	return a.from.lastFields()
}

// smallBody is up to which length a body is read before a replica gets the request. Slow
// clients then take up no replica, and the request can be sent again.
const smallBody = 16 << 10

// Errors of bodies. All but errReplica are the client's.
var (
	errReplica  = errors.New("the replica takes no more of the body")
	errTooLarge = errors.New("the body is longer than this route allows")
	errBroken   = errors.New("the body ended too early")
)

// prepare reads a small body, and writes down the request for replicas.
func (x *exchange) prepare() error {
	x.streams, x.small = false, nil
	if x.body == nil {
		return nil
	}
	if most := x.route.MaxBody; most > 0 {
		if x.Length > most {
			return errTooLarge
		}
		x.body = &bounded{x.body, most}
	}
	if x.streams = x.Length < 0 || x.Length > smallBody; x.streams {
		return nil
	}
	x.Continue = false
	x.small = make([]byte, x.Length)
	n, err := io.ReadFull(x.body, x.small)
	x.received += int64(n)
	if err != nil {
		return bodyError(err)
	}
	return nil
}

// bounded reads up to so many bytes.
type bounded struct {
	io.Reader
	left int64
}

func (b *bounded) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if b.left -= int64(n); b.left < 0 {
		return 0, errTooLarge
	}
	return n, err
}

func bodyError(err error) error {
	if errors.Is(err, errTooLarge) {
		return err
	}
	return errors.Join(errBroken, err)
}

// write makes the message for a replica that speaks HTTP/1.1.
func (x *exchange) write() {
	h := x.Head
	h.Target = x.path + x.query
	h.Chunked = x.streams && h.Length < 0
	connection := ""
	if h.Upgrade != "" {
		connection = "Upgrade"
	}
	x.message = append(http1.AppendRequest(x.message[:0], &h, connection), x.small...)
}

// sendBody sends the body as it comes.
func (x *exchange) sendBody(to io.Writer) error {
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)
	pieces := x.Length < 0
	for {
		n, err := x.body.Read(b[http1.BeforePiece : len(b)-http1.AfterPiece])
		x.received += int64(n)
		if n > 0 {
			some := b[http1.BeforePiece:][:n]
			if pieces {
				some = http1.Piece(b[:http1.BeforePiece+n+http1.AfterPiece])
			}
			if _, err := to.Write(some); err != nil {
				return errors.Join(errReplica, err)
			}
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return bodyError(err)
		}
	}
	if !pieces {
		return nil
	}
	if _, err := to.Write(http1.AppendEnd(b[:0], x.trailer())); err != nil {
		return errors.Join(errReplica, err)
	}
	return nil
}

// trailer returns the fields that came after the body.
func (x *exchange) trailer() http1.Fields {
	body := x.body
	if b, is := body.(*bounded); is {
		body = b.Reader
	}
	if b, is := body.(*http1.Body); is {
		return b.Trailer
	}
	return nil
}

// again reports whether the request can be sent a second time although it may have been
// seen the first time (RFC 9110, section 9.2.2).
func (x *exchange) again() bool {
	switch x.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return !x.streams && x.Upgrade == ""
	}
	return false
}

// limit is when the answer has to begin, if it is now that the replica has the request.
func (x *exchange) limit(now time.Time) int64 {
	if x.route.Timeout <= 0 {
		return never
	}
	return now.Add(x.route.Timeout).UnixNano()
}
