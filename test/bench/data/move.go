package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

// writerKeys is a service that keeps writing, and logs the time in its volume whenever it does.
const writerKeys = `image: %s/postgres:debian
    working_dir: /var/lib/postgresql/data
    stop_signal: SIGTERM
    entrypoint: [sh, -c, 'trap exit TERM; while :; do head -c 65536 /dev/urandom >>journal; date +%%s%%N >>times; sleep 0.05; done']`

// moves measures for how long a move stops a service, by the longest gap in what the service writes.
func (b *bench) moves(ctx context.Context, s *site) error {
	size := 5 * b.size * megabyte
	if err := s.PushSoftware(ctx, "postgres"); err != nil {
		return err
	}
	if err := s.deploy(ctx, fmt.Sprintf(writerKeys, s.Registry), "{}"); err != nil {
		return err
	}
	paths, err := addFiles(filepath.Join(dataDir(s.from), "files"), size, false)
	if err != nil {
		return err
	}
	var stops, totals stats.Samples
	for round := range b.rounds {
		note("move, round %d of %d", round+1, b.rounds)
		began := time.Now()
		if _, err := s.run(ctx, "volume", "move", volume, s.to.Name); err != nil {
			return err
		}
		totals.Add(time.Since(began))
		gap, err := longestGap(ctx, s.to, began)
		if err == nil {
			err = expectSameFiles(ctx, filepath.Join(dataDir(s.from), "files"), filepath.Join(dataDir(s.to), "files"))
		}
		if err == nil {
			err = s.removeOldCopy(ctx)
		}
		if err != nil {
			return err
		}
		stops.Add(gap)
		s.from, s.to = s.to, s.from
	}
	b.row(fmt.Sprintf("service stopped while %s in %d files move", bytesize.Text(size), len(paths)), stops.Text("ms"), "", "", "< 3000 ms")
	b.row("the whole move", totals.Text("ms"), "", "", "")
	return nil
}

// longestGap waits until the service writes on a host, and returns its longest silence since a time.
func longestGap(ctx context.Context, h *lab.Host, since time.Time) (longest time.Duration, err error) {
	now := time.Now()
	err = lab.Poll(ctx, stepTimeout, "the service writes again", func() bool {
		text, _ := os.ReadFile(filepath.Join(dataDir(h), "times")) // read again
		last := since
		for line := range strings.FieldsSeq(string(text)) {
			nanoseconds, _ := strconv.ParseInt(line, 10, 64) // an incomplete line is a time long ago
			if at := time.Unix(0, nanoseconds); at.After(last) {
				longest, last = max(longest, at.Sub(last)), at
			}
		}
		return last.After(now)
	})
	return longest, err
}

func (s *site) removeOldCopy(ctx context.Context) error {
	if _, err := s.run(ctx, "volume", "rm", volume, "--node", s.from.Name); err != nil {
		return err
	}
	return lab.Poll(ctx, stepTimeout, "the old copy is gone", func() bool {
		_, err := s.record(ctx)
		return err == nil
	})
}
