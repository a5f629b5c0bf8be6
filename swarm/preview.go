package swarm

import (
	"slices"
	"strings"
	"time"
)

// Preview marks a stack as part of a preview environment: a copy deployed from a pull request
// alongside production. Commits to the source neither update nor remove it.
type Preview struct {
	Name   string    `cbor:"1,keyasint,omitempty"` // shared by all stacks of the preview, such as "pr-42"
	Source SourceID  `cbor:"2,keyasint,omitempty"` // source whose repository has the pull request
	Ref    string    `cbor:"3,keyasint,omitempty"` // branch, other ref or commit, as requested
	By     string    `cbor:"4,keyasint,omitempty"`
	Until  time.Time `cbor:"5,keyasint,omitzero"`  // expiry time, at which the preview is removed
	Login  Digest    `cbor:"6,keyasint,omitempty"` // sealed blob with the password; empty if the preview is public

	IdleAfter time.Duration `cbor:"7,keyasint,omitempty"` // idle timeout after which it scales to zero until the next request; 0 means never
	Idle      time.Time     `cbor:"8,keyasint,omitzero"`  // when it was scaled to zero; zero while it is running

	// Rehearses names the preview whose commit this one tests on fresh data, if the cluster has created it for that.
	Rehearses string `cbor:"9,keyasint,omitempty" json:",omitempty"`
}

// IsIdle reports whether the stack belongs to a preview that is scaled to zero until its next
// request.
func (r StackRecord) IsIdle() bool { return r.Preview != nil && !r.Preview.Idle.IsZero() }

// AssignedPreview is what the reverse proxy knows about one stack of a preview. Visitors see all of
// it but Access, so it holds no output of containers or builds.
type AssignedPreview struct {
	Stack   StackName     `cbor:"1,keyasint,omitempty"`
	Source  SourceID      `cbor:"2,keyasint,omitempty"`
	Name    string        `cbor:"3,keyasint,omitempty"`
	Commit  string        `cbor:"4,keyasint,omitempty"` // the requested one
	Phase   string        `cbor:"5,keyasint,omitempty"` // a previewenv.Phase
	Command string        `cbor:"6,keyasint,omitempty"` // that explains the phase; may be empty
	Access  PreviewAccess `cbor:"7,keyasint,omitzero"`
}

// Idling selects what nodes report about the requests to a preview's service. Managers use these
// reports to scale the preview to zero and back up.
type Idling int

// The Idling modes. With the zero value, nodes do not track requests.
const (
	MayIdle Idling = iota + 1 // stops after the idle timeout; nodes record the time of the last request
	IsIdle                    // scaled to zero; nodes report when a request is waiting
)

// Idling returns the stack's Idling mode.
func (r StackRecord) Idling() Idling {
	switch {
	case r.IsIdle():
		return IsIdle
	case r.Preview != nil && r.Preview.IdleAfter > 0:
		return MayIdle
	}
	return 0
}

// URLs returns the URLs of the stack's HTTP routes. It omits wildcard hosts, and routes that reject
// all requests (see Route.Closed).
func (s *Stack) URLs() []string {
	if s == nil {
		return nil
	}
	var urls []string
	for _, service := range s.Services {
		for _, route := range service.Routes {
			scheme := "http://"
			if route.TLS {
				scheme = "https://"
			}
			for _, host := range route.Rule.Hosts() {
				if url := scheme + host; route.Closed == "" && !strings.HasPrefix(host, "*") && !slices.Contains(urls, url) {
					urls = append(urls, url)
				}
			}
		}
	}
	return urls
}
