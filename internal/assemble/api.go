package assemble

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/internal/kv/operator"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/feedback"
	"github.com/gitswarm/gitswarm/manager/pullrequests"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// The control API finds these methods behind its released interfaces. A missing one must not compile.
var (
	_ backend.View      = (*store.View)(nil)
	_ backend.Leader    = Parts{}.Leader
	_ api.Applier       = Parts{}.Leader
	_ backend.Streams   = streams{}
	_ backend.Backups   = Parts{}.Backups
	_ backend.StackData = Parts{}.Backups
	_ backend.Previews  = Parts{}.Previews
)

// API returns the manager's control API. It completes c with the manager's components.
func (p *Parts) API(c api.Config) *api.Server {
	m := p.Leader
	c.Sources, c.Rollouts, c.Stacks, c.Volumes, c.Networks, c.Planner, c.Runs = m, m, m, m, m, m, m
	c.Nodes, c.Keys, c.Upkeep, c.Users, c.Registries, c.Webhooks, c.Outages = m, m, m, m, m, m, m
	c.Complete = m.WithRepositoryVolumes
	c.Blobs, c.Secrets, c.Backups, c.Hosts = p.Blobs, p.Secrets, p.Backups, p.Hosts
	c.Previews, c.Notifications, c.KV = reportedPreviews{p.Previews, p.reviewer}, p.News, operator.New(p.Store, p.KV)
	c.TLSHosts, c.AwaitedHosts = p.Hosts.TLSHosts, p.Hosts.AwaitedHosts
	c.Streams, c.Unheard, c.Behind = streams{p.Dispatcher}, p.Dispatcher.Unheard, p.Store.Behind
	c.Controllers, c.FailingReceivers = p.Controllers.Failing, p.News.Failing
	return api.New(c)
}

// reportedPreviews lets a pull request show that a client's request for its preview was declined.
type reportedPreviews struct {
	*pullrequests.Runner
	reviewer *feedback.Reviewer
}

func (p reportedPreviews) ApplyPreview(ctx context.Context, order api.PreviewOrder, by string) (api.PreviewLogin, error) {
	login, err := p.Runner.ApplyPreview(ctx, order, by)
	if err != nil {
		p.reviewer.NoteDeclined(order, err)
	}
	return login, err
}

// streams adapts the dispatcher to the control API.
type streams struct{ *dispatcher.Dispatcher }

// Exec runs a process in a task.
func (s streams) Exec(ctx context.Context, request swarm.ExecRequest) (api.Conversation, error) {
	process, err := s.Dispatcher.Exec(ctx, request)
	if err != nil {
		return nil, err
	}
	return process, nil
}
