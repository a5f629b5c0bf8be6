package store

import (
	"errors"
	"testing"
)

func TestValuesFromAnOutdatedViewAreRefused(t *testing.T) {
	l := newLog(t)
	seen := l.view().Index()
	l.do(Command{PutGenerated: &PutGenerated{Next: Generated{Stack: "db", Source: "main", Content: "first"}, Seen: seen}})
	for name, c := range map[string]struct {
		put   PutGenerated
		stale bool
	}{
		"the same stack":         {PutGenerated{Next: Generated{Stack: "db", Source: "main"}}, true},
		"a stack that shares":    {PutGenerated{Next: Generated{Stack: "api", Source: "main"}, Shares: true}, true},
		"another environment":    {PutGenerated{Next: Generated{Stack: "api-staging", Source: "staging"}, Shares: true}, false},
		"a preview of that name": {PutGenerated{Next: Generated{Stack: "db", Source: "main", Preview: "pr-1"}, Shares: true}, false},
	} {
		c.put.Next.Content, c.put.Seen = "second", seen
		err := l.try(Command{AcceptStacks: &AcceptStacks{Stacks: []AcceptStack{{Name: c.put.Next.Stack, Generated: &c.put}}}})
		if errors.Is(err, ErrStale) != c.stale {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if got := l.view().Generated("main", "db", ""); got.Content != "first" {
		t.Errorf("stored %+v", got)
	}
	if got := l.view().Generated("main", "db", "pr-2"); got.Content != "" {
		t.Errorf("another preview gets %+v", got)
	}
}
