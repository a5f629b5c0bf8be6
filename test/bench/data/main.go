// Command benchdata measures backups, standby copies and volume moves through real daemons, and
// prints a table in Markdown. Backups are paired with a shell pipeline, syncs with rsync, and
// continuous backups with pg_receivewal and pgBackRest.
//
// It checks that the copies are correct, but judges no figure. It needs root and the programs that
// `make setup-data` installs. Its temporary directory must be on a disk, not in memory.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

const megabyte = 1 << 20

type options struct {
	rounds int
	size   int64 // megabytes
	only   string
	binary string
}

func main() {
	var o options
	flag.IntVar(&o.rounds, "rounds", 3, "number of measurements per comparison")
	flag.Int64Var(&o.size, "size", 1024, "megabytes in a volume; moves use 5 times and the large backup 10 times as much")
	flag.StringVar(&o.only, "only", "backup,sync,pause,move", "comma-separated benchmarks to run; continuous backups have commit, recover and idle")
	flag.StringVar(&o.binary, "binary", "", "absolute path of the gitswarm binary to measure (default: build it)")
	flag.Parse()

	narrator.Main("benchdata", func(ctx context.Context, out io.Writer) error { return run(ctx, out, o) })
}

// A bench holds what all measurements share.
type bench struct {
	options
	out io.Writer
	lab *lab.Lab
}

func run(ctx context.Context, out io.Writer, o options) (err error) {
	b := &bench{options: o, out: out}
	if b.lab, err = lab.NewWithBinary(ctx, io.Discard, o.binary); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.lab.Close()) }()

	fmt.Fprintf(out, "%d rounds, %d cores, load %s at the start; medians (min–max)\n\n", o.rounds, runtime.NumCPU(), stats.Load())
	b.row("what", "gitswarm", "reference", "ratio", "goal")
	fmt.Fprintln(out, "|---|---|---|---|---|")
	for _, part := range []struct {
		name, fileSystem string // of the workers; empty for that of the temporary directory
		measure          func(context.Context, *site) error
	}{
		{"backup", "", b.withBucket("http", b.backups)},
		{"sync", "", b.syncs},
		{"pause", "xfs", b.pauses},
		{"pause", "ext4", b.pauses},
		{"move", "", b.moves},
		{"commit", "", b.withBucket("https", b.commits)},
		{"recover", "", b.withBucket("https", b.recoveries)},
		{"idle", "", b.withBucket("https", b.idleUploads)},
	} {
		if !slices.Contains(strings.Split(o.only, ","), part.name) {
			continue
		}
		if err := b.onNewSite(ctx, part.fileSystem, part.measure); err != nil {
			return fmt.Errorf("measure %s: %w", part.name, err)
		}
	}
	fmt.Fprintf(out, "\nload %s at the end\n", stats.Load())
	return nil
}

func (b *bench) row(cells ...string) { fmt.Fprintln(b.out, stats.Row(cells...)) }

// inTurns runs both functions, beginning with the second in odd rounds.
func inTurns(round int, first, second func() error) error {
	if round%2 == 1 {
		first, second = second, first
	}
	if err := first(); err != nil {
		return err
	}
	return second()
}

// note reports progress.
func note(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
