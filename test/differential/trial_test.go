package differential

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"
)

// lane runs one trial at a time. It has its own upstream, and its own routes in each proxy, so that
// concurrent trials share no connections.
type lane struct {
	name     string
	listener net.Listener
	cert     tls.Certificate
	trials   int

	mu      sync.Mutex
	current *trial // nil between trials
}

// upstreamProtocols are the protocols for which each lane has a route. They are in the order of
// their hosts, which saves the router's client from sorting the routes on every update.
var upstreamProtocols = []protocol{{h11, false}, {h2, false}, {h11, true}, {h2, true}}

// host returns the name whose route reaches the lane's upstream with protocol p.
func (l *lane) host(p protocol) string {
	return fmt.Sprintf("%s-%s%c.test", l.name, p.scheme(), p.version[len("HTTP/")])
}

// accept serves upstream connections until the listener is closed.
func (l *lane) accept() {
	for {
		conn, err := l.listener.Accept()
		if err != nil {
			return
		}
		l.mu.Lock()
		if t := l.current; t != nil {
			t.conns = append(t.conns, conn.(*net.TCPConn))
			t.serving.Go(func() { t.serve(conn, l.cert) })
		} else {
			conn.Close()
		}
		l.mu.Unlock()
	}
}

func (l *lane) setTrial(t *trial) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current = t
}

// run sends an exchange through a proxy. It returns when the proxy has closed all its upstream
// connections, so that no delivery is missed and the next trial starts with an empty pool.
func (l *lane) run(p proxy, e *exchange, timeout time.Duration) (*trial, error) {
	// An abandoned request may have reached the lane while it spoke another protocol, and the router
	// remembers which protocol a replica negotiated.
	if err := p.dropConns(l); err != nil {
		return nil, err
	}
	l.trials++
	t := &trial{
		exchange: e, id: strconv.Itoa(l.trials), host: l.host(e.upstream), address: p.address(e.client),
		deadline: time.Now().Add(timeout),
		warm:     newEvent(), idle: newEvent(),
		gotHead: newEvent(), gotRequest: newEvent(), gotHalf: newEvent(), handled: newEvent(),
	}
	l.setTrial(t)
	t.runClient()
	l.setTrial(nil)
	err := p.dropConns(l)
	for _, conn := range t.conns {
		conn.CloseWrite()
	}
	t.serving.Wait()
	return t, err
}

// trial is one run of an exchange through one proxy.
type trial struct {
	*exchange
	id, host, address string
	deadline          time.Time
	conns             []*net.TCPConn // accepted by the upstream
	serving           sync.WaitGroup

	warm       event // the client has the response to the warm-up request
	idle       event // the upstream has finished the warm-up request
	gotHead    event // the upstream has the request head
	gotRequest event // the upstream has the whole request
	gotHalf    event // the client has half of the response, or has given up
	handled    event // the upstream has finished with the request

	// What the client observed.
	received        *message // nil without a final response head
	receivedInterim []message
	clientErr       error
	tunnelWorked    bool
	probeErr        error // why the warm-up or follow-up request failed

	mu         sync.Mutex // guards the fields below while the trial runs
	attempts   int        // request heads that reached the upstream
	deliveries []*message // those that the upstream did not refuse
	abandoned  int        // deliveries that the proxy did not complete
	sharedAuth bool       // another client's request arrived on an authenticated connection
	hung       string     // the first step that timed out
	malformed  error
}

// check records the errors that no proxy may cause, and returns err.
func (t *trial) check(step string, err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if errors.Is(err, os.ErrDeadlineExceeded) && t.hung == "" {
		t.hung = step
	} else if errors.Is(err, errMalformed) {
		t.malformed = err
	}
	return err
}

// event orders steps of the client and the upstream.
type event struct {
	done   chan struct{}
	signal func()
}

func newEvent() event {
	done := make(chan struct{})
	return event{done, sync.OnceFunc(func() { close(done) })}
}

func (t *trial) await(e event) {
	select {
	case <-e.done:
	case <-time.After(time.Until(t.deadline)):
		t.check("waiting for the other side", os.ErrDeadlineExceeded)
	}
}

func (t *trial) String() string {
	text := fmt.Sprintf("client got %v, error: %v", t.received, t.clientErr)
	if t.received != nil && !t.fromUpstream() {
		text = fmt.Sprintf("client got %d %.120q", t.received.status, t.received.body)
	}
	if t.hung != "" {
		text += ", timed out " + t.hung
	}
	if err := errors.Join(t.malformed, t.probeErr); err != nil {
		text += ", " + err.Error()
	}
	for _, m := range t.deliveries {
		text += fmt.Sprintf("\n    upstream got %v, complete: %t", m, m.complete)
	}
	return text
}
