package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

// Keyspace is a stack's usage of the key-value store. The counters are those of one manager since
// its daemon started.
type Keyspace struct {
	Stack    string    `json:"stack"`
	Deployed bool      `json:"deployed" doc:"false if the stack was removed or does not exist yet"`
	Preview  bool      `json:"preview,omitempty"`
	Expires  time.Time `json:"expires,omitzero" required:"false" doc:"when the keys are deleted unless the stack is deployed"`

	Keys     int   `json:"keys"`
	Size     int64 `json:"size" doc:"bytes that count toward limits.totalSize"`
	Locks    int   `json:"locks"`
	Sessions int   `json:"sessions"`
	Watches  int   `json:"watches"`

	Writes          uint64    `json:"writes"`
	Delayed         uint64    `json:"delayed" doc:"requests that the rate limit delayed"`
	Rejected        uint64    `json:"rejected" doc:"requests that exceeded a limit"`
	ExpiredSessions uint64    `json:"expiredSessions"`
	LastRejected    time.Time `json:"lastRejected,omitzero" required:"false"`
	LastReason      string    `json:"lastReason,omitempty" doc:"message of the last rejection"`

	Limits KeyspaceLimits `json:"limits"`
}

// KeyspaceLimits are the swarm.KVLimits in effect.
type KeyspaceLimits struct {
	ValueSize int64 `json:"valueSize" doc:"bytes"`
	TotalSize int64 `json:"totalSize" doc:"bytes"`
	WriteRate int   `json:"writeRate" doc:"writes per second"`
	Sessions  int   `json:"sessions"`
	Watches   int   `json:"watches"`
}

// The checks of a stack's keyspace.
const (
	CheckKVSize     DataKind = "key-value size"
	CheckKVSessions DataKind = "key-value sessions"
	CheckKVRequests DataKind = "key-value requests"
)

const (
	// A check fails from kvWarnPercent of a limit, and passes again below kvClearPercent. The gap keeps
	// its alert from flapping.
	kvWarnPercent, kvClearPercent = 90, 80

	kvRejectionWindow = 10 * time.Minute // for which a rejected request is reported
)

// keyspace returns a stack's usage, which is zero if it has not used the store.
func (s Snapshot) keyspace(stack swarm.StackName) Keyspace {
	at, found := slices.BinarySearchFunc(s.Keyspaces, string(stack), func(k Keyspace, name string) int { return strings.Compare(k.Stack, name) })
	if !found {
		return Keyspace{}
	}
	return s.Keyspaces[at]
}

// usesKV reports whether a stack has a keyspace or a service that can create one.
func (s Snapshot) usesKV(r swarm.StackRecord) bool {
	if s.keyspace(r.Name).Deployed {
		return true
	}
	content, _ := s.contentWithSteps(Target(r))
	return content != nil && slices.ContainsFunc(content.Services, func(service swarm.Service) bool { return service.Task.KV })
}

// keyspaceChecks compares a stack's usage with its limits. It also returns checks before the first
// write, because writes wake no control loop: the notifier polls only while there are checks.
func (s Snapshot) keyspaceChecks(r swarm.StackRecord) []DataCheck {
	if r.Removing || !s.usesKV(r) {
		return nil
	}
	k := s.keyspace(r.Name)
	list := action(viewKeys, "kv ls", k.Stack)

	size := checkKVLimit(CheckKVSize, k.Size, k.Limits.TotalSize)
	if size.failing() {
		size.Text = fmt.Sprintf("its keys use %d%% of the size limit, at which writes fail. Delete keys", 100*k.Size/k.Limits.TotalSize)
		size.action = list
		if k.Limits.TotalSize < swarm.MaxKVTotalSize {
			size.Text += " (see `" + list.command + "`) or raise the limit"
			size.action = commandOnly(fmt.Sprintf("gitswarm cluster set --kv-total-size %dm", (min(2*max(k.Size, k.Limits.TotalSize), swarm.MaxKVTotalSize)+1<<20-1)>>20))
		}
	}
	sessions := checkKVLimit(CheckKVSessions, int64(k.Sessions), int64(k.Limits.Sessions))
	if sessions.failing() {
		sessions.Text = fmt.Sprintf("it has %d of at most %d key-value sessions. End unused ones (see `gitswarm kv session ls %s`) or raise the limit",
			k.Sessions, k.Limits.Sessions, k.Stack)
		sessions.action = commandOnly(fmt.Sprintf("gitswarm cluster set --kv-sessions %d", 2*max(k.Sessions, k.Limits.Sessions)))
	}
	requests := DataCheck{Kind: CheckKVRequests, Event: swarm.NewsHealthy}
	if s.Now.Sub(k.LastRejected) < kvRejectionWindow {
		requests.Event, requests.action = swarm.NewsKVLimit, list
		requests.Text = fmt.Sprintf("the key-value store rejected requests in the last %d minutes", kvRejectionWindow/time.Minute)
		requests.Cause = shorten.Runes(k.LastReason, 300) // it may quote a key
	}
	size.Stack, sessions.Stack, requests.Stack = r.Name, r.Name, r.Name
	return []DataCheck{size, sessions, requests}
}

func checkKVLimit(kind DataKind, used, limit int64) DataCheck {
	switch {
	case used == 0 || 100*used < kvClearPercent*limit:
		return DataCheck{Kind: kind, Event: swarm.NewsHealthy}
	case 100*used < kvWarnPercent*limit:
		return DataCheck{Kind: kind}
	}
	return DataCheck{Kind: kind, Event: swarm.NewsKVLimit}
}
