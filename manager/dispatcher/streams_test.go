package dispatcher

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// attach answers the next request for a stream.
func (p *puppet) attach() (wire.Open, wire.Attached) {
	p.t.Helper()
	var open wire.Open
	within(p.t, "the manager asks for a stream", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.opens) == 0 {
			return false
		}
		open, p.opens = p.opens[0], p.opens[1:]
		return true
	})
	up, err := p.client.Attach(p.t.Context())
	if err != nil {
		p.t.Fatal(err)
	}
	if err := up.Send(&wire.UpFrame{Stream: open.Stream}); err != nil {
		p.t.Fatal(err)
	}
	return open, up
}

func line(task swarm.TaskID, second int64, text string) swarm.LogLine {
	return swarm.LogLine{Task: task, At: time.Unix(second, 0), Text: []byte(text)}
}

func TestLogsOfSeveralNodesAreMergedByTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"), m.task("shop/web.3.c", "n3"))
		one, two := m.join("n1", wire.Held{}), m.join("n2", wire.Held{})
		go func() {
			_, up := one.attach()
			_ = up.Send(&wire.UpFrame{Lines: []swarm.LogLine{line(web1, 1, "a"), line(web1, 3, "c")}})
			_ = up.CloseSend()
		}()
		go func() {
			open, up := two.attach()
			if want := []swarm.TaskID{web2}; !slices.Equal(open.Logs.Tasks, want) || open.Logs.Tail != 7 {
				t.Errorf("n2 was asked for %+v", open.Logs)
			}
			_ = up.Send(&wire.UpFrame{Lines: []swarm.LogLine{line(web2, 2, "b"), line(web2, 4, "d")}})
			_ = up.Send(&wire.UpFrame{Error: "disk is broken"})
		}()

		var text string
		query := swarm.LogQuery{Tasks: []swarm.TaskID{web1, web2, "shop/web.3.c", "shop/web.4.d"}, Tail: 7}
		err := m.dispatcher.Logs(t.Context(), query, func(line swarm.LogLine) error {
			text += string(line.Text)
			return nil
		})
		if text != "abcd" {
			t.Errorf("lines came as %q", text)
		}
		for _, want := range []string{`task "shop/web.4.d" not found`, `node "n3" is not connected`, `node "n2": disk is broken`} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("error %q does not say %q", err, want)
			}
		}
	})
}

func TestAFollowedLogEndsWithItsReader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		p := m.join("n1", wire.Held{})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			_, up := p.attach()
			_ = up.Send(&wire.UpFrame{Lines: []swarm.LogLine{line(web1, 1, "a")}})
			_, err := up.Recv()
			ended <- err
		}()
		err := m.dispatcher.Logs(ctx, swarm.LogQuery{Tasks: []swarm.TaskID{web1}, Follow: true}, func(swarm.LogLine) error {
			cancel()
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("error is %v", err)
		}
		select {
		case <-ended:
		case <-time.After(time.Minute):
			t.Error("the agent still sends")
		}
	})
}

func TestExecCarriesAConversation(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		p := m.join("n1", wire.Held{})
		if _, err := m.dispatcher.Exec(t.Context(), swarm.ExecRequest{Task: web1}); err == nil || !strings.Contains(err.Error(), "the task is not running") {
			t.Errorf("error is %v", err)
		}
		p.report(web1, swarm.TaskHealthy, "")
		within(t, "the task is healthy", func() bool { return m.status(web1).State == swarm.TaskHealthy })

		go func() { // an agent that echoes
			_, up := p.attach()
			for {
				down, err := up.Recv()
				if err != nil {
					return
				}
				frame := swarm.ExecFrame{Stdout: down.Exec.Stdin}
				if down.Exec.EOF {
					frame = swarm.ExecFrame{Exit: new(3)}
				}
				_ = up.Send(&wire.UpFrame{Exec: &frame})
				if down.Exec.EOF {
					_ = up.CloseSend()
				}
			}
		}()
		exec, err := m.dispatcher.Exec(t.Context(), swarm.ExecRequest{Task: web1, Args: []string{"cat"}})
		if err != nil {
			t.Fatal(err)
		}
		defer exec.Close()
		for _, frame := range []swarm.ExecFrame{{Stdin: []byte("hello")}, {EOF: true}} {
			if err := exec.Send(frame); err != nil {
				t.Fatal(err)
			}
		}
		if frame, err := exec.Recv(); err != nil || string(frame.Stdout) != "hello" {
			t.Errorf("frame is %+v, %v", frame, err)
		}
		if frame, err := exec.Recv(); err != nil || frame.Exit == nil || *frame.Exit != 3 {
			t.Errorf("frame is %+v, %v", frame, err)
		}
		if _, err := exec.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("error is %v", err)
		}
	})
}

func TestStatsComeFromEveryNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		p := m.join("n1", wire.Held{})
		go func() {
			open, up := p.attach()
			_ = up.Send(&wire.UpFrame{Usage: []swarm.Usage{{Task: open.Stats[0], Memory: 7}}})
		}()
		usage, err := m.dispatcher.Stats(t.Context(), []swarm.TaskID{web1, web2})
		if len(usage) != 1 || usage[0].Memory != 7 {
			t.Errorf("usage is %+v", usage)
		}
		if err == nil || !strings.Contains(err.Error(), `node "n2" is not connected`) {
			t.Errorf("error is %v", err)
		}
	})
}

func TestANodeTellsItsFarEnds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		p := m.join("n1", wire.Held{})
		go func() {
			open, up := p.attach()
			if open.FarEnds {
				_ = up.Send(&wire.UpFrame{FarEnds: []swarm.WireGuardPeer{{Node: "n2", Sent: 7}}})
			}
		}()
		if ends, err := m.dispatcher.FarEnds(t.Context(), "n1"); err != nil || len(ends) != 1 || ends[0].Sent != 7 {
			t.Errorf("they are %+v (%v)", ends, err)
		}
	})
}

func TestATraceIsMadeByTheNodeOfItsTask(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		for _, known := range []bool{true, false} {
			p := m.join("n1", wire.Held{})
			go func() {
				open, up := p.attach()
				if known {
					_ = up.Send(&wire.UpFrame{Trace: &swarm.Trace{Named: []string{open.Trace.Name}}})
				} else { // as an older build answers what it does not know
					_ = up.Send(&wire.UpFrame{})
				}
			}()
			found, err := m.dispatcher.Trace(t.Context(), swarm.TraceRequest{Task: web1, Name: "db"})
			if known && (err != nil || !slices.Equal(found.Named, []string{"db"})) {
				t.Errorf("it found %+v (%v)", found, err)
			}
			if !known && (err == nil || !strings.Contains(err.Error(), "older build")) {
				t.Errorf("of an older build it says %v", err)
			}
		}
		if _, err := m.dispatcher.Trace(t.Context(), swarm.TraceRequest{Task: "shop/gone.1.a"}); err == nil {
			t.Error("it began at a task that is not there")
		}
	})
}

func TestAStreamThatNobodyAskedForIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		p := m.join("n1", wire.Held{})
		up, err := p.client.Attach(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := up.Send(&wire.UpFrame{Stream: "made up"}); err != nil {
			t.Fatal(err)
		}
		if _, err := up.Recv(); err == nil || !strings.Contains(err.Error(), "no request is waiting") {
			t.Errorf("error is %v", err)
		}
	})
}

func TestAStreamWaitsForANodeThatHasYetToConnect(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		if err := m.join("n1", wire.Held{}).client.Close(); err != nil {
			t.Fatal(err)
		}
		within(t, "the session is over", func() bool {
			m.dispatcher.mu.Lock()
			defer m.dispatcher.mu.Unlock()
			return m.dispatcher.sessions["n1"] == nil
		})

		answered := make(chan error, 1)
		go func() {
			_, err := m.dispatcher.Stats(t.Context(), []swarm.TaskID{web1})
			answered <- err
		}()
		_, up := m.join("n1", wire.Held{}).attach()
		if err := up.Send(&wire.UpFrame{Usage: []swarm.Usage{{Task: web1, Memory: 7}}}); err != nil {
			t.Fatal(err)
		}
		if err := <-answered; err != nil {
			t.Errorf("error is %v", err)
		}
	})
}

// deaf is a manager that takes calls and says nothing.
type deaf struct{ Peers }

func (deaf) Relay(ctx context.Context, _ string) (wire.Relayed, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestWhoeverAsksThroughAManagerThatSaysNothingCanGiveUp(t *testing.T) {
	s := &streams{peers: deaf{}}
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan error, 1)
	go func() {
		_, err := s.relayed(ctx, "m2:2377", "n1", wire.Open{}, 0)
		over <- err
	}()
	cancel()
	select {
	case err := <-over:
		if !errors.Is(err, context.Canceled) {
			t.Errorf("it ended with %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("it waits for ever")
	}
}

func TestRequestsAndRoutesAreAskedOfAllNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		for _, node := range []swarm.NodeID{"n1", "n2"} {
			p := m.join(node, wire.Held{})
			go func() {
				open, up := p.attach()
				if !slices.Equal(open.Logs.Access, []string{"shop"}) {
					t.Errorf("%s is asked for %+v", node, open.Logs)
				}
				_ = up.Send(&wire.UpFrame{Lines: []swarm.LogLine{line("", 1, "a request")}})
				_ = up.CloseSend()
				open, up = p.attach()
				found := &swarm.FoundRoute{Route: open.Find}
				if node == "n2" { // as an older build answers what it does not know
					found = nil
				}
				_ = up.Send(&wire.UpFrame{Found: found})
			}()
		}
		var from []string
		err := m.dispatcher.Logs(t.Context(), swarm.LogQuery{Access: []string{"shop"}}, func(line swarm.LogLine) error {
			from = append(from, string(line.Node)+" "+string(line.Text))
			return nil
		})
		if slices.Sort(from); err != nil || !slices.Equal(from, []string{"n1 a request", "n2 a request"}) {
			t.Errorf("the requests are %q (%v)", from, err)
		}
		found := m.dispatcher.FindRoute(t.Context(), "https://shop.example.org")
		if len(found) != 2 || found[0].Node != "n1" || found[0].Route != "https://shop.example.org" || !strings.Contains(found[1].Silent, "older build") {
			t.Errorf("found %+v", found)
		}
	})
}

func TestFindRouteQueriesOnlyIngressNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.join("n1", wire.Held{})
		m.join("n2", wire.Held{})
		m.propose(store.Command{By: "ana", PutNode: &swarm.Node{ID: "n1", Labels: map[string]string{"edge": "yes"}}})
		cluster, _ := m.store.View().Cluster()
		cluster.Settings.HTTPNodes = "edge=yes"
		m.propose(store.Command{PutCluster: &cluster})
		if found := m.dispatcher.FindRoute(t.Context(), "https://shop.example.org"); len(found) != 1 || found[0].Node != "n1" {
			t.Errorf("found %+v, want only n1", found)
		}
	})
}
