package manager

import (
	"crypto/hmac"
	"crypto/sha256"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/swarm"
)

var stacksFlag = flag.Int("stacks", 10, "number of stacks in the repository for the comment latency test")

// maxCommentLatency is the time allowed between the forge's webhook and the pull request comment on
// an idle machine.
const maxCommentLatency = 5 * time.Second

// The repository has many stacks that the pull request does not touch; `make bench-comment` uses
// 1,000. The limit is compared with CPU time, so that a busy machine does not fail the test.
func TestACommentFollowsTheWebhook(t *testing.T) {
	s := newSite(t)
	forge := s.withForge("github", "pull_requests: {comment: true, forge: github}\n")
	files := make(map[string]string)
	for i := range *stacksFlag {
		files[fmt.Sprintf("app-%d/compose.yaml", i)] = web("1", fmt.Sprintf("    environment: {NUMBER: \"%d\"}\n", i))
	}
	s.push(files)
	s.manager.Announce(s.source)
	s.awaitAllStacks()

	control := httptest.NewServer(api.New(api.Config{Webhooks: s.manager}).UsersHandler())
	defer control.Close()
	var times, cpuTimes []time.Duration
	for number := 1; number <= 5; number++ {
		name := fmt.Sprintf("app-%d", number)
		s.addPull(forge, forgetest.Pull{Number: number}, map[string]string{name + "/compose.yaml": web("2", "")})
		began, before := time.Now(), processorTime()
		s.webhook(control.URL)
		s.waitForComment(forge, number, "replace "+name+"/web", "in 1 stack.")
		times, cpuTimes = append(times, time.Since(began).Round(time.Millisecond)), append(cpuTimes, (processorTime()-before).Round(time.Millisecond))
	}
	t.Logf("webhook to comment, 1 of %d stacks changed: %s; CPU time %s", *stacksFlag+1, times, cpuTimes)
	if median := slices.Sorted(slices.Values(cpuTimes))[len(cpuTimes)/2]; *stacksFlag >= 1000 && median > maxCommentLatency {
		t.Errorf("median CPU time per comment = %s, want at most %s", median, maxCommentLatency)
	}
}

// awaitAllStacks waits until the stacks of stacksFlag, and one more, are healthy.
func (s *site) awaitAllStacks() {
	for began := time.Now(); s.unready() > 0; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > waitTimeout+time.Duration(*stacksFlag)*time.Second {
			s.Fatalf("%d stacks are not healthy", s.unready())
		}
	}
}

// unready returns the number of stacks that are not yet healthy at their head revision.
func (s *site) unready() (n int) {
	stacks := s.config.Store.View().Stacks()
	for _, record := range stacks {
		if record.Rollout.Phase != swarm.PhaseHealthy || record.Healthy != record.Head {
			n++
		}
	}
	return n + max(0, *stacksFlag+1-len(stacks))
}

// webhook sends a signed pull request webhook, as the forge would.
func (s *site) webhook(control string) {
	s.Helper()
	secret, err := s.manager.WebhookSecret(s.source)
	must(s.T, err)
	const body = `{"action": "opened"}`
	sum := hmac.New(sha256.New, []byte(secret))
	sum.Write([]byte(body))
	request, err := http.NewRequestWithContext(s.Context(), http.MethodPost, control+"/v1/webhooks/"+string(s.source), strings.NewReader(body))
	must(s.T, err)
	request.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", sum.Sum(nil)))
	request.Header.Set("X-GitHub-Event", "pull_request")
	resp, err := s.client.RoundTrip(request)
	must(s.T, err)
	if resp.Body.Close(); resp.StatusCode != http.StatusOK {
		s.Fatalf("webhook returned %s, want 200", resp.Status)
	}
}
