//go:build builds

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

// Arguments after "--" are passed to the test as options, such as -binary.
func TestBuildChecksDetectSabotage(t *testing.T) {
	privileges.Require(t, privileges.Containers)
	o, err := parseOptions(append([]string{"-scenario", "builds", "-nodes", "3", "-logs", t.TempDir()}, flag.Args()...), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	o.buildScript = sabotageBuilds
	var out bytes.Buffer
	if runSeeds(context.Background(), o, &out) == nil {
		t.Error("the run passed")
	}
	for _, want := range []string{
		"recovered after", "no-recovery: ", "too-few-copies: ", "intact on 1 of 2", "broken-commit-served: ", "build-leftovers: ",
		"has the processes", "has the builder", "has the mount", "has the loop device", "has the link", "has the table",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in the output", want)
		}
	}
	t.Log(&out)
}

// sabotageBuilds corrupts all but one copy of the image and leaves a build running. Then it deploys
// a version that the checks take for broken.
func sabotageBuilds(ctx context.Context, b *buildRun) error {
	if err := b.push(stepHangs); err != nil || len(b.failures()) > 0 {
		return err
	}
	for _, n := range b.holders()["v1"][1:] {
		blobs, _ := filepath.Glob(n.blobFile("*"))
		for _, blob := range blobs {
			if info, err := os.Stat(blob); err == nil && info.Size() >= payloadSize {
				if err := os.WriteFile(blob, make([]byte, info.Size()), 0o444); err != nil {
					return err
				}
			}
		}
	}
	timeout := b.operationTimeout()
	err := lab.Poll(ctx, timeout, "the builder runs", func() bool {
		return strings.Contains(strings.Join(b.leftovers(ctx), "\n"), "has the builder")
	})
	b.recovery = time.Second
	b.settle(ctx)
	before := len(b.failures())
	return errors.Join(err, b.pushVersion(brokenPrefix+"v3", stepSucceeds),
		lab.Poll(ctx, timeout, "the version is noticed", func() bool { return len(b.failures()) > before }))
}
