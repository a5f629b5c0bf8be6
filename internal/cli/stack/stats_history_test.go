package stack

import (
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

func TestStatsTraceTroubleToItsChange(t *testing.T) {
	cluster := fakecluster.New(3)
	services := []fakecluster.Service{{Name: "web", Image: "web", Replicas: 2}, {Name: "db", Image: "db", Replicas: 1}}
	cluster.Run("shop", fakecluster.Commit{ID: "a", Services: services}, 40*24*time.Hour)
	cluster.Run("wiki", fakecluster.Commit{ID: "b", Services: services}, 40*24*time.Hour)
	cluster.Stage("wiki")
	cluster.AddMonth("shop")
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: cluster.Server(slog.New(slog.DiscardHandler)).Handler()}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	t.Cleanup(func() { server.Close() })
	stats := func(environment, args string) string {
		var out strings.Builder
		cmd := statsCommand(&cli.App{Host: "unix://" + socket, Stdout: &out, Stderr: &out, Environment: environment})
		cmd.SetArgs(strings.Fields(args))
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			return "error: " + err.Error()
		}
		return out.String()
	}

	culprits := `c-9 .*variables by Ben: set PAYMENT_URL\n  ! errors of web rose from 0.0% to 14.\d%\n` +
		`c-17 .* by Ana: cache rendered pages\n  ! memory of web rose .*\nc-23 .*\n  ! p95 latency of web rose from 40ms to 800ms\nc-26 `
	for args, want := range map[string]string{
		"--since 30d":                      `SERVICE .*\nshop/web .* OOM kills\)\n(?s:.*)gitswarm stats shop/web --since 30d`,
		"--since 7d --node m1":             `memory +[▁-█]{48}  peak .* of 32.0GiB(?s:.*)shop/db +[▁-█]{20} `,
		"shop --since 30d":                 culprits,
		"shop/web --since 30d":             `a replica .*limit 512.0MiB(?s:.*)OOM kills +!(?s:.*)` + culprits,
		"shop/web --since 13d --until 11d": `memory +[▁-█]+ +[▁-█]+  peak`,
		"shop --since c-9":                 `db +latency and errors +- +- +too little data(?s:.*)web +errors +0.0% +14.\d% +higher`,
		"shop/web --since 1h":              `slowest +web GET /orders/:id: 1.8\d*s on average(?s:.*)failing +web POST /checkout: 126 of 360 requests`,
		"shop/db --since 1h -o json":       `"services": {\s+"db": \[`,

		"shop/web.1 --since 1h":      "error: .* without a replica's number: db",
		"shop --since c-99":          `error: change "c-99" of stack shop not found`,
		"gone --since 1h":            `error: stack "gone" not found`,
		"shop --since 1h --until 2h": "error: the time range does not end after it starts",
		"--since 50d --until 40d":    "error: .* nodes keep 30 days",
		"--node m1":                  "error: .* add --since",
	} {
		got := stats("", args)
		if strings.Count(got, "\n") > 36 && !strings.Contains(args, "json") || !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("stats %s is longer than a screen, or does not match %s:\n%s", args, want, got)
		}
	}
	month := stats("", "shop/web --since 30d")
	if peaks := regexp.MustCompile(`iB at [^,]+`).FindAllString(month, 2); len(peaks) != 2 || peaks[0] != peaks[1] {
		t.Errorf("the same memory peak is shown with two times:\n%s", month)
	}
	for _, args := range []string{"--since 1d", "--since 1d --node m1"} {
		if got := stats("staging", args); !strings.Contains(got, "wiki/db") || strings.Contains(got, "shop") || strings.Contains(got, "disk") {
			t.Errorf("stats %s in staging shows more or less than its stack:\n%s", args, got)
		}
	}
}

func TestEveryPossibleCauseIsListed(t *testing.T) {
	changes := []chart.UsageMarker{
		{Change: "c-1"}, {Change: "c-2"}, {Change: "c-3"}, {Change: "c-4", Regressions: []chart.UsageRegression{{Earliest: "c-2"}}}, {Change: "c-5"},
	}
	for i, want := range []bool{false, true, true, true, false} {
		if mayBeToBlame(changes, i) != want {
			t.Errorf("%s may be to blame: %v, want %v", changes[i].Change, !want, want)
		}
	}
}
