package logsearch

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestTailCountsTheLinesOfEachReplica(t *testing.T) {
	lines := []swarm.LogLine{
		{Task: "shop/web.1.old", Node: "a", Text: []byte("moved")},
		{Task: "shop/web.2.one", Node: "a", Text: []byte("quiet")},
		{Task: "shop/agent.old", Node: "a", Text: []byte("restarted")},
		{Task: "shop/agent.new", Node: "a", Text: []byte("agent-a")},
		{Task: "shop/agent.one", Node: "b", Text: []byte("agent-b")},
		{Task: "shop/web.1.new", Node: "b", Text: []byte("very"), Part: true},
		{Task: "shop/web.1.new", Node: "b", Text: []byte("long")},
	}
	for count, want := range map[int]string{
		0:  "followed",
		1:  "quiet agent-a agent-b very long followed",
		2:  "moved quiet restarted agent-a agent-b very long followed",
		-1: "moved quiet restarted agent-a agent-b very long followed",
	} {
		var got []string
		tail := NewTail(count, func(line swarm.LogLine) error {
			got = append(got, string(line.Text))
			return nil
		})
		for _, line := range lines {
			_ = tail.Take(line)
		}
		_ = tail.Flush()
		_ = tail.Take(swarm.LogLine{Task: "shop/web.1.new", Text: []byte("followed")})
		if strings.Join(got, " ") != want {
			t.Errorf("tail %d: got %q, want %q", count, got, want)
		}
	}
}

func TestLargeTailLosesNoLineAndHoldsFew(t *testing.T) {
	const total = 200
	emitted, text := 0, make([]byte, 1<<20)
	tail := NewTail(total, func(swarm.LogLine) error { emitted++; return nil })
	for taken := 1; taken <= total; taken++ {
		if _ = tail.Take(swarm.LogLine{Task: "shop/web.1.a", Text: text}); (taken-emitted)*len(text) > maxHeldBytes {
			t.Fatalf("%d lines of 1 MiB are held", taken-emitted)
		}
	}
	if _ = tail.Flush(); emitted != total {
		t.Errorf("got %d lines, want %d", emitted, total)
	}
}
