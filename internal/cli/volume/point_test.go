//go:build unix

package volume

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/swarm"
)

var start = time.Date(2026, 1, 8, 12, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }

// run runs a volume or backup command against a handler, and returns its output and error as one text.
func run(t *testing.T, handler http.Handler, args ...string) string {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	defer server.Close()
	var out strings.Builder
	app := &cli.App{Host: "unix://" + socket, Stdout: &out, Stderr: &out}
	cmd := Command(app)
	if args[0] == "backup" {
		cmd = BackupCommand(app)
	}
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(args[1:])
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		out.WriteString("error: " + err.Error())
	}
	return out.String()
}

// shopWithChanges has a recovery window from minute 0 until now, and the changes c-1 to c-7.
func shopWithChanges() (*fakecluster.Cluster, http.Handler) {
	cluster := fakecluster.New(1)
	cluster.BackUpContinuously("shop", [2]time.Time{start, time.Now()})
	cluster.BackUpContinuously("web")
	part := func(stack swarm.StackName, outcome changelog.Outcome, touched time.Time) *changelog.Part {
		return &changelog.Part{Stack: stack, Key: string(stack), Rollout: 9, Touched: touched, State: changelog.State{Outcome: outcome}}
	}
	add := func(kind changelog.Kind, commit string, began int, parts ...*changelog.Part) {
		revision := swarm.NewRevision("main", commit+strings.Repeat("0", 40-len(commit)))
		cluster.AddChange(changelog.Change{Kind: kind, Revision: revision, Summary: "drop orders", Began: minute(began), Parts: parts})
	}
	add(changelog.Commit, "aaaaaaa1", 1, part("shop", changelog.Succeeded, minute(3)), part("web", changelog.Succeeded, minute(2)))
	add(changelog.Variables, "aaaaaaa1", 5, part("shop", changelog.Succeeded, minute(6)))
	add(changelog.Commit, "bbbbbbb", 10, part("shop", changelog.Failed, time.Time{}))
	add(changelog.Retry, "bbbbbbb", 12, part("shop", changelog.RolledBack, minute(13)))
	add(changelog.Retry, "bbbbbbb", 15, part("shop", changelog.Succeeded, minute(16)))
	add(changelog.Commit, "aaaaaaa2", 20, part("shop", changelog.Succeeded, time.Time{}))
	add(changelog.Commit, "ccccccc", 30, part("shop", changelog.Waiting, time.Time{}))
	return cluster, cluster.Server(slog.New(slog.DiscardHandler)).Handler()
}

func TestBeforeSelectsTheFirstTouchOfAChange(t *testing.T) {
	_, api := shopWithChanges()
	at := func(n int) string { return "began to deploy at " + control.FormatMoment(minute(n), time.Now()) }
	for before, want := range map[string][]string{
		"c-1":      {at(2), "the writes to shop/data from " + control.FormatMoment(minute(2), time.Now()), "gitswarm volume undo shop/data", "gitswarm rollback shop"},
		"aaaaaaa1": {"change c-1 (drop orders) " + at(2) + "\nnote: the migrations of shop do not run"},
		"bbbbbbb":  {at(13), "3 times; c-4 is the first attempt"},
		"c-5":      {at(16)},
		"c-6":      {at(20)}, // an earlier release has recorded it
		"c-3":      {"error: ", "deployed nothing"},
		"ccccccc":  {"error: ", "c-7 (waiting) has deployed nothing"},
		"aaaaaaa":  {"error: ", "several commits"},
		"c-99":     {"error: ", "no change or deployed commit"},
		"":         {"error: ", "is empty"},
	} {
		got := run(t, api, "volume", "restore", "shop/data", "--dry-run", "--before", before)
		if slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(got, text) }) {
			t.Errorf("--before %q: got %q, want %q", before, got, want)
		}
	}
}

func TestRestoreTakesTheMomentThatItHasShown(t *testing.T) {
	local := start.Add(time.Second / 4).Local().Format("2006-01-02 15:04:05.99")
	for _, flags := range [][]string{{"--at", "10m"}, {"--at", local}, {"--at", "2026-01-08T15:30:00.25Z"}, {"--before", "bbbbbbb"}} {
		cluster, api := shopWithChanges()
		got := run(t, api, append([]string{"volume", "restore", "shop/data"}, flags...)...)
		if len(cluster.Operations) != 1 {
			t.Fatalf("%q: got %q and the operations %q", flags, got, cluster.Operations)
		}
		operation := strings.Fields(cluster.Operations[0])
		restored, err := time.Parse(time.RFC3339Nano, operation[5])
		shown := operation[3] + ", as of " + control.FormatMoment(restored, time.Now())
		if err != nil || !strings.Contains(got, shown) || strings.HasSuffix(flags[1], ".25") && restored.Nanosecond() != 25e7 {
			t.Errorf("%q: got %q for the operation %q", flags, got, operation)
		}
		if skips := strings.HasSuffix(cluster.Operations[0], "migrations: false"); skips != (flags[0] == "--before") {
			t.Errorf("%q: got the operation %q; only --before must skip the migrations", flags, operation)
		}
	}
}

func TestFromNamesAVolumeOrItsStack(t *testing.T) {
	_, api := shopWithChanges()
	for _, from := range []string{"shop/data", "shop"} {
		got := run(t, api, "volume", "restore", "web/data", "--from", from, "--before", "c-5", "--dry-run")
		if !strings.Contains(got, " of shop/data, as of ") || strings.Contains(got, "the writes to") {
			t.Errorf("--from %s: got %q", from, got)
		}
	}
}

func TestAnOlderDaemonIsNeverAskedToRestoreWithoutThePoint(t *testing.T) {
	for _, code := range []int{http.StatusNotFound, http.StatusUnprocessableEntity} {
		older := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPost && (!strings.Contains(string(body), `"at"`) || !strings.HasSuffix(r.URL.Path, "/plan")) {
				t.Errorf("after status %d, the client sent %s %s", code, r.URL, body)
			}
			w.WriteHeader(code)
		})
		if got := run(t, older, "volume", "restore", "shop/data", "--at", "10m"); !strings.HasPrefix(got, "error: ") {
			t.Errorf("after status %d: got %q", code, got)
		}
	}
}

func TestWindowsAreListedButNotDownloaded(t *testing.T) {
	_, api := shopWithChanges()
	const id = "window-20260108-120000-a1"
	period := "any time from " + control.FormatMoment(start, time.Now())
	for command, want := range map[string]string{
		"backup ls shop/data":                       period,
		"backup ls shop -o json":                    `"from": "2026-01-08T12:00:00Z"`,
		"volume inspect shop/data":                  period,
		"backup download shop/data " + id + " -o -": "not a single file",
		"volume open shop/data --before c-7":        "deployed nothing",
		"volume restore shop/ --before c-7":         "deployed nothing",
		"volume restore shop/ 1 --at 10m":           "both a backup and a point in time",
	} {
		if got := run(t, api, strings.Fields(command)...); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
	response := httptest.NewRecorder()
	if api.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/v1/volumes/backups", nil)); strings.TrimSpace(response.Body.String()) != "[]" {
		t.Errorf("an older client gets the backups %s", response.Body)
	}
}
