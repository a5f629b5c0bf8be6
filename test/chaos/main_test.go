package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
)

func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	os.Exit(m.Run())
}

// The seed has good and bad releases, outages, a pause and two reboots.
func TestOneNodeSurvivesASeed(t *testing.T) {
	if testing.Short() {
		t.Skip("takes about a minute")
	}
	privileges.Require(t, privileges.Containers)
	o, err := parseOptions(strings.Fields("-seed 41 -nodes 1 -recovery 3m"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	interrupted, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // cancelling it would exit the process
	if err := runSeeds(interrupted, o, t.Output()); err != nil {
		t.Fatal(err)
	}
}

func TestRepeatCommandRoundTrips(t *testing.T) {
	want, err := parseOptions(strings.Fields("-v -scenario data -seed 9 -nodes 3 -duration 5s -binary main.go -upgrade-from run.go -without kill,scale"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	got, err := parseOptions(strings.Fields(want.repeatCommand(job{dataScenario, 9, 3}))[3:], t.Output())
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
}

func TestInvalidOptionsAreRejected(t *testing.T) {
	for _, args := range []string{"-nodes 0", "-nodes 1,", "-nodes 100", "-duration 0s", "-binary absent", "-without typo", "-jobs 0", "-scenario typo", "-scenario data -nodes 2", "7"} {
		if _, err := parseOptions(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s was accepted", args)
		}
	}
}
