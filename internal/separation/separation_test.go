package separation

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

var (
	production = swarm.Scope{Name: "production", Home: true}
	staging    = swarm.Scope{Name: "staging"}
)

// stackOf builds a stack with one service from words such as net:/backend, own:default, vol:uploads, secret:key,
// dir:/srv/a, ro:/srv/a and nfs::/export.
func stackOf(name swarm.StackName, words string) *swarm.Stack {
	stack, task := &swarm.Stack{Name: name}, swarm.TaskSpec{}
	for word := range strings.FieldsSeq(words) {
		switch kind, value, _ := strings.Cut(word, ":"); kind {
		case "net", "own":
			key, knownAs, _ := strings.Cut(value, "=")
			stack.Networks = append(stack.Networks, swarm.Network{Name: key, KnownAs: knownAs, External: kind == "net"})
			task.Networks = append(task.Networks, swarm.Attachment{Network: key})
		case "vol":
			stack.Volumes = append(stack.Volumes, swarm.Volume{Name: value, External: true})
			task.Mounts = append(task.Mounts, swarm.Mount{Kind: swarm.MountVolume, Source: value, Target: "/volume"})
		case "secret":
			task.Files = append(task.Files, swarm.File{Kind: swarm.FileSecret, Name: swarm.ExternalContent + value, Content: swarm.Digest(swarm.ExternalContent + value)})
		case "dir", "ro":
			task.Mounts = append(task.Mounts, swarm.Mount{Kind: swarm.MountBind, Source: value, Target: "/data" + value, ReadOnly: kind == "ro"})
		case "nfs":
			task.Mounts = append(task.Mounts, swarm.Mount{Kind: swarm.MountFilesystem, Filesystem: "nfs", Source: value, Target: "/share", Volume: "share"})
		}
	}
	stack.Services = []swarm.Service{{Name: "web", Task: task}}
	return stack
}

func used(stack *swarm.Stack) string {
	var names []string
	task := stack.Services[0].Task
	for _, a := range task.Networks {
		names = append(names, a.Network)
	}
	for _, m := range task.Mounts {
		if names = append(names, m.Source); m.ReadOnly && path.Ext(m.Source) != "" {
			names = append(names, "(read-only)")
		}
	}
	for _, f := range task.Files {
		names = append(names, strings.TrimPrefix(f.Name, swarm.ExternalContent))
	}
	return strings.Join(names, " ")
}

func resolverFor(scope swarm.Scope, grants string) Resolver {
	r := Resolver{Scope: scope, Home: production.Name, HasNetwork: func(name string) bool { return name == "my_net" }, Peers: []Peer{
		{Name: "db", Scope: production, Dir: "db", Content: stackOf("db", "own:default dir:/srv/db nfs::/export")},
		{Name: "proxy", Scope: production, Dir: "proxy", Content: stackOf("proxy", "own:default=edge secret:key")},
		{Name: "testdb", Scope: staging, Dir: "db", Content: stackOf("testdb", "own:default")},
	}}
	for grant := range strings.FieldsSeq(grants) {
		rule, value, _ := strings.Cut(grant, "=")
		r.Grants = append(r.Grants, swarm.Grant{Stack: swarm.StackName(scope.Name), Rule: "shared-" + rule, Value: value})
	}
	return r
}

func TestNamesMeanTheEnvironmentsOwnResources(t *testing.T) {
	for _, c := range []struct {
		scope                          swarm.Scope
		written, running, grants, want string
	}{
		{production, "net:/backend vol:uploads dir:/srv/db secret:key", "dir:/srv/db", "", "/backend uploads /srv/db key"},
		{staging, "net:/backend vol:uploads secret:key", "", "", "/backend@staging uploads@staging key@staging"},
		{staging, "net:/backend vol:uploads secret:key", "", "network=backend secret=key", "/backend uploads@staging key"},
		{staging, "net:/backend", "", "network=backend@qa", "/backend@qa"},
		{staging, "net:db/default", "", "", "testdb/default"},
		{staging, "net:db/default", "", "network=db_default", "db/default"},
		{staging, "net:my/net", "", "", "/my_net@staging"},
		{staging, "net:/edge", "", "network=proxy_default", "/edge"},
		{staging, "net:proxy/default", "", "", "refused: network proxy_default belongs to environment production"},
		{staging, "net:later/default", "", "", "refused: environment staging has no network later_default"},
		{production, "net:testdb/default", "", "", "refused: network testdb_default belongs to environment staging"},
		{staging, "dir:/srv/db/files ro:/srv/db", "", "", "/srv/gitswarm/staging/srv/db/files /srv/gitswarm/staging/srv/db"},
		{staging, "dir:/srv/db", "dir:/srv/db", "", "/srv/gitswarm/staging/srv/db"},
		{staging, "dir:/srv/db/files", "", "path=/srv/db", "/srv/db/files"},
		{staging, "dir:/srv/new ro:/srv/media dir:/srv/staging", "", "", "/srv/gitswarm/staging/srv/new /srv/media /srv/staging"},
		{staging, "dir:/srv/old", "dir:/srv/old", "", "/srv/old"},
		{staging, "dir:/var/run/docker.sock", "", "", "/var/run/docker.sock"},
		{staging, "nfs::/export", "", "", "refused: :/export belongs to environment production"},
		{staging, "dir:/srv/app.db", "", "", "refused: /srv/app.db belongs to environment production"},
		{staging, "dir:/etc/acme.json dir:/srv/staging.json", "", "", "/etc/acme.json (read-only) /srv/staging.json"},
		{staging, "dir:/etc/acme.json", "ro:/etc/acme.json", "path=/etc/acme.json", "/etc/acme.json"},
		{production, "dir:/etc/acme.json", "", "", "/etc/acme.json"},
		{staging, "nfs::/export-staging", "", "", ":/export-staging"},
	} {
		r, stack := resolverFor(c.scope, c.grants), stackOf("shop", c.written)
		refusals := r.Resolve(stack)
		_, more := r.ResolvePaths(stack, stackOf("shop", c.running), true)
		got := used(stack)
		if refusals = append(refusals, more...); len(refusals) > 0 {
			got, _, _ = strings.Cut("refused: "+refusals[0].Text, ";")
		} else if needed := r.Ungranted(stack); len(needed) > 0 {
			t.Errorf("%s in %s: the resolved stack lacks %v", c.written, c.scope.Name, needed)
		}
		if got != c.want {
			t.Errorf("%s in %s with grants %q: got %s, want %s", c.written, c.scope.Name, c.grants, got, c.want)
		}
	}
}

// The grants that an upgrade adds must leave every name as it is, and ask only about what production uses too.
func TestInheritedGrantsKeepARunningStackAsItIs(t *testing.T) {
	const words = "net:/edge net:/test-net net:db/default own:front=front vol:test-uploads dir:/srv/db secret:key secret:test-key"
	r, running := resolverFor(staging, ""), stackOf("shop", words)
	var asked []string
	for _, needed := range r.Ungranted(running) {
		if r.Grants = append(r.Grants, needed.Grant); needed.Undecided {
			asked = append(asked, fmt.Sprint(Noun(needed.Grant.Rule), " ", needed.Grant.Value))
		}
	}
	if want := []string{"network edge", "network db_default", "secret key", "path /srv/db"}; !slices.Equal(asked, want) {
		t.Errorf("status would ask about %q, want %q", asked, want)
	}
	next := stackOf("shop", words)
	refusals := r.Resolve(next)
	if _, more := r.ResolvePaths(next, running, true); len(refusals)+len(more) > 0 || Rebinds(running, next) {
		t.Errorf("the stack now uses %s; refusals: %v %v", used(next), refusals, more)
	}
}

func TestAllowListAdmitsTheEnvironmentsOwnStack(t *testing.T) {
	stack := stackOf("shop", "")
	stack.Services[0].Callers = swarm.Callers{Limited: true, Services: []swarm.ServiceID{"db/backup"}}
	resolverFor(staging, "").Resolve(stack)
	if got := stack.Services[0].Callers.Services; !slices.Equal(got, []swarm.ServiceID{"testdb/backup"}) {
		t.Errorf("the callers are %v", got)
	}
}
