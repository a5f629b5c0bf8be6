//go:build browser

package page

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/systeminfo"
	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/e2e/page/cluster"
)

// What the page may take, with 200 stacks and 5,000 tasks.
const (
	mostBytes  = 100_000 // sent for the first look at a small cluster
	leastBytes = 20_000
	mostTime   = time.Second
	mostMemory = 150 << 20
)

// counted adds up what a server sends.
type counted struct {
	http.ResponseWriter
	sum *atomic.Int64
}

func (c counted) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c counted) Write(data []byte) (int, error) {
	c.sum.Add(int64(len(data)))
	return c.ResponseWriter.Write(data)
}

// drawn asks for the page anew and waits until a condition holds. It says how long that
// took, and how much processor time: on a busy machine only that tells what the page takes.
func (v *visitor) drawn(condition string) (took, busy time.Duration) {
	v.Helper()
	v.sent.Store(0)
	before, _ := v.process()
	v.do(chromedp.Reload())
	waited, err := chromedp.Run(v.ctx, chromedp.Poll[float64]("("+condition+") && performance.now()", chromedp.WithPollingTimeout(20*time.Second)))
	if err != nil {
		v.Fatal(err)
	}
	after, _ := v.process()
	return time.Duration(waited) * time.Millisecond, after - before
}

// forget has the browser ask for each file as if it had none.
func (v *visitor) forget() {
	v.Helper()
	v.do(chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		if _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); err != nil {
			return err
		}
		_, err := chromedp.Call(ctx, network.SetCacheDisabled, network.SetCacheDisabledParams{CacheDisabled: true})
		return err
	}))
}

func TestTheFirstLookIsSmall(t *testing.T) {
	v := visit(t, cluster.Example(t.Context()))
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	v.forget()
	took, busy := v.drawn(`document.querySelectorAll(".machine i").length > 10`)
	t.Logf("a small cluster: drawn after %v with %v of processor time, %d bytes sent", took, busy, v.sent.Load())
	if sent := v.sent.Load(); sent < leastBytes || sent > mostBytes {
		t.Errorf("%d bytes were sent; want %d at most, and more than %d: else the browser had files already", sent, mostBytes, leastBytes)
	}
}

func TestACrowdIsDrawnAtOnce(t *testing.T) {
	played := cluster.Crowd(40, 200, 5000)
	v := visit(t, played)
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	took, busy := v.drawn(`document.querySelectorAll(".machine i").length === 5000`)
	_, memory := v.process()
	t.Logf("200 stacks, 5,000 tasks: drawn after %v with %v of processor time, %d bytes sent, %d MB in the page's process", took, busy, v.sent.Load(), memory>>20)
	if busy > mostTime || memory > mostMemory {
		t.Errorf("want at most %v and %d MB", mostTime, mostMemory>>20)
	}

	v.press("Show 200 more, healthy and synced")
	v.do(chromedp.Poll[chromedp.Void](`document.querySelectorAll(".stacks tbody tr").length === 200`))
	best := time.Hour
	for i := range 5 { // other programs of the machine take their time, too
		began := time.Now()
		played.Lose(fmt.Sprintf("w%d", i+1))
		v.do(chromedp.Poll[chromedp.Void](fmt.Sprintf(`document.querySelectorAll(".machine.down").length === %d`, i+1)))
		best = min(best, time.Since(began))
	}
	t.Logf("a machine that is lost shows after %v", best)
	if best > time.Second {
		t.Errorf("a change shows after %v", best)
	}
}

// process says how much processor time the page's process has had, and how much memory it
// has: its own, and its part of what it shares.
func (v *visitor) process() (busy time.Duration, memory int64) {
	v.Helper()
	info, err := chromedp.CallBrowser(v.ctx, systeminfo.GetProcessInfo, cdp.Empty{})
	if err != nil {
		v.Fatal(err)
	}
	for _, process := range info.ProcessInfo {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", process.ID))
		if err != nil || process.Type != "renderer" {
			continue
		}
		_, rest, _ := strings.Cut(string(data), "\nPss:")
		var kilobytes int64
		if _, err := fmt.Sscan(rest, &kilobytes); err == nil && kilobytes<<10 > memory {
			busy, memory = time.Duration(process.CPUTime*float64(time.Second)), kilobytes<<10
		}
	}
	if memory == 0 {
		v.Fatalf("none of the browser's %d processes is the page's", len(info.ProcessInfo))
	}
	return busy, memory
}
