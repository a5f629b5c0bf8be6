package main

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestOnlyAcknowledgedRowsCanBeMissing(t *testing.T) {
	if got := missingRows([]int{1, 2, 4, 6}, []int{5, 4, 3, 1}); !slices.Equal(got, []int{2, 6}) {
		t.Errorf("missing %v, want [2 6]", got)
	}
}

func TestTwoWritersDetectsSharedWritableMount(t *testing.T) {
	type process struct{ namespace, mount string }
	const writable = "0:50 /volumes/data " + dataDir + " rw,relatime"
	for name, test := range map[string]struct {
		second process
		want   int
	}{
		"another container":     {process{"mnt:[2]", writable}, 1},
		"the same container":    {process{"mnt:[1]", writable}, 0},
		"a process that exited": {process{"", writable}, 0},
		"a reader":              {process{"mnt:[2]", "0:50 /volumes/data " + dataDir + " ro,relatime"}, 0},
		"another node":          {process{"mnt:[2]", "0:51 /volumes/data " + dataDir + " rw"}, 0},
		"files set aside":       {process{"mnt:[2]", "0:50 /volumes/.aside/data " + dataDir + " rw"}, 0},
		"the daemon":            {process{"mnt:[2]", "0:50 / /var/lib/gitswarm rw"}, 0},
	} {
		proc := t.TempDir()
		for i, p := range []process{{"mnt:[1]", writable}, test.second} {
			dir := filepath.Join(proc, strconv.Itoa(i+1))
			err := errors.Join(os.MkdirAll(dir+"/ns", 0o700), os.WriteFile(dir+"/mountinfo", []byte("7 6 "+p.mount+" - tmpfs tmpfs rw\n"), 0o600))
			if p.namespace != "" {
				err = errors.Join(err, os.Symlink(p.namespace, dir+"/ns/mnt"))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := twoWriters(proc); len(got) != test.want {
			t.Errorf("%s: found %v, want %d pairs", name, got, test.want)
		}
	}
}

// pageWith returns the status of a healthy five-node cluster with the given JSON fields overridden.
func pageWith(t *testing.T, fields string) *statusPage {
	t.Helper()
	var p statusPage
	const healthy = `{"nodes": {"well": 5, "of": 5}, "sources": [{"head": "main@sha1:abc"}], "stacks": [
		{"name": "shop", "runtime": "healthy", "sync": "synced"}, {"name": "ledger", "runtime": "healthy", "sync": "synced"}]}`
	if err := errors.Join(json.Unmarshal([]byte(healthy), &p), json.Unmarshal([]byte("{"+fields+"}"), &p)); err != nil {
		t.Fatal(err)
	}
	return &p
}

func TestPathIsReportedReachableUnlessStatusWarns(t *testing.T) {
	for fields, want := range map[string]bool{
		``: true,
		`"problems": [{"kind": "GIT", "subject": "src-1"}]`:                          true,
		`"problems": [{"kind": "FAIL", "subject": "shop"}]`:                          true,
		`"problems": [{"kind": "DOWN", "subject": "ledger"}]`:                        true,
		`"problems": [{"kind": "NODE", "subject": "n4"}], "nodes": {"well": 4}`:      true,
		`"problems": [{"kind": "NODE", "subject": "n4"}], "nodes": {"well": 3}`:      false,
		`"problems": [{"kind": "NODE", "subject": "n2"}]`:                            false,
		`"problems": [{"kind": "NODE", "subject": "n4", "text": "cannot reach n2"}]`: false,
		`"problems": [{"kind": "NODE", "subject": "3 nodes"}]`:                       false,
		`"problems": [{"kind": "DENY", "subject": "shop"}]`:                          false,
		`"problems": [{"kind": "OTHER", "subject": "network"}]`:                      false,
		`"stacks": [{"name": "shop", "runtime": "unknown"}]`:                         false,
		`"leaderless": {"text": "quorum lost"}`:                                      false,
	} {
		if got := pageWith(t, fields).reportsReachable(webStack, "n2"); got != want {
			t.Errorf("with %s: reportsReachable = %t, want %t", fields, got, want)
		}
	}
}

func TestUnreportedOutageFailsAfterGracePeriod(t *testing.T) {
	// Each character describes one second:
	//
	//   - "x": the path is broken but reported as reachable
	//   - "f": like "x", and a new fault occurs
	//   - "r": the path is broken and reported as broken
	//   - ".": the path works
	//   - " ": no round is run
	for rounds, want := range map[string]bool{
		"xxxxx": false, "xxxxxx": true, "x  x  x": true, "x      x": false,
		"xxx.xxxx": false, "xxxrxxxx": false, "xxxxfxxxx": false, "xxxxfxxxxx": true, "rrrrrrrr": false,
	} {
		var checker statusChecker
		var fault time.Time
		violated := false
		for i, letter := range rounds {
			now := round{began: time.Unix(int64(i), 0), status: pageWith(t, ""), broken: map[path]error{{"n1", webStack, viaPort}: io.EOF}}
			switch letter {
			case ' ':
				continue
			case 'f':
				fault = now.began
			case 'r':
				now.status = pageWith(t, `"stacks": [{"name": "shop", "runtime": "down"}]`)
			case '.':
				now.broken = nil
			}
			violated = len(checker.observe(now, fault)) > 0 || violated
		}
		if violated != want {
			t.Errorf("%q: violated %t, want %t", rounds, violated, want)
		}
	}
}

func TestRecoveryRequiresReportedVersion(t *testing.T) {
	const rolledBack = `"stacks": [{"name": "shop", "sync": "rolled-back"}, {"name": "ledger"}]`
	for _, test := range []struct {
		fields, serves string
		broken         map[path]error
		want           bool
	}{
		{"", "v2", nil, true},
		{rolledBack, "v1", nil, true},
		{"", "v1", nil, false},
		{"", "v1 v2", nil, false},
		{rolledBack, "v2", nil, false},
		{"", "v2", map[path]error{{"n3", databaseStack, viaPort}: io.EOF}, false},
		{`"nodes": {"well": 4}`, "v2", nil, false},
		{`"sources": [{"head": "main@sha1:old"}]`, "v2", nil, false},
		{`"stacks": [{"name": "shop", "sync": "rolling"}, {"name": "ledger"}]`, "v2", nil, false},
		{`"leaderless": {}`, "v2", nil, false},
	} {
		now := round{status: pageWith(t, test.fields), broken: test.broken, versions: map[string]bool{}}
		for version := range strings.FieldsSeq(test.serves) {
			now.versions[version] = true
		}
		if reasons := now.unrecovered(5, "abc", release{Web: 2}); (len(reasons) == 0) != test.want {
			t.Errorf("%+v: reasons %q", test, reasons)
		}
	}
}

func TestOnlySimpleSuggestedCommandsAreRun(t *testing.T) {
	p := pageWith(t, `"problems": [{"command": "gitswarm retry shop"}, {"command": "reboot"}, {"command": "gitswarm ps; reboot"}, {}]`)
	if got := p.commands(); !slices.Equal(got, []string{"gitswarm retry shop"}) {
		t.Errorf("commands %q", got)
	}
}
