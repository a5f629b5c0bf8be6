package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// siteWithSettings returns a site that has cluster settings and a node of this build.
func siteWithSettings(t *testing.T) *site {
	s := newSite(t)
	s.image("1")
	cluster, _ := s.config.Store.View().Cluster()
	s.propose(store.Command{PutCluster: &cluster})
	node, _ := s.config.Store.View().Node("n1")
	node.Description.Level = store.Level
	s.propose(store.Command{PutNode: &node})
	return s
}

func (s *site) changeSettings(change control.Change) {
	s.Helper()
	if _, err := s.manager.Configure(s.Context(), change, "ana"); err != nil {
		s.Fatal(err)
	}
}

func (s *site) deniedUntil(grant swarm.Grant) {
	s.Helper()
	s.until("the refusal names the grant", func(v *store.View) bool {
		record, _ := v.Stack(grant.Stack)
		return record.Problem != nil && strings.Contains(record.Problem.Text, "`"+grant.Command()+"`")
	})
}

func TestNewLeaderNoticesRevokedGrant(t *testing.T) {
	s := siteWithSettings(t)
	grant := swarm.Grant{Stack: "shop", Service: "web", Rule: "capability", Value: "NET_ADMIN"}
	s.push(map[string]string{"shop/compose.yaml": web("1", "    cap_add: [NET_ADMIN]\n")})
	s.deniedUntil(grant)
	s.changeSettings(control.Change{Grant: &grant})
	s.healthy("shop")

	cluster, _ := s.config.Store.View().Cluster()
	cluster.Settings.Grants = nil
	s.propose(store.Command{PutCluster: &cluster}) // the leader fails before it checks the stack
	s.lead()
	s.deniedUntil(grant)
}

func TestNodeSocketIsMountedOnlyWithGrantAndNeverSwappedSilently(t *testing.T) {
	s := siteWithSettings(t)
	mounts := func(source string) {
		t.Helper()
		s.until("the service mounts "+source, func(*store.View) bool { return s.spec(s.healthy("shop")).Mounts[0].Source == source })
	}
	s.push(map[string]string{"shop/compose.yaml": web("1", "    volumes: [/run/docker.sock:/run/docker.sock]\n")})
	mounts(swarm.DockerAPI)
	grant := swarm.Grant{Stack: "shop", Service: "web", Rule: "runtime-socket", Value: "/run/docker.sock"}
	s.changeSettings(control.Change{Grant: &grant})
	mounts("/run/docker.sock")
	s.changeSettings(control.Change{Revoke: &grant})
	s.deniedUntil(grant)
	s.changeSettings(control.Change{Grant: &swarm.Grant{Stack: "shop", Rule: "docker-api"}})
	mounts(swarm.DockerAPI)
}

func TestFileGrantsStayBesideClusterGrants(t *testing.T) {
	s := siteWithSettings(t)
	s.changeSettings(control.Change{Grant: &swarm.Grant{Stack: "shop", Rule: "capability"}})
	s.config.Grants = []swarm.Grant{{Stack: "shop", Rule: "host-namespace"}}
	s.lead()
	s.push(map[string]string{"shop/compose.yaml": web("1", "    cap_add: [NET_ADMIN]\n    pid: host\n")})
	s.healthy("shop")
	_, err := s.manager.Configure(t.Context(), control.Change{Revoke: &s.config.Grants[0]}, "ana")
	s.refuses(err, "configuration files")
}

func TestPreviewGetsNoGrantAndNotTheAPIDomain(t *testing.T) {
	s := siteWithSettings(t)
	previews, _ := s.withPreviews()
	domain := "pr-3.shop.example.org"
	s.changeSettings(control.Change{Grant: &swarm.Grant{Stack: "shop", Rule: "capability"}, API: control.APIChange{Domain: &domain}})
	s.push(map[string]string{"gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\n", "shop/compose.yaml": web("1", withData)})
	s.healthy("shop")
	preview := func(name, keys string) error {
		commit := s.pullRequest(name, map[string]string{"shop/compose.yaml": web("1", "    "+keys+"\n"+withData)})
		_, err := previews.ApplyPreview(t.Context(), control.PreviewOrder{Name: name, Ref: commit}, "ben")
		return err
	}
	s.refuses(preview("pr-1", "cap_add: [NET_ADMIN]"), "grants do not apply to previews")
	must(t, preview("pr-2", "user: app"))
	_, err := s.manager.Configure(t.Context(), control.Change{Grant: &swarm.Grant{Stack: "pr-2-shop", Rule: "host-name"}}, "ana")
	s.refuses(err, "previews cannot have grants")
	s.refuses(preview("pr-3", "user: app"), "the cluster serves its API")
}
