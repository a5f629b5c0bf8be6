package operations

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	domainSuffix  = ".test"
	visitInterval = 100 * time.Millisecond
	queueTimeout  = 200 * time.Millisecond // shorter than the start of a web service, so that the proxy hides no gap
)

// serverError is the response 500 from a service.
type serverError struct {
	service string
	partial bool // other replicas of the service work
}

func (e serverError) Error() string { return "500 from " + e.service }

// visitor is a client that keeps requesting domains, from each node in turn.
type visitor struct {
	served   map[string]string // the service that answered for each domain before the visits began
	failures map[string]error  // the first for each domain; read only after leave
	leave    func()
}

func startVisitor(c cluster, nodes []string, served map[string]string) *visitor {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	v := &visitor{served: served, failures: map[string]error{}, leave: func() { cancel(); running.Wait() }}
	running.Go(func() {
		ticker := time.NewTicker(visitInterval)
		defer ticker.Stop()
		for i := 0; len(v.failures) < len(served); i++ {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				v.visit(c, nodes[i%len(nodes)])
			}
		}
	})
	return v
}

func (v *visitor) visit(c cluster, node string) {
	for domain := range v.served {
		if v.failures[domain] != nil {
			continue
		}
		_, err := c.request(node, domain, "")
		// While the old replicas serve, the new ones get a share of the requests, by which they are judged.
		if response, _ := errors.AsType[serverError](err); err != nil && !response.partial {
			v.failures[domain] = fmt.Errorf("at %s on %s: %w", time.Now().Format("04:05.0"), node, err)
		}
	}
}

// domains returns the service that has each domain of production.
func (r repository) domains() map[string]string {
	all := map[string]string{}
	for name, s := range r.services() {
		if s.has("web") && s.has("domain") {
			all[s["domain"]+domainSuffix] = name
		}
	}
	return all
}

// moveDomain gives a domain to one service, and takes it from all others.
func (r repository) moveDomain(domain string, to service) {
	for _, s := range r.services() {
		if s["domain"] == domain {
			delete(s, "domain")
		}
	}
	to["domain"] = domain
}

// answer returns the service that answers for a domain on all nodes.
func (w *world) answer(domain string) (service string, err error) { return w.answerWith(domain, "") }

func (w *world) answerWith(domain, password string) (service string, err error) {
	for _, node := range w.nodes {
		got, err := w.cluster.request(node, domain, password)
		if err != nil {
			return "", fmt.Errorf("%s: %w", node, err)
		}
		if service != "" && got != service {
			return "", fmt.Errorf("both %s and %s answer", service, got)
		}
		service = got
	}
	return service, nil
}

// checkDomains judges the requests of the step, and begins those of the next.
func (w *world) checkDomains() {
	w.visitor.leave()
	for _, domain := range sortedKeys(w.visitor.served) {
		w.checkRequests(domain, w.visitor.served[domain])
	}
	w.checkErrors()
	served, domains := map[string]string{}, w.git.domains()
	for _, domain := range sortedKeys(domains) {
		got, err := "", error(nil)
		isRight := func() bool { got, err = w.answer(domain); return got == domains[domain] }
		deployed := w.unhealthy() == "" && w.count(domains[domain]) > 0
		if !w.applies("domain", skipIf(!deployed, "the commit is not deployed")) {
			got, err = w.answer(domain)
		} else if delete(w.withdrawn, domain); !w.soon(isRight) {
			w.fail("domain", "%s belongs to %s, but the response is %q (%v)", domain, domains[domain], got, err)
		}
		if err == nil {
			served[domain] = got
		}
	}
	w.visitor = startVisitor(w.cluster, slices.Clone(w.nodes), served)
}

// rollingSteps are the steps that replace a web service without taking it down. A manual rollback may
// return to a revision without the domain, and a node whose daemon restarts keeps its old backends.
var rollingSteps = list(`commit, deploy, force-push, approve, restart, retry, release, var set, var import, var rm,
	secret set, canary promote, stack expedite, stack resume`)

func (w *world) checkRequests(domain, service string) {
	receiver := w.git.domains()[domain]
	switchedOff := func(o observation) bool {
		s := o.service(receiver)
		return o.stack(stackOf(receiver)).Stopped != nil || s.Scaled && s.Replicas.Of == 0
	}
	rolls := slices.Contains(rollingSteps, w.label) || w.isPreviewStep()
	if w.label == "rollback" {
		now, _ := w.answer(domain)
		rolls = now == service
	}
	if w.applies("requests", skipIf(!rolls, "the step is not a rolling update"),
		skipIf(w.withdrawn[domain], "a commit removed the domain"), w.before.skipUnlessAtRest(stackOf(service)),
		skipIf(switchedOff(w.before), "the user stopped the receiver"),
		skipIf(w.overlap != nil, "another command ran meanwhile"), w.skipUnlessPlaceable(),
	) && w.visitor.failures[domain] != nil {
		w.fail("requests", "%s served %s, and a request failed %v", service, domain, w.visitor.failures[domain])
	}
}

// failingDomains returns the service of each domain that responds with 500.
func (w *world) failingDomains() map[string]string {
	failing := map[string]string{}
	for _, commit := range w.commits {
		for domain := range commit.domains() {
			_, err := w.answer(domain)
			if response, is := errors.AsType[serverError](err); is {
				failing[domain] = response.service
			}
		}
	}
	return failing
}

// checkErrors verifies that a release that responds with 500 is not called healthy, and keeps no domain that worked.
func (w *world) checkErrors() {
	if !slices.ContainsFunc(slices.Concat(w.before.running, w.running), container.returns500) && !strings.Contains(w.inputsOfAll(), "tag:500") {
		return
	}
	failing := w.failingDomains()
	w.applies("errors")
	for _, domain := range sortedKeys(failing) {
		if stack := stackOf(failing[domain]); w.atRest(stack) {
			w.fail("errors", "%s is shown as healthy, but %s returns 500", stack, domain)
		}
	}
	for _, domain := range sortedKeys(w.visitor.served) {
		service := w.visitor.served[domain]
		switchedOff := (w.label == "scale" || w.label == "stop") && w.count(service) == 0
		if w.applies("errors rolled back", skipIf(w.label == "rollback", "the user chose the revision"),
			skipIf(switchedOff, "the user stopped the service that worked")) && failing[domain] != "" {
			w.fail("errors rolled back", "%s served %s, and now %s returns 500", service, domain, failing[domain])
		}
	}
}

// checkAwaited verifies, at the moment at which --wait has exited with 0, that no domain of a stack returns 500.
// If services are given, the command has only waited for those.
func (w *world) checkAwaited(stack string, services ...string) {
	if !slices.ContainsFunc(w.cluster.containers(), container.returns500) {
		return
	}
	w.applies("errors")
	for domain, service := range w.failingDomains() {
		if stackOf(service) == stack && (len(services) == 0 || slices.Contains(services, service)) {
			w.fail("errors", "--wait exited with 0, but %s returns 500 from %s", domain, service)
		}
	}
}

// noteWithdrawn records the domains that the last push removed.
func (w *world) noteWithdrawn() {
	for domain := range w.previous.domains() {
		w.withdrawn[domain] = w.withdrawn[domain] || w.git.domains()[domain] == ""
	}
}

// webKeys makes a service a web server that is updated and rolled back without downtime.
func webKeys(s service, keys object) {
	if !s.has("web") {
		return
	}
	keys["deploy"].(object)["update_config"] = object{"monitor": "100ms", "order": "start-first"}
	keys["environment"].(object)["WEB"] = "on"
	if s.has("domain") {
		if !s.has("volume") { // start-first is its default
			keys["deploy"].(object)["update_config"] = object{"monitor": "100ms"}
		}
		host := "http://" + s["domain"] + suffix + domainSuffix
		keys["x-gitswarm"].(object)["http"] = object{"host": host, "port": 8000, "queue_timeout": queueTimeout.String()}
	}
}
