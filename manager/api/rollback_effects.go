package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxNamedLosses limits the addresses and services in one warning.
const maxNamedLosses = 5

// effectWarnings compares the revision that served before a rollback with the one that a stack has accepted.
func (s *Server) effectWarnings(ctx context.Context, served swarm.Rendered, record swarm.StackRecord) []string {
	if served.Content == "" {
		return nil
	}
	from, errFrom := s.contents.load(ctx, served.Content)
	to, errTo := s.contents.load(ctx, record.Accepted.Content)
	if errFrom != nil || errTo != nil { // the rollback has begun, so the request has not failed
		return nil
	}
	return rollbackEffects(record, from, to)
}

// rollbackEffects names what stays down after a rollback, although the stack will be healthy.
func rollbackEffects(record swarm.StackRecord, from, to *swarm.Stack) (warnings []string) {
	kept := publicAddressesOf(to)
	lost := slices.DeleteFunc(publicAddressesOf(from), func(address string) bool { return slices.Contains(kept, address) })
	for _, service := range from.WithoutPreStart().Services {
		writes := func(m swarm.Mount) bool { return m.WrittenData(from.Name) != "" }
		if _, stays := to.Service(service.Name); !stays && slices.ContainsFunc(service.Task.Mounts, writes) {
			lost = append(lost, "service "+service.Name)
		}
	}
	if len(lost) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s loses %s; to return what has moved from another stack, "+
			"roll back that stack too, or revert the commit", record.Name, prose.List(lost, maxNamedLosses)))
	}
	for _, service := range to.Services {
		if replicas, scaled := record.ReplicasOf(&service); scaled && replicas != service.Replicas {
			warnings = append(warnings, fmt.Sprintf("%s/%s stays scaled to %d; to undo that, run `gitswarm scale %[1]s/%[2]s=%[4]d`",
				record.Name, service.Name, replicas, service.Replicas))
		}
	}
	return warnings
}

// publicAddressesOf returns a stack's domains and published ports.
func publicAddressesOf(stack *swarm.Stack) (addresses []string) {
	for _, service := range stack.Services {
		for _, route := range service.Routes {
			addresses = append(addresses, route.Rule.Hosts()...)
		}
		for _, port := range slices.Concat(service.Ports, service.Task.HostPorts) {
			if port.Published != 0 {
				addresses = append(addresses, fmt.Sprintf("port %d/%s", port.Published, port.Protocol))
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(addresses)))
}
