package differential

import (
	"errors"
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var (
	exchanges   = flag.Uint64("exchanges", 0, "number of exchanges; 0 skips the comparison")
	firstSeed   = flag.Uint64("seed", 1, "seed of the first exchange; the others count up from it")
	only        = flag.String("scenario", "", "skip the exchanges of all other scenarios")
	showSplits  = flag.Bool("splits", false, "list the exchanges on whose outcome the references disagree")
	hangTimeout = flag.Duration("hang", 30*time.Second, "time after which an exchange counts as hanging")
)

const (
	laneCount = 12

	// referenceReruns is how often the references must repeat a result before a difference counts.
	referenceReruns = 5

	// referenceTimeout is short, because a reference that hangs only loses its vote on one exchange.
	referenceTimeout = 5 * time.Second
)

func TestRouterAgreesWithNginxAndReverseProxy(t *testing.T) {
	if *exchanges == 0 {
		t.Skip("needs nginx; run make test-differential")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	cert := newCertificate(t)
	var lanes []*lane
	for i := range laneCount {
		l := &lane{name: fmt.Sprintf("lane%02d", i), listener: listen(t), cert: cert.parsed}
		defer l.listener.Close()
		go l.accept()
		lanes = append(lanes, l)
	}
	s := suite{startRouter(t, lanes, cert), startNginx(t, lanes, cert), startGoProxy(t, lanes, cert), newReport()}

	var started atomic.Uint64
	var workers sync.WaitGroup
	for _, l := range lanes {
		workers.Go(func() {
			for n := started.Add(1); n <= *exchanges && !t.Failed(); n = started.Add(1) {
				if e := generate(*firstSeed + n - 1); oneOf(*only, "", e.scenario) {
					if err := s.test(l, e); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	workers.Wait()
	s.report.print(t)
}

type suite struct {
	router, nginx, reverseProxy proxy
	report                      *report
}

// result holds the three trials of an exchange and the verdict.
type result struct {
	router, nginx, reverseProxy *trial
	violations, decisions       []string
	unexplained                 []difference
	unstable                    bool // a difference was dropped because the references did not repeat it
}

func (s suite) test(l *lane, e *exchange) (err error) {
	var r result
	if r.router, err = l.run(s.router, e, *hangTimeout); err != nil {
		return err
	}
	if r.nginx, r.reverseProxy, err = s.runReferences(l, e); err != nil {
		return err
	}
	r.judge()
	// The references have races of their own, and can agree by chance. The router gets no second try.
	for i := 0; i < referenceReruns && len(r.unexplained) > 0; i++ {
		nginx, reverseProxy, err := s.runReferences(l, e)
		if err != nil {
			return err
		}
		again := compare(r.router, nginx, reverseProxy)
		r.unexplained = slices.DeleteFunc(r.unexplained, func(d difference) bool { return !slices.Contains(again, d) })
		r.unstable = len(r.unexplained) == 0
	}
	s.report.add(r)
	return nil
}

func (s suite) runReferences(l *lane, e *exchange) (nginx, reverseProxy *trial, err error) {
	nginx, nginxErr := l.run(s.nginx, forNginx(*e), referenceTimeout)
	reverseProxy, err = l.run(s.reverseProxy, e, referenceTimeout)
	return nginx, reverseProxy, errors.Join(nginxErr, err)
}

func (r *result) judge() {
	for _, invariant := range invariants {
		if invariant.violated(r.router) {
			r.violations = append(r.violations, invariant.violation)
		}
	}
	for _, d := range compare(r.router, r.nginx, r.reverseProxy) {
		if name := decisionFor(r.router, d); name == "" {
			r.unexplained = append(r.unexplained, d)
		} else if !slices.Contains(r.decisions, name) {
			r.decisions = append(r.decisions, name)
		}
	}
}

func (r result) referenceHung() bool { return r.nginx.hung != "" || r.reverseProxy.hung != "" }

func (r result) String() string {
	return fmt.Sprintf("%v\n  gitswarm: %v\n  nginx: %v\n  ReverseProxy: %v", r.router.exchange, r.router, r.nginx, r.reverseProxy)
}
