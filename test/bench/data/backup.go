package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/prometheus/procfs"

	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// A bucket is the backup target of a site.
type bucket struct {
	*seaweed.Server
	address string // as the hosts reach it
}

// withBucket gives a site a backup target on a new S3 server, and then measures. The scheme is http or https.
func (b *bench) withBucket(scheme string, measure func(context.Context, *site, bucket) error) func(context.Context, *site) error {
	return func(ctx context.Context, s *site) error {
		dir, err := os.MkdirTemp(b.lab.Dir, "s3-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		server, err := seaweed.Start(ctx, seaweed.Config{Dir: dir})
		if err != nil {
			return err
		}
		defer server.Stop()
		forward := s.Forward
		if scheme == "https" {
			forward = s.ForwardTLS
		}
		address, stop, err := forward(strings.TrimPrefix(server.Endpoint, "http://"))
		if err != nil {
			return err
		}
		defer stop()
		credentials := filepath.Join(dir, "credentials")
		if err := os.WriteFile(credentials, []byte(strings.Join(server.Env(), "\n")+"\n"), 0o600); err != nil {
			return err
		}
		_, err = s.run(ctx, "backup-target", "add", "bench", "s3://"+seaweed.Bucket+"/bench",
			"--endpoint", scheme+"://"+address, "--credentials-file", credentials)
		if err != nil {
			return err
		}
		return measure(ctx, s, bucket{server, address})
	}
}

// backups compares file backups with a pipeline of standard tools that uploads to the same server.
func (b *bench) backups(ctx context.Context, s *site, to bucket) error {
	err := s.deployIdle(ctx, `{backup: {schedule: "0 0 1 1 *"}}`)
	if err == nil {
		err = b.backupsAt(ctx, s, to, 0, b.size*megabyte, b.rounds)
	}
	if err == nil { // once, because the server does not free deleted objects at once
		err = b.backupsAt(ctx, s, to, b.size*megabyte, 10*b.size*megabyte, 1)
	}
	return err
}

// backupsAt grows the volume to size and measures its backups.
func (b *bench) backupsAt(ctx context.Context, s *site, to bucket, before, size int64, rounds int) error {
	if _, err := addFiles(filepath.Join(dataDir(s.from), fmt.Sprint(size)), size-before, true); err != nil {
		return err
	}
	var ours, theirs, memory stats.Samples
	rate := func(took time.Duration) float64 { return float64(size) / megabyte / took.Seconds() }
	for round := range rounds {
		note("backup of %s, round %d of %d", bytesize.Text(size), round+1, rounds)
		err := inTurns(round, func() error {
			stop := watchMemory(ctx, s.from.PID())
			took, err := s.backUp(ctx)
			ours, memory = append(ours, rate(took)), append(memory, stop())
			return err
		}, func() error {
			took, err := s.pipeline(ctx, to)
			theirs = append(theirs, rate(took))
			return err
		})
		if err != nil {
			return err
		}
	}
	b.row("backup of "+bytesize.Text(size)+"; reference: tar, zstd, age and curl", ours.Text("MB/s"), theirs.Text("MB/s"), stats.Ratio(ours, theirs), "≥ 0.9")
	b.row("peak heap and stacks of the whole daemon meanwhile (RssAnon)", memory.Text("MB"), "", "", "< 100 MB")
	return nil
}

// backUp returns how long a backup took, including the time to stop the service.
func (s *site) backUp(ctx context.Context) (time.Duration, error) {
	var backup struct {
		Began, Ended time.Time
		Offsite      struct{ Uploaded time.Time }
	}
	if err := s.runJSON(ctx, &backup, "volume", "backup", volume); err != nil {
		return 0, err
	}
	if backup.Offsite.Uploaded.IsZero() {
		return 0, errors.New("the backup was not uploaded")
	}
	_, err := s.run(ctx, "status", "--wait", "--timeout", stepTimeout.String())
	return backup.Ended.Sub(backup.Began), err
}

func (s *site) pipeline(ctx context.Context, to bucket) (time.Duration, error) {
	const key = "pipeline.tar.zst.age"
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return 0, err
	}
	url, err := to.Client.PresignedPutObject(ctx, seaweed.Bucket, key, time.Hour)
	if err != nil {
		return 0, err
	}
	line := fmt.Sprintf("tar -c . | zstd | age -r %s | curl -fsS --connect-to ::%s -T - '%s'", identity.Recipient(), to.address, url)
	began := time.Now()
	if text, exit := s.from.Shell(ctx, dataDir(s.from), line, nil); exit != 0 {
		return 0, fmt.Errorf("the pipeline exited with %d: %s", exit, text)
	}
	return time.Since(began), to.Remove(ctx, seaweed.Bucket, key)
}

// watchMemory samples a process's anonymous memory until stop, which returns the peak in megabytes.
func watchMemory(ctx context.Context, pid int) (stop func() float64) {
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan uint64)
	go func() {
		peak := uint64(0)
		for process, err := procfs.NewProc(pid); err == nil; err = sleep.For(ctx, 50*time.Millisecond) {
			status, _ := process.NewStatus() // a dead daemon fails the backup
			peak = max(peak, status.RssAnon)
		}
		result <- peak
	}()
	return func() float64 {
		cancel()
		return float64(<-result) / megabyte
	}
}
