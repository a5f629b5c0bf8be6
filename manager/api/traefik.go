package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/swarm"
)

// checkTraefikMigration checks that the cluster's own proxy can take over from Traefik without
// losing behavior. It returns an error if a Traefik service has configuration beyond labels, or if
// a stack cannot be inspected. The check is skipped if Traefik labels are already enabled.
func (s *Server) checkTraefikMigration(ctx context.Context) error {
	if s.cluster().Settings.TraefikLabels {
		return nil
	}
	var stacks []*swarm.Stack
	var lost []string
	for _, record := range s.View().Stacks() {
		seen := map[swarm.Digest]bool{"": true}
		for _, rendered := range []swarm.Rendered{record.Head, record.Accepted, record.Healthy} {
			if seen[rendered.Content] {
				continue
			}
			seen[rendered.Content] = true
			stack, err := s.contents.load(ctx, rendered.Content)
			if err != nil {
				return fmt.Errorf("check stack %s for Traefik: %w", record.Name, err)
			}
			stacks = append(stacks, stack)
		}
		if len(seen) == 1 && !record.Removing {
			lost = append(lost, fmt.Sprintf("stack %s was rejected, so its services are unknown; if one of them is Traefik, check its startup options", record.Name))
		}
	}
	if lost = append(claims.LostWithTraefik(stacks, s.View().Grants()), lost...); len(lost) == 0 {
		return nil
	}
	return Conflict("the Traefik labels do not cover everything that Traefik is configured to do:\n- "+strings.Join(lost, "\n- ")+"\n", "move this configuration into the stacks as listed, then pass --force to enable the labels despite this list")
}

// stacksWithIgnoredLabels returns a source's stacks that define routes with Traefik labels while
// the cluster has Traefik labels disabled.
func (s *Server) stacksWithIgnoredLabels(ctx context.Context, source string) (names []string) {
	if s.cluster().Settings.TraefikLabels {
		return nil
	}
	for _, record := range s.View().Stacks() {
		if string(record.Source) != source {
			continue
		}
		stack, err := s.contents.load(ctx, record.Head.Content)
		if err == nil && slices.ContainsFunc(stack.Services, func(service swarm.Service) bool {
			return slices.ContainsFunc(service.Routes, func(r swarm.Route) bool { return r.Labels && r.Closed == "" })
		}) {
			names = append(names, string(record.Name))
		}
	}
	return names
}
