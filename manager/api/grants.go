package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

type grantBody struct {
	Stack   string `json:"stack" maxLength:"255" doc:"the environment, for the rules that begin with shared-"`
	Service string `json:"service,omitempty" maxLength:"255" doc:"defaults to all services of the stack"`
	Rule    string `json:"rule" maxLength:"64"`
	Value   string `json:"value,omitempty" maxLength:"1024" doc:"path, capability or domain, which defaults to any; the stack for kv-read and kv-write; or the receiver for masked-data and unmasked-data"`
}

func (b grantBody) grant() swarm.Grant {
	return swarm.Grant{Stack: swarm.StackName(b.Stack), Service: b.Service, Rule: b.Rule, Value: b.Value}
}

func (s *Server) grantRoutes(to router) {
	add(to, reading("list-grants", "/v1/grants", "List the policy exceptions granted to stacks"), s.listGrants)
	add(to, acting("add-grant", "/v1/grants", "Exempt a stack from a built-in policy rule"), s.addGrant)
	add(to, acting("revoke-grant", "/v1/grants/revoke", "Revoke a policy grant"), s.revokeGrant)
}

func (s *Server) listGrants(context.Context, *none) (*body[[]Grant], error) {
	view, grants := s.View(), []Grant{}
	cluster, _ := view.Cluster()
	all := view.Grants()
	fromFile := len(all) - len(cluster.Settings.Grants) // those come first
	for i, g := range all {
		grant := Grant{Stack: string(g.Stack), Service: g.Service, Rule: g.Rule, Value: g.Value, Origin: "file"}
		if i >= fromFile {
			stored := cluster.Settings.Grants[i-fromFile]
			grant.Origin, grant.By, grant.Created = "cluster", stored.By, optionalTime(stored.Created)
		}
		grants = append(grants, grant)
	}
	return answer(grants)
}

func isKVGrant(g swarm.Grant) bool {
	return g.Rule == swarm.GrantKVRead || g.Rule == swarm.GrantKVWrite
}

func isDataGrant(g swarm.Grant) bool {
	return g.Rule == seeding.MaskedData || g.Rule == seeding.UnmaskedData
}

func (s *Server) addGrant(ctx context.Context, in *struct{ Body grantBody }) (*body[Done], error) {
	grant := in.Body.grant()
	if strings.ContainsFunc(grant.Service+grant.Value, unicode.IsControl) {
		return nil, Invalid("a grant cannot contain control characters", "remove them from the Compose file")
	}
	if _, err := s.Upkeep.Configure(ctx, Change{Grant: &grant}, access.By(ctx)); err != nil {
		return nil, err
	}
	done := Done{Text: "granted " + grant.Arguments(), Stacks: []string{in.Body.Stack}}
	switch record, known := s.View().Stack(grant.Stack); {
	case grant.Shares():
		done.Stacks = s.stacksIn(string(grant.Stack))
	case !known:
		done.Warnings = []string{fmt.Sprintf("there is no stack %s yet; the grant applies to the first stack with that name", grant.Stack)}
	case isKVGrant(grant), isDataGrant(grant): // it applies without a deployment
	case record.Applied != nil:
		done.Warnings = []string{fmt.Sprintf("%s does not follow git; run `gitswarm up` or `gitswarm stack apply` again to deploy it with the grant", grant.Stack)}
	}
	return answer(done)
}

func (s *Server) revokeGrant(ctx context.Context, in *struct{ Body grantBody }) (*body[Done], error) {
	grant := in.Body.grant()
	if _, err := s.Upkeep.Configure(ctx, Change{Revoke: &grant}, access.By(ctx)); err != nil {
		return nil, err
	}
	done := Done{Text: "revoked " + grant.Arguments() + "; running containers are not stopped, but none that needs it starts again", Stacks: []string{in.Body.Stack}}
	if grant.Shares() {
		return answer(Done{
			Text:   "revoked " + grant.Arguments() + "; the stacks that used it are deployed with their own",
			Stacks: s.stacksIn(string(grant.Stack)), Warnings: s.keepUntilApplied(grant),
		})
	}
	if isDataGrant(grant) {
		done.Text = "revoked " + grant.Arguments() + "; data that was already copied stays where it is"
	}
	covers := func(g swarm.Grant) bool {
		includes := g.Rule == swarm.GrantKVWrite && isKVGrant(grant) || g.Rule == seeding.UnmaskedData && isDataGrant(grant)
		return g.Stack == grant.Stack && (g.Rule == grant.Rule || includes) &&
			(g.Service == "" || g.Service == grant.Service) && (g.Value == "" || g.Value == grant.Value)
	}
	if slices.ContainsFunc(s.View().Grants(), covers) {
		done.Warnings = []string{"another grant still allows this; see `gitswarm policy ls`"}
	}
	return answer(done)
}
