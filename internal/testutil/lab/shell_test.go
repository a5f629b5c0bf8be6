package lab

import (
	"context"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// A line that ends with & starts its command while the test calls Shell again.
func TestWrapperRunsWhileTheNextShellStarts(t *testing.T) {
	h := &Host{Dir: t.TempDir(), cluster: &Cluster{Bin: "echo"}}
	if _, err := h.writeTools(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var shells sync.WaitGroup
	defer shells.Wait()
	defer cancel()
	shells.Go(func() {
		for ctx.Err() == nil {
			if _, err := h.writeTools(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 20 {
		if text, err := exec.Command("sh", "-c", filepath.Join(h.tools(), "gitswarm")+" up").CombinedOutput(); string(text) != "up\n" {
			t.Errorf("the wrapper printed %q (error %v), want its argument", text, err)
		}
	}
}
