//go:build clustered

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
)

var (
	clusteredBinary = flag.String("binary", "", "`path` of the gitswarm to test (built from this module unless set)")
	clusteredLogs   = flag.String("logs", os.TempDir(), "`directory` for the logs of failed runs")
)

// Each application goes through the planned operations of its life, under a writing client.
func TestClusteredApplicationsKeepTheirQuorumAndTheirWrites(t *testing.T) {
	// A lone member of etcd or RabbitMQ serves only after the others are removed from the cluster, which
	// makes their data useless. Galera shrinks its quorum when members leave, but cannot start from none.
	toZero := clusteredStep{"scale to 0 and back", 0, func(r *clusteredRun, ctx context.Context) error {
		return r.scaleDownAndUp(ctx, 0)
	}}
	toOne := clusteredStep{"scale to 1 and back", 1, func(r *clusteredRun, ctx context.Context) error {
		return r.scaleDownAndUp(ctx, 1)
	}}
	toOneVoter := clusteredStep{toOne.name, 1, (*clusteredRun).scaleReplicaSet}
	apps := []struct {
		clusteredApp
		scale clusteredStep
	}{
		{etcdApp, toZero},
		{clusteredApp{"mongodb", "examples/mongodb", []string{"mongo"}, "/usr/local/bin/mongod", "/data/db"}, toOneVoter},
		{clusteredApp{"galera", "test/chaos/testdata/galera", []string{"galera"}, "/usr/sbin/mariadbd", "/var/lib/mysql"}, toOne},
		{clusteredApp{
			"rabbitmq", "test/chaos/testdata/rabbitmq", []string{"rabbit1", "rabbit2", "rabbit3"}, "/usr/local/bin/beam.smp", "/var/lib/rabbitmq",
		}, toZero},
	}

	s := openClusteredSuite(t)
	for _, app := range apps {
		for _, nodes := range []int{3, 5} {
			t.Run(fmt.Sprintf("%s-%d", app.name, nodes), func(t *testing.T) {
				t.Parallel()
				result, logs := s.runClustered(t.Context(), app.clusteredApp, plannedSteps(app.scale, nodes), 0, nodes, t.Output())
				for _, v := range result.failures() {
					t.Errorf("%s: %s\nlogs: %s", v.check, v.text, logs)
				}
				t.Log(result.summary, result.counts)
			})
		}
	}
}

func openClusteredSuite(t *testing.T) *suite {
	args := []string{"-scenario", etcdScenario, "-recovery", "4m", "-logs", *clusteredLogs}
	if *clusteredBinary != "" {
		args = append(args, "-binary", *clusteredBinary)
	}
	o, err := parseOptions(args, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	interrupted, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // cancelling it would exit the process
	s, err := openSuite(interrupted, o, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.lab.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func plannedSteps(scale clusteredStep, nodes int) []clusteredStep {
	steps := []clusteredStep{
		{"rolling update", majority, func(r *clusteredRun, ctx context.Context) error { return r.beginUpdate(ctx)() }},
		{"failed update", majority, (*clusteredRun).failUpdate},
		scale,
	}
	for i := range nodes {
		steps = append(steps, clusteredStep{fmt.Sprintf("drain and reboot n%d", i+1), majority, func(r *clusteredRun, ctx context.Context) error {
			return r.drainAndReboot(ctx, r.nodes[i])
		}})
	}
	return append(steps,
		clusteredStep{"reboot without a drain", majority, func(r *clusteredRun, ctx context.Context) error {
			return r.withoutNode(ctx, r.nodeOf(0), faultReboot, func() error { return nil })
		}},
		clusteredStep{"gitswarm cluster upgrade", clusteredMembers, (*clusteredRun).upgrade},
	)
}

func (r *clusteredRun) drainAndReboot(ctx context.Context, n *node) error {
	if err := r.drain(ctx, n); err != nil {
		return err
	}
	if err := r.withoutNode(ctx, n, faultReboot, func() error { return nil }); err != nil {
		return err
	}
	return errors.Join(r.awaitNodes(ctx, 0), r.activate(ctx, n))
}

// scale sets the number of members, and waits until exactly that many processes run.
func (r *clusteredRun) scale(ctx context.Context, members int) error {
	args := []string{"scale", "--yes", "--wait"}
	for _, service := range r.app.services {
		args = append(args, fmt.Sprintf("%s/%s=%d", databaseStack, service, members/len(r.app.services)))
	}
	if err := r.gitswarm(ctx, args...); err != nil {
		return err
	}
	return r.await(ctx, func() error {
		if running := r.members.running(); len(running) != members {
			return fmt.Errorf("scaled to %d, but the processes are %v", members, running)
		}
		return nil
	})
}

func (r *clusteredRun) scaleDownAndUp(ctx context.Context, members int) error {
	first := r.members.running()[:members]
	if err := r.scale(ctx, members); err != nil {
		return err
	}
	if members > 0 {
		if err := r.awaitWrites(ctx); err != nil {
			return err
		}
	}
	err := r.scale(ctx, clusteredMembers)
	r.expectKept(first, members, "scaling")
	return err
}

// scaleReplicaSet takes the votes from two members of MongoDB while they are away, as an operator would.
func (r *clusteredRun) scaleReplicaSet(ctx context.Context) error {
	setVotes := func(votes int) error {
		for _, member := range []int{2, 1} { // MongoDB changes one vote at a time
			script := fmt.Sprintf(`const votes = %d, config = rs.conf(), member = config.members[%d];
				if (votes == 0 && db.hello().primary == member.host) { rs.stepDown(); quit(1); }
				member.votes = member.priority = votes;
				quit(rs.reconfig(config).ok ? 0 : 1);`, votes, member)
			err := r.await(ctx, func() error {
				return r.gitswarm(ctx, "exec", databaseStack+"/mongo.1", "--", "mongosh", "--quiet", "mongodb://mongo-1,mongo-2,mongo-3/?replicaSet=rs0", "--eval", script)
			})
			if err != nil {
				return err
			}
		}
		return nil
	}
	if err := setVotes(0); err != nil {
		return err
	}
	if err := r.scaleDownAndUp(ctx, 1); err != nil {
		return err
	}
	return setVotes(1)
}
