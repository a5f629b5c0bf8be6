package machine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gitswarm/gitswarm/manager/status"
)

// A Host is a server on which commands run as root.
type Host struct {
	*remote
	facts facts
}

// connect logs in to a host, and checks that gitswarm can be administered there.
func (c *Cluster) connect(ctx context.Context, target login) (*Host, error) {
	r, err := connect(ctx, target, c.App.Stderr)
	if err != nil {
		return nil, err
	}
	h := &Host{remote: r}
	c.hosts = append(c.hosts, h)
	text, err := r.run(ctx, nil, probeScript)
	if err != nil {
		return nil, err
	}
	if h.facts = parseFacts(text); h.local && h.facts["root"] == "" {
		return nil, errors.New("this command changes the local host; run it with sudo")
	}
	return h, h.facts.checkRequirements(target.destination)
}

// Local reports whether this process runs on the host.
func (h *Host) Local() bool { return h.local }

// Run runs a shell script as root, and returns its standard output.
func (h *Host) Run(ctx context.Context, script string) (string, error) {
	return h.run(ctx, nil, h.facts.asRoot(script))
}

// Quiet returns the same host with standard error discarded, for commands that are expected to fail.
func (h *Host) Quiet() *Host {
	r := *h.remote
	r.stderr = io.Discard
	return &Host{remote: &r, facts: h.facts}
}

// Membership returns the cluster membership that the host's daemon reports.
func (h *Host) Membership(ctx context.Context) (place status.Place, err error) {
	text, err := h.Run(ctx, "gitswarm machine show -o json")
	if err == nil {
		err = json.Unmarshal([]byte(text), &place)
	}
	if err != nil {
		return place, fmt.Errorf("query the remote daemon: %w", err)
	}
	return place, nil
}

// checkIs guards against an address that leads to another host, such as one on the user's own network.
func (h *Host) checkIs(ctx context.Context, node status.Node) error {
	place, err := h.Quiet().Membership(ctx)
	unknown := err != nil || place.Membership == "locked" // the first release has no such command
	if place.Node == node.ID || unknown && h.facts["installed"] != "" && strings.EqualFold(h.facts["hostname"], node.Hostname) {
		return nil
	}
	return fmt.Errorf("%s is the host %s, which does not run node %s", h.destination, h.facts["hostname"], node.ID)
}
