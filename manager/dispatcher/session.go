package dispatcher

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	helloTimeout   = 5 * time.Second
	contactTimeout = 600 * time.Millisecond // for this manager to find the leader, while a new agent waits
	catchUpTimeout = time.Second            // for its state to be as new as what the agent has
)

var (
	errReplaced  = errors.New("the node has opened a newer session")
	errRoutes    = errors.New("the node has started or stopped serving HTTP routes")
	errSilent    = errors.New("the node sent no heartbeat")
	errNoContact = errors.New("this manager has no contact with the leader: connect to another one")
)

// session is the connection of one agent. The dispatcher's mutex guards its fields.
type session struct {
	id          string
	node        swarm.NodeID
	certificate *wire.Papers // of its certificate, as far as it is known
	end         context.CancelCauseFunc
	wake        chan struct{}
	heard       time.Time

	held     wire.Held // Index and Hash of what was sent last; the assignment is in parts
	parts    map[swarm.StackName]swarm.Assignment
	volumes  volumesToRemove
	nodes    *nodeList
	hosts    *ingressConfig
	applied  uint64
	keyed    bool                  // the agent knows of nodes' keys
	agent    swarm.NodeDescription // as it said hello
	claimant firstAsked            // another instance that asks for the node
	level    int                   // of its build, see store.Level
	routes   bool                  // the node answers host names

	leaderLevel  int  // as in its welcome
	olderManager bool // there was one when the node registered

	first       bool      // the agent holds the right assignment: say so
	full        bool      // send all
	resent      time.Time // when the agent last had all because it asked
	resendWaits bool      // it has asked again, and waits for it
	dirty       map[swarm.StackName]bool
	stale       bool // volumes or nodes may have changed
	requests    []wire.Open
	managers    []string      // to send; nil if the agent has them
	interval    time.Duration // of its signs of life, likewise; 0 means that it knows
	renew       bool          // the node's certificate has to be renewed: say so
	renewing    bool          // that was said
}

type agentStream = wire.Stream[wire.FromManager, wire.FromAgent]

// Session serves one agent until the stream, or a newer session of the same
// node, ends it.
func (d *Dispatcher) Session(stream agentStream) error {
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)

	hello, err := d.hello(ctx, stream)
	if err != nil {
		return err
	}
	s := &session{id: rand.Text(), node: hello.Node, end: end, wake: make(chan struct{}, 1), keyed: hello.Keyed, level: hello.Description.Level, agent: hello.Description}
	s.olderManager = d.hasOlderManager()
	if err := d.admit(ctx, s, hello); err != nil {
		d.log.Warn("session rejected", "node", hello.Node, "err", err)
		return err
	}
	s.leaderLevel, _ = d.leaderLevel(s)
	if err := stream.Send(&wire.FromManager{Welcome: d.welcome(s)}); err != nil {
		return err
	}

	d.addSession(s, hello)
	defer d.removeSession(s)
	d.log.Info("session started", "node", s.node, "index", hello.Index)
	go func() { s.end(d.receive(ctx, s, stream)) }() // ends with the stream
	err = d.send(ctx, s, stream)
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	d.log.Info("session ended", "node", s.node, "err", err)
	return err
}

// hello waits for the agent's first message.
func (d *Dispatcher) hello(ctx context.Context, stream agentStream) (wire.Hello, error) {
	type received struct {
		m   *wire.FromAgent
		err error
	}
	first := make(chan received, 1)
	go func() { // ends with the stream
		m, err := stream.Recv()
		first <- received{m, err}
	}()
	late := time.NewTimer(helloTimeout)
	defer late.Stop()
	select {
	case <-late.C:
		return wire.Hello{}, fmt.Errorf("the agent sent no hello within %s", helloTimeout)
	case <-ctx.Done():
		return wire.Hello{}, ctx.Err()
	case r := <-first:
		if r.err != nil {
			return wire.Hello{}, r.err
		}
		if r.m.Hello == nil || r.m.Hello.Node == "" {
			return wire.Hello{}, errors.New("the agent's first message must be a hello with its node ID")
		}
		return *r.m.Hello, nil
	}
}

// authorize refuses callers other than the node itself. Without a certificate it is this machine's own.
func (d *Dispatcher) authorize(ctx context.Context, node swarm.NodeID) error {
	caller, err := wire.Caller(ctx)
	switch {
	case errors.Is(err, wire.ErrPlain) && d.config.Plain(node):
		return nil
	case err != nil:
		return fmt.Errorf("authenticate node %q: %w", node, err)
	case caller.Node != node:
		return fmt.Errorf("node %q connected as node %q: its certificate is for another node", caller.Node, node)
	}
	return nil
}

// admit lets a node in that proved itself, once this manager can serve it.
func (d *Dispatcher) admit(ctx context.Context, s *session, hello wire.Hello) error {
	if err := d.authorize(ctx, hello.Node); err != nil {
		return err
	}
	cluster, _ := d.config.Store.View().Cluster()
	if err := checkOwnAddress(hello.Description, cluster); err != nil {
		return err
	}
	if err := checkDescription(hello.Description); err != nil {
		return err
	}
	if err := d.contact.await(ctx); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-d.ready:
	}
	if err := d.admission.admit(ctx, s, hello); err != nil {
		return err
	}
	return d.awaitView(ctx, hello.Index) // an agent refuses a delta that is older than what it has
}

// With more sessions than this, each agent sends fewer heartbeats.
const manySessions = 100

// interval is how often each agent has to send a heartbeat. The caller holds
// mu.
func (d *Dispatcher) interval() time.Duration {
	if len(d.sessions) > manySessions {
		return d.settings.heartbeat // silenceLimit is more than three of them
	}
	return d.settings.heartbeat / 4
}

// announceInterval tells the agents how often to send heartbeats. The caller holds mu.
func (d *Dispatcher) announceInterval() {
	for _, s := range d.sessions {
		if s.interval = d.interval(); d.alone {
			s.interval = aloneInterval(d.settings.heartbeat) * 3 / 2 // the agent answers our message before that
		}
		s.notify()
	}
}

func (d *Dispatcher) welcome(s *session) *wire.Welcome {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &wire.Welcome{
		Session: s.id, Heartbeat: d.interval(), Cluster: d.settings.cluster,
		Managers: d.settings.managers, Silence: d.settings.heartbeat * 5 / 2, LeaderLevel: s.leaderLevel,
	}
}

// addSession makes s the node's session, and ends the one before.
func (d *Dispatcher) addSession(s *session, hello wire.Hello) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.setAlone(false)
	if old := d.sessions[s.node]; old != nil {
		delete(d.byID, old.id)
		old.end(errReplaced)
	}
	d.sessions[s.node], d.byID[s.id] = s, s
	if len(d.sessions) == manySessions+1 {
		d.announceInterval()
	}
	d.noteSessionChange(s.node)
	d.noteHeard(s)
	d.wakeWaiting()
	node, known := d.view.Node(s.node)
	if known {
		s.checkCertificate(node, d.settings.issuer)
		s.resumeRotation(d.view, node)
	}
	s.routes = servesRoutes(d.view, node)

	s.rebuild(&d.stacks)
	s.volumes, s.nodes, s.hosts = volumesToRemoveOn(d.view, s.node), d.nodes, d.hosts
	sum := wire.Sum(s.assignment())
	if hello.Index > 0 && hello.Hash == sum {
		s.held, s.first = wire.Held{Index: hello.Index, Hash: sum}, true // nothing but the index is news
	} else {
		s.full = true
	}
	s.notify()
}

// wakeWaiting wakes those who wait for a session. The caller holds mu.
func (d *Dispatcher) wakeWaiting() {
	close(d.changed)
	d.changed = make(chan struct{})
}

// removeSession ends s; a newer session of the node stays.
func (d *Dispatcher) removeSession(s *session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byID, s.id)
	if d.sessions[s.node] == s {
		delete(d.sessions, s.node)
		d.noteSessionChange(s.node)
	}
}

// noteSessionChange notes that a node's session began or ended here. The caller holds
// mu.
func (d *Dispatcher) noteSessionChange(node swarm.NodeID) {
	if d.term == nil {
		d.unsent.markChanged(node)
		d.reportSoon()
	} else if d.sessions[node] == nil {
		d.term.presence.noteSessionEnd(node, d.config.Local)
	}
}

// noteHeard notes a sign of life. The caller holds mu.
func (d *Dispatcher) noteHeard(s *session) {
	s.heard = time.Now()
	if d.term != nil {
		d.term.presence.noteHeard(s.node, d.config.Local, s.heard)
	} else {
		d.unsent.heard[s.node] = true
	}
}

// nodeOf returns the node of a session that lives.
func (d *Dispatcher) nodeOf(id string) (swarm.NodeID, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.byID[id]
	if s == nil {
		return "", false
	}
	return s.node, true
}

// checkCertificate asks the agent to renew its certificate if it is of another role
// than the node's, or of another authority.
func (s *session) checkCertificate(node swarm.Node, issuer string) {
	if s.certificate == nil || s.renewing {
		return
	}
	if s.certificate.Role != node.Role || issuer != "" && s.certificate.Issuer != issuer {
		s.renew, s.renewing = true, true
		s.notify()
	}
}

// resumeRotation requests a renewal if a CA rotation is waiting for the node, even if the agent
// already has a new certificate. The issuer is recorded only when the node presents the certificate
// over TLS. A restart can interrupt a renewal before that step, and a manager's agent then
// reconnects over a Unix socket.
func (s *session) resumeRotation(view *store.View, node swarm.Node) {
	cluster, _ := view.Cluster()
	if s.certificate != nil && len(identity.Awaited(cluster.Authority, []swarm.Node{node})) > 0 {
		s.renew, s.renewing = true, true
	}
}

func (s *session) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}
