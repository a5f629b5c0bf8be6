package stack

import (
	"fmt"
	"strings"
)

// splitTargets reads "shop", or "shop/web shop/db", as one stack and some of
// its services.
func splitTargets(targets []string) (stack string, services []string, err error) {
	for _, target := range targets {
		name, service, ok := strings.Cut(target, "/")
		if name == "" || ok && service == "" {
			return "", nil, fmt.Errorf("invalid target %q: use STACK or STACK/SERVICE", target)
		}
		if stack != "" && name != stack {
			return "", nil, fmt.Errorf("%s and %s are in different stacks; all services must be in the same stack (name each as STACK/SERVICE)", targets[0], target)
		}
		stack = name
		if ok {
			services = append(services, service)
		}
	}
	if len(services) > 0 && len(services) < len(targets) {
		return "", nil, fmt.Errorf("%s already selects the whole stack; do not also list its services", stack)
	}
	return stack, services, nil
}
