package nodeagent

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// logErrorPollInterval is how often log forwarding is checked for errors. Shorter outages are not
// worth reporting.
const logErrorPollInterval = 5 * time.Second

// watchLogErrors copies log forwarding errors into the status of the affected tasks.
func (a *Agent) watchLogErrors(ctx context.Context) error {
	for sleep.For(ctx, logErrorPollInterval) == nil {
		problems := a.runtime.LogTroubles()
		for _, w := range a.everyone() {
			w.setLogError(problems[w.id])
		}
	}
	return nil
}

func (w *worker) setLogError(problem string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.Log != problem {
		w.seen.Log = problem
		poke(w.wake)
	}
}
