//go:build data

package dbdump_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// observed is a server under observation.
type observed struct {
	*container
	stop    func(context.Context, swarm.TaskID) ([]dbdump.TableEffect, error)
	samples atomic.Int64
}

func observe(t *testing.T, s server, schema string) *observed {
	o := &observed{container: newContainer(t, s, oldPassword)}
	_, err := o.query(o.ping)
	must(t, err)
	o.client(schema)
	run := func(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
		return o.run(ctx, request, input, io.MultiWriter(output, o))
	}
	o.stop, err = dbdump.Observe(t.Context(), run, "db")
	must(t, err)
	return o
}

func (o *observed) Write(p []byte) (int, error) {
	o.samples.Add(int64(strings.Count(string(p), "\n")))
	return len(p), nil
}

// hold runs a transaction that stays open for ten samples.
func (o *observed) hold(statements string) {
	input, script := io.Pipe()
	output, printed := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- o.run(o.t.Context(), swarm.ExecRequest{Args: []string{"sh", "-ec", o.server.client}}, input, printed)
		printed.Close()
	}()
	fmt.Fprintf(script, "BEGIN; %s; SELECT;\n\\echo\n", statements)
	_, err := output.Read(make([]byte, 100))
	must(o.t, err)
	go io.Copy(io.Discard, output) //nolint:errcheck // ends with the command
	for end := o.samples.Load() + 10; o.samples.Load() < end; {
		time.Sleep(dbdump.SampleInterval)
	}
	fmt.Fprintln(script, "COMMIT;")
	script.Close()
	must(o.t, <-done)
}

func TestObserverReportsLocksRewritesAndDrops(t *testing.T) {
	for _, name := range []string{"postgres", "postgres 18 busybox"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := observe(t, servers[name], `CREATE TABLE indexed AS SELECT generate_series(1, 10000) n;
				CREATE TABLE reindexed (n int PRIMARY KEY); CREATE TABLE quiet (n int);
				CREATE TABLE parted (n int) PARTITION BY RANGE (n); CREATE TABLE part PARTITION OF parted DEFAULT;
				CREATE SCHEMA "ünï"; CREATE TABLE "ünï"."a b" (n int);
				\connect obsolete
				CREATE TABLE dropped (n int);`)
			o.hold("CREATE INDEX ON indexed (n); INSERT INTO quiet VALUES (1); CREATE TABLE added (n int)")
			o.hold(`REINDEX INDEX reindexed_pkey; TRUNCATE part; ALTER TABLE "ünï"."a b" ALTER n TYPE bigint;
				ALTER TABLE "ünï"."a b" RENAME TO "ann@example.org"`)
			o.client("CREATE INDEX CONCURRENTLY ON quiet (n); DROP DATABASE obsolete;")

			effects, err := o.stop(t.Context(), "db")
			if err != nil && !errors.Is(err, dbdump.ErrIncomplete) { // a busy machine can cause a gap
				t.Fatal(err)
			}
			var got []string
			for _, e := range effects {
				got = append(got, fmt.Sprintf("%s %s: %s rewritten=%t dropped=%t", e.Database, e.Name, e.Lock, e.Rewritten, e.Dropped))
				if e.Lock != "" && (e.Held <= 0 || e.WritesBlocked < e.Held) || e.Name == "indexed" && e.Size < 300_000 {
					t.Errorf("implausible effect %+v", e)
				}
			}
			slices.Sort(got)
			if want := []string{
				"obsolete dropped:  rewritten=false dropped=true",
				`shop "ünï"."a b": ACCESS EXCLUSIVE rewritten=true dropped=false`,
				"shop indexed: SHARE rewritten=false dropped=false",
				"shop parted: ACCESS EXCLUSIVE rewritten=true dropped=false",
				"shop reindexed: ACCESS EXCLUSIVE rewritten=false dropped=false",
			}; !slices.Equal(got, want) {
				t.Errorf("got\n%s\nwant\n%s\nerror: %v", strings.Join(got, "\n"), strings.Join(want, "\n"), err)
			}
			o.client("DO $$ BEGIN WHILE EXISTS (" + observerSessions + ") LOOP PERFORM pg_stat_clear_snapshot(); END LOOP; END $$")
		})
	}
}

const observerSessions = "SELECT pid FROM pg_stat_activity WHERE datname = 'postgres' AND backend_type = 'client backend'"

func TestInterruptedObservationIsIncomplete(t *testing.T) {
	t.Parallel()
	o := observe(t, servers["postgres"], "")
	o.client("SELECT pg_terminate_backend(pid, 600000) FROM (" + observerSessions + ") s; TRUNCATE item")
	effects, err := o.stop(t.Context(), "db")
	if !errors.Is(err, dbdump.ErrIncomplete) || len(effects) != 1 || !effects[0].Rewritten {
		t.Errorf("stop = %+v, %v; want the rewrite and ErrIncomplete", effects, err)
	}
}
