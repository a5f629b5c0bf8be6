package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/api"
)

// TestNoRequestFailsWhileAServiceRollsOverManyNodes asks a service of seven in
// every way while all of it is replaced, one replica at a time: by its name from
// a container, by its published port on every node from outside, with new
// connections and with kept ones. No replica is connected to once it was asked to
// stop: it would end with code 7.
func TestNoRequestFailsWhileAServiceRollsOverManyNodes(t *testing.T) {
	r := rolling{cluster: calm(t), linger: "0s"}
	r.push("v1", "stop-first")
	for i := range times(t, "GITSWARM_SOAK_ROLLOUTS", 4) {
		r.linger = []string{"0s", "200ms"}[i/2%2] // most servers end at once; one that lingers notices who connects late
		r.underLoad([]string{"v2", "v1"}[i%2], []string{"stop-first", "start-first"}[i%2])
		if t.Failed() {
			t.Fatalf("in rollout %d", i+1)
		}
	}
}

// rollingPort is where the service of a rolling is published.
const rollingPort = 8080

// rolling is a service that is replaced again and again, with two callers beside.
type rolling struct {
	*cluster

	linger string // how long a replica serves after its stop signal
}

// push commits a version of the service and waits until it is healthy.
func (r rolling) push(tag, order string) {
	r.t.Helper()
	text := fmt.Sprintf(`services:
  web:
    image: %[1]s/app:%[2]s
    environment: {APP_LINGER: %[5]s}
    stop_grace_period: 5s
    ports: ["%[4]d:8080"]
    healthcheck: {test: ["CMD", "/app", "health"], interval: 5s, timeout: 2s, start_period: 10s, start_interval: 300ms}
    deploy: {replicas: 7, update_config: {order: %[3]s, monitor: 0s}}
  caller:
    image: %[1]s/app:v1
    stop_grace_period: 1s
    deploy: {replicas: 2, update_config: {monitor: 0s}}
`, r.Registry, tag, order, rollingPort, r.linger)
	must(r.t, r.repo.Write(map[string]string{"shop/compose.yaml": text}))
	commit, err := r.repo.Push("web: " + tag + " " + order)
	must(r.t, err)
	r.on(r.leader(), 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
}

// underLoad is push while everybody asks.
func (r rolling) underLoad(tag, order string) {
	r.t.Helper()
	leader := r.leader()
	visits := r.Visit(r.t.Context(), rollingPort)
	over := make(chan struct{})
	var asking sync.WaitGroup
	for slot, tool := range []string{"visit", "stay"} {
		asking.Go(func() { r.ask(leader, order, slot+1, tool, over) })
	}
	began := time.Now()
	r.push(tag, order)
	close(over)
	asking.Wait()

	answered, failed, first := visits.Leave()
	r.t.Logf("%s: seven replicas in %s; %d requests from outside", order, time.Since(began), answered)
	if failed > 0 || answered < 50 {
		r.t.Errorf("%s, from outside: %d requests failed and %d were answered: %v", order, failed, answered, first)
	}
	for _, task := range r.tasks("shop/web") {
		if task.Exit != nil && *task.Exit != 0 {
			r.t.Errorf("%s, %s ended with code %d, want 0: %s", order, task.ID, *task.Exit, task.Message)
		}
	}
}

// ask asks the service from a caller, and once more when the rollout is over.
func (r rolling) ask(leader *lab.Host, order string, slot int, tool string, over <-chan struct{}) {
	for done := false; !done; {
		select {
		case <-over:
			done = true
		default:
		}
		said, exit := leader.Run(r.t.Context(), "exec", fmt.Sprintf("shop/caller.%d", slot), "--", "/app", tool, "http://web:8080/", "2s")
		if exit != 0 || strings.HasPrefix(said, "0 ") {
			r.t.Errorf("%s, from a container by %s: %s", order, tool, said)
			return
		}
	}
}

// tasks lists a service's tasks, those that have ended too.
func (c *cluster) tasks(service string) (tasks []api.Task) {
	c.t.Helper()
	must(c.t, json.Unmarshal([]byte(c.on(c.leader(), 0, "ps", "-a", service, "-o", "json")), &tasks))
	return tasks
}

// TestACheckOfANetworkNamesThePortThatAFirewallDrops asks a manager that does not
// lead, about containers on hosts that have no manager.
func TestACheckOfANetworkNamesThePortThatAFirewallDrops(t *testing.T) {
	c := calm(t)
	asked, from, to := c.others(c.leader())[0], c.Hosts[3], c.Hosts[4]
	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web: {image: "%[1]s/app:v1", stop_grace_period: 1s, deploy: {placement: {constraints: ["node.hostname==%[2]s"]}, update_config: {monitor: 0s}}}
  db: {image: "%[1]s/app:v1", stop_grace_period: 1s, deploy: {placement: {constraints: ["node.hostname==%[3]s"]}, update_config: {monitor: 0s}}}
`, c.Registry, from.Name, to.Name)}))
	commit, err := c.repo.Push("shop: begin")
	must(t, err)
	c.on(asked, 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
	// Without a health check or a monitor period, the rollout can end before db listens, and before
	// the other node has its address.
	c.untilPrints(asked, "shop/web can reach shop/db", "network", "check", "shop/web", "shop/db", "--port", "8080")
	t.Log("\n" + c.on(asked, 0, "network", "check", "shop/web", "shop/db", "--port", "8080"))
	must(t, to.Silence(23770))
	must(t, to.Silence(23771))
	defer func() { must(t, to.Heal()) }()
	said := c.on(asked, 1, "network", "check", "shop/web", "shop/db", "--port", "8080")
	t.Log("\n" + said)
	if want := fmt.Sprintf("→ open 23770/udp and 23771/udp in every firewall between %s and %s", from.Name, to.Name); !strings.Contains(said, want) {
		t.Errorf("it does not say %q", want)
	}
}

// TestANameAnswersWithWhatIsHealthyNow asks on another machine for the replicas of a
// service, of which each turns unhealthy after a while and is replaced. The log says
// how soon the name follows.
func TestANameAnswersWithWhatIsHealthyNow(t *testing.T) {
	const well = 6 * time.Second // longer than the rollout
	c := calm(t)
	asked, other := c.Hosts[3], c.Hosts[4]
	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  caller: {image: "%[1]s/app:v1", stop_grace_period: 1s, deploy: {placement: {constraints: ["node.hostname==%[2]s"]}, update_config: {monitor: 0s}}}
  web:
    image: %[1]s/app:v1
    environment: {APP_UNHEALTHY: %[4]s}
    stop_grace_period: 1s
    healthcheck: {test: ["CMD", "/app", "health"], interval: 100ms, timeout: 2s, retries: 1, start_period: 1m, start_interval: 100ms}
    deploy: {placement: {constraints: ["node.hostname==%[3]s"]}, restart_policy: {delay: 0s}, update_config: {monitor: 0s}}
`, c.Registry, asked.Name, other.Name, well)}))
	commit, err := c.repo.Push("shop: web turns unhealthy")
	must(t, err)
	c.on(c.leader(), 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
	asking, came, left := time.Now(), map[string]time.Time{}, map[string]time.Time{}
	c.until("two replicas have come and gone", func() bool {
		said, exit := c.leader().Run(t.Context(), "exec", "shop/caller", "--", "/app", "lookup", "tasks.web.") // with a dot at its end no other domain is tried while nobody is healthy
		now := time.Now()
		if exit != 0 && !strings.Contains(said, "no such host") {
			return false
		}
		for ip := range came {
			if left[ip].IsZero() && !strings.Contains(said, ip) {
				left[ip] = now
			}
		}
		for ip := range strings.FieldsSeq(said) {
			if _, known := came[ip]; !known && strings.HasPrefix(ip, "10.") {
				came[ip] = now
			}
		}
		return len(left) >= 2
	})
	for _, task := range c.tasks("shop/web") {
		if len(task.IPs) != 1 || task.Started == nil || left[task.IPs[0]].IsZero() {
			continue
		}
		t.Logf("%s: the name lost it %s after it turned unhealthy", task.ID, left[task.IPs[0]].Sub(task.Started.Add(well)))
		if task.Started.After(asking) {
			t.Logf("%s: the name had it %s after its start", task.ID, came[task.IPs[0]].Sub(*task.Started))
		}
	}
}
