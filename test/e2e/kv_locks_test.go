package e2e

import (
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// contendedLock is a lock of Consul's Go client, with a second client that waits for it.
type contendedLock struct{ holder, contender *kvProcess }

func (c kvCluster) takeLock(key string, holder, contender *lab.Host, ttl ...string) contendedLock {
	c.t.Helper()
	command := append([]string{"/consulclient", "lock", key}, ttl...)
	lock := contendedLock{holder: c.spawn(holder, command...)}
	c.waitFor(lock.holder, "acquired")
	lock.contender = c.spawn(contender, command...)
	c.until("the contender has a session", func() bool {
		return strings.Count(c.curl("on-worker", "consul:8500/v1/session/list"), strconv.Quote(key)) == 2
	})
	return lock
}

func (c kvCluster) expectHeld(after string, locks []contendedLock) {
	c.t.Helper()
	for _, lock := range locks {
		if lock.holder.String() != "acquired\n" || lock.contender.String() != "" {
			c.t.Fatalf("after %s, %s printed %q, and its contender %q", after, lock.holder.name, lock.holder, lock.contender)
		}
	}
}

// testLocksSurvive has a holder, a contender and a writer on every node.
func (c kvCluster) testLocksSurvive() {
	var locks []contendedLock
	for i, h := range c.Hosts {
		locks = append(locks, c.takeLock("kept/"+h.Name, h, c.Hosts[(i+1)%len(c.Hosts)]))
	}
	restart := func(h *lab.Host, stop func(*lab.Host)) {
		stop(h)
		must(c.t, h.StartDaemon(c.t.Context()))
		must(c.t, c.settle())
	}
	worker := c.Hosts[managers]

	var writers []*kvProcess
	for _, h := range c.Hosts {
		writers = append(writers, c.spawn(h, "/consulclient", "write", "written/"+h.Name))
		c.waitFor(writers[len(writers)-1], "writing")
	}
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"a restart of the worker", func() { restart(worker, (*lab.Host).Stop) }},
		{"a restart of a follower", func() { restart(c.others(c.leader())[0], (*lab.Host).Stop) }},
		{"a restart of the leader", func() { restart(c.leader(), (*lab.Host).Stop) }},
		{"an upgrade", func() {
			expect(c.t, "the upgrade", c.on(c.leader(), 0, "upgrade", lab.NextBinary), "n4 runs "+nextBuild)
		}},
	} {
		step.do()
		c.expectHeld(step.name, locks)
		for _, writer := range writers {
			if writer.String() != "writing\n" {
				c.t.Fatalf("after %s, %s printed:\n%s", step.name, writer.name, writer)
			}
		}
	}
	for _, writer := range writers { // a write that is in progress during a kill may fail
		writer.stop()
	}

	restart(worker, (*lab.Host).Kill)
	c.expectHeld("a kill of the worker's daemon", locks)
	restart(c.leader(), (*lab.Host).Kill)
	c.expectHeld("a kill of the leader", locks)

	// The holders were not merely silent: each still watches its key.
	expect(c.t, "the deletion", c.curl("on-worker", "-X", "DELETE", "consul:8500/v1/kv/kept/?recurse"), "true")
	for _, lock := range locks {
		c.waitFor(lock.holder, "lost")
		c.waitFor(lock.contender, "acquired")
	}
}

// testCutOffHolder disconnects the leader and the worker. The shortest TTL and no lock delay leave
// their holders the least time. The other holders outlast them only by renewing at the new leader.
func (c kvCluster) testCutOffHolder() {
	cut := []*lab.Host{c.leader(), c.Hosts[managers]}
	rest := c.others(cut...)
	var doomed, kept []contendedLock
	for i := range cut {
		doomed = append(doomed, c.takeLock("cut/"+cut[i].Name, cut[i], rest[i], "10s"))
		kept = append(kept, c.takeLock("cut/"+rest[i].Name, rest[i], rest[1-i], "10s"))
	}
	for _, h := range cut {
		must(c.t, h.Cut())
	}
	c.until("the contenders have the locks", func() bool {
		acquired := 0
		for _, lock := range doomed {
			if lock.contender.String() == "" {
				continue
			}
			if acquired++; lock.contender.String() != "acquired\n" || lock.holder.String() != "acquired\nlost\n" {
				c.t.Fatalf("%s printed %q, and its contender %q", lock.holder.name, lock.holder, lock.contender)
			}
		}
		return acquired == len(doomed)
	})
	c.expectHeld("the leader was cut off", kept)
}
