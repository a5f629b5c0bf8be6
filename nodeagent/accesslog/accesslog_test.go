package accesslog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// records returns one record for each "SERVICE TEXT" string, with increasing timestamps.
func records(texts ...string) (all []router.AccessRecord) {
	for _, text := range texts {
		service, line, _ := strings.Cut(text, " ")
		all = append(all, router.AccessRecord{Service: swarm.ServiceID(service), At: time.Now().UnixNano(), Text: []byte(line)})
		time.Sleep(time.Millisecond)
	}
	return all
}

func read(t *testing.T, l *Log, query swarm.LogQuery) string {
	t.Helper()
	var lines []string
	err := l.Read(t.Context(), query, func(line swarm.LogLine) error {
		lines = append(lines, string(line.Text))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(lines, " ")
}

func TestReadFiltersByStackAndService(t *testing.T) {
	l := New(t.TempDir(), slog.New(slog.DiscardHandler))
	start := time.Now()
	if err := l.add(records("shop/web a", "shop/api b", "blog/web c", " d", "shop/web e"), 0); err != nil {
		t.Fatal(err)
	}
	later := time.Now()
	if err := l.add(records("shop/web f", "../../evil g"), 0); err == nil {
		t.Error("add accepted a service name that escapes the log directory")
	}
	for _, tt := range []struct {
		query swarm.LogQuery
		want  string
	}{
		{swarm.LogQuery{Access: []string{""}, Tail: -1}, "a b c d e f"},
		{swarm.LogQuery{Access: []string{"shop"}, Tail: -1, Since: start}, "a b e f"},
		{swarm.LogQuery{Access: []string{"shop/web"}, Tail: -1}, "a e f"},
		{swarm.LogQuery{Access: []string{"shop/web"}, Tail: 2}, "e f"},
		{swarm.LogQuery{Access: []string{"shop"}, Tail: -1, Since: later}, "f"},
		{swarm.LogQuery{Access: []string{"blog", "blog/web", "no", "no/such", "../x"}, Tail: -1}, "c"},
		{swarm.LogQuery{Access: []string{"shop"}}, ""},
	} {
		if got := read(t, l, tt.query); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.query, got, tt.want)
		}
	}
}

// TestFollowEmitsEachRequestOnce includes a service whose first request arrives while following.
func TestFollowEmitsEachRequestOnce(t *testing.T) {
	l := New(t.TempDir(), slog.New(slog.DiscardHandler))
	_ = l.add(records("shop/web a", "shop/web b"), 0)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	lines := make(chan string)
	go func() {
		_ = l.Read(ctx, swarm.LogQuery{Access: []string{"shop"}, Tail: 1, Follow: true}, func(line swarm.LogLine) error {
			lines <- string(line.Text)
			return nil
		})
	}()
	expect := func(want string) {
		t.Helper()
		select {
		case got := <-lines:
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("timed out waiting for %q", want)
		}
	}
	expect("b")
	_ = l.add(records("shop/web c", "blog/web x", "shop/api d"), 0)
	expect("c")
	expect("d")
	_ = l.add(records("shop/web e"), 7)
	expect("gitswarm: dropped 7 access log records on this node: requests arrived faster than they could be logged")
	expect("e")
}

func TestRetentionLimitsSizeAndAge(t *testing.T) {
	dir := t.TempDir()
	l := New(dir, slog.New(slog.DiscardHandler))
	long := strings.Repeat("x", 10000)
	for range 20 {
		var all []router.AccessRecord
		for range 200 {
			all = append(all, router.AccessRecord{Service: "shop/web", At: time.Now().UnixNano(), Text: []byte(long)})
		}
		if err := l.add(all, 0); err != nil {
			t.Fatal(err)
		}
	}
	size := int64(0)
	files, _ := filepath.Glob(filepath.Join(dir, "shop/web/*"))
	for _, name := range files {
		if info, err := os.Stat(name); err == nil {
			size += info.Size()
		}
	}
	if limit := int64(maxFiles*maxFileSize + 1<<20); size > limit || size < maxFileSize {
		t.Errorf("log size %d is out of range; files: %v", size, files)
	}

	if err := l.prune(time.Now().Add(retention + time.Hour)); err != nil {
		t.Fatal(err)
	}
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		t.Errorf("%v still exists after the retention period", entries)
	}
	if err := l.add(records("shop/web again"), 0); err != nil || read(t, l, swarm.LogQuery{Access: []string{"shop"}, Tail: -1}) != "again" {
		t.Errorf("write after prune was lost: %v", err)
	}
}

func TestPollingContinuesAfterError(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := New(dir, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		done, n := make(chan error), 0
		go func() {
			done <- l.Keep(ctx, func() ([]router.AccessRecord, int, error) {
				if n++; n%2 == 1 {
					return nil, 0, errors.New("the router is replaced")
				}
				return records(fmt.Sprint("shop/web ", n)), 0, nil
			})
		}()
		time.Sleep(4*pollInterval + pollInterval/2) // a poll without records is followed by a longer wait
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if got := read(t, l, swarm.LogQuery{Access: []string{"shop"}, Tail: -1}); got != "2 4" {
			t.Errorf("got %q, want records 2 and 4", got)
		}
	})
}
