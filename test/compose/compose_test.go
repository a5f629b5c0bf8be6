package compose

import (
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

var (
	composeFlag  = flag.String("compose", "", "the path of Docker Compose; without it, no project is run")
	binaryFlag   = flag.String("binary", "", "the gitswarm binary (default: built from this module)")
	seedFlag     = flag.Uint64("seed", 1, "the first seed")
	projectsFlag = flag.Uint64("projects", 8, "how many seeds to run")
	jobsFlag     = flag.Int("jobs", 8, "projects that run at once")
	writeFlag    = flag.String("write", "", "also write the projects to this directory")
)

func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	syscall.Umask(0o022) // directories of the projects get the modes that git gives them
	m.Run()
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func TestContainersSeeWhatTheySeeUnderDockerCompose(t *testing.T) {
	if *composeFlag == "" {
		t.Skip("run make test-compose")
	}
	lab.UseMemory()
	l, err := lab.NewWithBinary(t.Context(), io.Discard, *binaryFlag)
	if err != nil {
		t.Fatal(err)
	}
	interrupted, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // canceling it would exit the process
	l.WipeWhen(interrupted)
	t.Cleanup(func() { must(l.Close()) })
	if *binaryFlag == "" {
		must(l.InstallBuilder(t.Context()))
	}
	_, err = os.Stat(filepath.Join(filepath.Dir(l.Bin), buildproto.Binary))
	builds := err == nil
	if !builds {
		fmt.Printf("no project builds an image, because there is no %s next to the binary\n", buildproto.Binary)
	}

	all, r := startHosts(t, l), newReport(t)
	var running sync.WaitGroup
	slots := make(chan struct{}, *jobsFlag)
	for seed := *seedFlag; seed < *seedFlag+*projectsFlag; seed++ {
		p := generate(seed, all.docker.cluster.Registry, builds)
		if *writeFlag != "" {
			writeFiles(filepath.Join(*writeFlag, p.name), p.files)
			writeFiles(filepath.Join(*writeFlag, p.name+"-edited"), p.files)
			writeFiles(filepath.Join(*writeFlag, p.name+"-edited"), p.edits)
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			r.add(runTrial(all, p))
		})
	}
	running.Wait()
	r.print()
}

func TestAProjectDependsOnlyOnItsSeed(t *testing.T) {
	for seed := range uint64(200) {
		a, b := generate(seed, "registry", true), generate(seed, "registry", true)
		if !maps.Equal(a.files, b.files) || !maps.Equal(a.edits, b.edits) || !slices.Equal(a.names, b.names) {
			t.Fatalf("seed %d gives two projects", seed)
		}
	}
}
