package policy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// hostName is claims.HostName, the grant that lets a stack share a domain with other stacks.
const hostName = "host-name"

// The rules of package seeding, which release a stack's data.
const maskedData, unmaskedData = "masked-data", "unmasked-data"

// Remedy returns the end of a refusal's text: how to add the grant that lifts it.
func Remedy(grant swarm.Grant) string {
	return swarm.GrantRemedy + " with `" + grant.Command() + "` (or under allow: in the daemon's configuration)"
}

// CheckGrant rejects a grant that can never match.
func CheckGrant(grant swarm.Grant) error {
	rules := []string{DockerAPI, hostName, swarm.GrantKVRead, swarm.GrantKVWrite, maskedData, unmaskedData}
	rules = append(rules, swarm.SharingRules()...)
	for _, rule := range Builtin() {
		rules = append(rules, rule.Name)
	}
	slices.Sort(rules)
	switch {
	case !slices.Contains(rules, grant.Rule):
		return fmt.Errorf("rule %q is unknown: use one of %s", grant.Rule, strings.Join(slices.Compact(rules), ", "))
	case !isStackName(string(grant.Stack)):
		return fmt.Errorf("invalid stack name %q: names are lower case, and wildcards are not supported; add one grant per stack", grant.Stack)
	case grant.Shares() && grant.Service != "":
		return fmt.Errorf("%s applies to a whole environment: name it without a service", grant.Rule)
	case grant.Shares() && (grant.Value == "") != (grant.Rule == swarm.ShareKey):
		return fmt.Errorf("%s takes no value, and the other shared rules need the name of what to share, for example `gitswarm policy grant %s %s proxy`",
			swarm.ShareKey, grant.Stack, swarm.ShareNetwork)
	case (grant.Rule == swarm.GrantKVRead || grant.Rule == swarm.GrantKVWrite) && !isStackName(grant.Value):
		return fmt.Errorf("%s needs the name of the stack whose keys to share, for example `gitswarm policy grant %s %[1]s config`", grant.Rule, grant.Stack)
	case (grant.Rule == maskedData || grant.Rule == unmaskedData) && !isStackName(grant.Value):
		grant.Value = "previews"
		return fmt.Errorf("%s needs a receiver, which is previews or the name of an environment, for example `%s`", grant.Rule, grant.Command())
	case strings.ContainsAny(grant.Service, "*?/, "):
		return fmt.Errorf("invalid service name %q: add one grant per service, or omit the service to allow all services", grant.Service)
	}
	return nil
}

func isStackName(name string) bool {
	return name != "" && name[0] != '_' && name[0] != '-' && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_-") == ""
}
