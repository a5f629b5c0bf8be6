package api

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/swarm"
)

// building is a cluster in which the newest commit of each stack failed to build.
type building struct{ *small }

func (b building) Stacks() []swarm.StackRecord {
	stacks := b.small.Stacks()
	for i := range stacks {
		stacks[i].Problem = &swarm.Problem{Kind: swarm.ProblemBuildFailed, Builds: []string{string(stacks[i].Name)}}
	}
	return stacks
}

func (building) Build(id string) (swarm.Build, bool) {
	return swarm.Build{ID: id, Services: []swarm.ServiceID{swarm.ServiceID(id + "/web")}}, true
}

func (building) Builds() []swarm.Build {
	web := []swarm.ServiceID{"shop/web"}
	return []swarm.Build{
		{ID: "earlier", Source: "apps", Revision: "main@sha1:aaaa", Services: web},
		{ID: "former owner", Source: "infra", Revision: "main@sha1:bbbb", Services: web},
	}
}

type buildOutput struct {
	Rollouts
	backend.Unsupported
}

func (buildOutput) BuildLog(_ context.Context, id string, _ bool, w io.Writer) error {
	_, err := io.WriteString(w, strings.Repeat("x", 2*maxBuildLogLine)+"\r\noutput of "+id)
	return err
}

func TestBuildLogsAreLimitedToTheCallersSource(t *testing.T) {
	cluster := building{&small{}}
	server := New(Config{View: func() View { return cluster }, Changes: func() Changes { return still{} }, Rollouts: buildOutput{},
		Sources: onSync{do: func() {}}})
	token := cluster.user("ana", swarm.UserViewer, "apps", time.Now().Add(time.Hour))
	for target, want := range map[string]string{
		"shop": "shop", "shop/web&follow=true": "shop", "pr-2-shop": "pr-2-shop", "shop&revision=aaaa": "earlier",
		"dns": "", "pr-1-dns": "", "shop/db": "", "shop&revision=bbbb": "",
	} {
		response := askAs(server, token, http.MethodGet, "/v1/logs?build=true&target="+target)
		body := response.Body.String()
		if want == "" && response.Code != http.StatusNotFound || want != "" && !strings.Contains(body, `"output of `+want+`"`) {
			t.Errorf("%s: got %d %s, want the log of %q", target, response.Code, body[max(len(body)-200, 0):], want)
		}
	}
}

type onSync struct {
	Sources
	do func()
}

func (s onSync) SyncSource(context.Context, swarm.SourceID) error {
	s.do()
	return nil
}

func TestFollowedBuildLogFindsACommitThatWasNotPolledYet(t *testing.T) {
	cluster := &small{}
	var view View = cluster
	server := New(Config{
		View: func() View { return view }, Changes: func() Changes { return still{} }, Rollouts: buildOutput{},
		Sources: onSync{do: func() { view = building{cluster} }},
	})
	token := cluster.user("ana", swarm.UserViewer, "apps", time.Now().Add(time.Hour))
	response := askAs(server, token, http.MethodGet, "/v1/logs?build=true&follow=true&target=shop")
	if !strings.Contains(response.Body.String(), "output of shop") {
		t.Errorf("got %d %.200s", response.Code, response.Body)
	}
}
