package volumebackup

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Without this, automatic drills would silently skip their memory check.
var _ memoryMeter = (*dispatcher.Dispatcher)(nil)

func automatic(policy swarm.BackupPolicy, on bool) swarm.BackupPolicy {
	policy.Verify.Automatic = &on
	return policy
}

func withImage(image string) func(*swarm.Service) {
	return func(s *swarm.Service) { s.Replicas, s.Task.Image = 1, image }
}

// inAutomatic runs test in a cluster whose volume has a backup and is about to get an automatic drill.
func inAutomatic(t *testing.T, policy swarm.BackupPolicy, test func(restorable)) {
	inRestorable(t, policy, func(c restorable) {
		c.deploy("shop", automatic(policy, true), withImage("db:1"))
		test(c)
	})
}

func (c restorable) history() swarm.DrillHistory {
	record, _ := c.Store.View().Stack("shop")
	return record.Drills["shop/data"]
}

func TestOnlyNewStacksDrillByDefault(t *testing.T) {
	for name, tt := range map[string]struct {
		record swarm.StackRecord
		policy swarm.BackupPolicy
		want   bool
	}{
		"new":                {swarm.StackRecord{AutomaticDrills: true}, dumps(), true},
		"opted out":          {swarm.StackRecord{AutomaticDrills: true}, automatic(dumps(), false), false},
		"no restore command": {swarm.StackRecord{AutomaticDrills: true}, swarm.BackupPolicy{Command: []string{"dump"}}, false},
		"existing":           {swarm.StackRecord{}, dumps(), false},
		"opted in":           {swarm.StackRecord{}, automatic(dumps(), true), true},
		"preview":            {swarm.StackRecord{Preview: &swarm.Preview{}}, automatic(dumps(), true), false},
	} {
		if got := drillsAutomatically(tt.record, target{policy: tt.policy, mounted: true}); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}

func TestAutomaticDrillFollowsFirstBackupAndNewImage(t *testing.T) {
	inAutomatic(t, dumps(), func(c restorable) {
		c.advance(time.Minute)
		c.want("results at first", c.drillResults(), "P")
		c.want("restored", c.history().Restored.IsZero(), false)
		c.seed("2")
		c.skip(52 * week)
		c.advance(time.Minute)
		c.want("results with the same image", c.drillResults(), "P-")
		c.deploy("shop", automatic(dumps(), true), withImage("db:2"))
		c.advance(time.Minute)
		c.want("results with a new image", c.drillResults(), "PP")
	})
}

func TestRestoreCountsAsRestored(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.advance(time.Minute)
		c.want("history before", c.history(), swarm.DrillHistory{})
		c.beginRestore(control.RestoreRequest{})
		c.advance(time.Minute)
		c.want("restored", c.history().Restored.IsZero(), false)
	})
}

// meteredNodes reports a host with 4 GiB of memory, and a service that uses 1 GiB.
type meteredNodes struct {
	*stagingNodes
	used uint64
}

func (n meteredNodes) UsageHistories(context.Context, []swarm.Node, usage.Query) []usage.History {
	return []usage.History{{Samples: []usage.Sample{{
		Host: usage.Host{Memory: n.used, MemoryTotal: 4 << 30}, Services: []usage.Service{{ID: "shop/db", Memory: 1 << 30}},
	}}}}
}

func (c restorable) useNodes(nodes Nodes) {
	c.stepDown()
	c.Nodes = nodes
	c.lead()
}

func TestAutomaticDrillWaitsForRoom(t *testing.T) {
	inAutomatic(t, dumps(), func(c restorable) {
		c.useNodes(meteredNodes{c.nodes, 2 << 30})
		c.advance(time.Minute)
		c.want("skipped for memory", strings.Contains(c.history().Skipped, "of memory free"), true)

		c.nodes.free.Store(minFreeSpace)
		c.useNodes(meteredNodes{c.nodes, 1 << 30})
		c.advance(time.Minute)
		c.want("skipped for disk space", strings.Contains(c.history().Skipped, "of disk space free"), true)
		c.want("results without room", c.drillResults(), "-")

		c.nodes.free.Store(1 << 30)
		c.skip(failureBackoff)
		c.advance(time.Minute)
		c.want("results", c.drillResults(), "P")
		c.want("skipped", c.history().Skipped, "")
	})
}

func TestAutomaticDrillYields(t *testing.T) {
	for name, command := range map[string]func(restorable) error{
		"restore": func(c restorable) error {
			_, err := c.BeginRestore(c.Context(), control.RestoreRequest{Volume: "shop/data"}, "ana")
			return err
		},
		"requested drill": func(c restorable) error {
			_, err := c.Verify(c.Context(), "shop/data", "", "ana")
			return err
		},
		"removal of the backup": func(c restorable) error {
			c.fail("dump", errInjected) // or the next backup would get a drill of its own
			return c.RemoveBackup(c.Context(), "shop/data", "1", "ana")
		},
		"drain": func(c restorable) error {
			_, err := c.Store.Propose(c.Context(), store.Command{By: "ana", PutNode: &swarm.Node{ID: "n1", Availability: swarm.NodeDrained}})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			inAutomatic(t, dumps(), func(c restorable) {
				defer c.block("load")()
				running := func() bool {
					return slices.ContainsFunc(c.Restores(), func(r swarm.Restore) bool { return r.Staging.Automatic })
				}
				c.advance(time.Minute)
				c.want("running before", running(), true)
				c.want("error", command(c), nil)
				c.advance(time.Minute)
				c.want("running afterwards", running(), false)
				c.want("failed", strings.Contains(c.drillResults(), "F"), false)
			})
		})
	}
}

func TestAutomaticDrillBlamesOnlyTheBackup(t *testing.T) {
	needsDatabase := func(s *swarm.Service) { s.DependsOn = []swarm.Dependency{{Service: "other"}} }
	for name, tt := range map[string]struct {
		policy  swarm.BackupPolicy
		service func(*swarm.Service)
		fault   string
		want    string
	}{
		"broken dump":               {dumps(), func(*swarm.Service) {}, "load", "F"},
		"restore needs the network": {dumps(), needsDatabase, "load", "-"},
		"start needs the network":   {dumps(), func(*swarm.Service) {}, "crash when empty", "-"},
		"files start no service":    {archives(), func(*swarm.Service) {}, "crash", "P"},
		"broken archive":            {archives(), needsDatabase, "unpack", "F"},
	} {
		t.Run(name, func(t *testing.T) {
			inRestorable(t, tt.policy, func(c restorable) {
				c.deploy("shop", automatic(tt.policy, true), withImage("db:1"), tt.service)
				c.fail(tt.fault, errInjected)
				c.advance(time.Minute)
				c.want("results", c.drillResults(), tt.want)
				c.want("skipped", c.history().Skipped != "", tt.want == "-")
				pulls := c.targetsOf("pull")
				c.skip(week)
				c.advance(time.Minute)
				c.want("attempts", c.targetsOf("pull"), pulls)
			})
		})
	}
}

func TestDrillOnANodeThatHasJustDiedBlamesNoBackup(t *testing.T) {
	inAutomatic(t, dumps(), func(c restorable) {
		c.fail("load", fmt.Errorf("node n1 is %w", dispatcher.ErrNotConnected))
		c.advance(time.Minute)
		c.want("results", c.drillResults(), "-")
	})
}

type secretPart []byte

func (s secretPart) Get(context.Context, swarm.Digest) ([]byte, error) { return s, nil }

// commandLog records the variables of each built-in command by the name of its function.
type commandLog struct {
	*stagingNodes
	env map[string][]string
}

func (n commandLog) Command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	n.mu.Lock()
	n.env[request.Args[4]] = request.Env
	n.mu.Unlock()
	return n.stagingNodes.Command(ctx, request, input, output)
}

func TestRedisCommandsGetThePasswordOfASealedSpec(t *testing.T) {
	policy := swarm.BackupPolicy{Volume: "data", Type: swarm.Redis, Verify: swarm.DrillPolicy{Query: "PING"}}
	inRestorable(t, policy, func(c restorable) {
		spec, secret, err := secretspec.Split(swarm.TaskSpec{Command: []string{"redis-server", "--requirepass", "hunter2"}})
		c.want("error", err, nil)
		secretspec.AddRef(&spec, "secret")
		c.deploy("shop", policy, func(s *swarm.Service) { s.Replicas, s.Task.Command, s.Task.Files = 1, spec.Command, spec.Files })
		log := commandLog{c.nodes, map[string][]string{}}
		c.stepDown()
		c.Blobs = secretPart(secret)
		c.useNodes(log)
		backup, err := c.Begin(c.Context(), "shop/data", "ana")
		c.want("error", err, nil)
		c.advance(time.Minute)
		c.beginRestore(control.RestoreRequest{Backup: backup.ID})
		c.advance(time.Minute)
		for _, command := range []string{"dump", "restore", "query"} {
			c.want("password for "+command, slices.Contains(log.env[command], "GITSWARM_REDIS_PASSWORD='hunter2'"), true)
		}
	})
}
