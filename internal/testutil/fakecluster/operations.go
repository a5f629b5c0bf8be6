package fakecluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

// manager implements the backend interfaces of the API.
type manager struct {
	*Cluster
	backend.Unsupported
}

func (c *Cluster) recordOp(format string, values ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Operations = append(c.Operations, fmt.Sprintf(format, values...))
}

// Approve starts the rollouts that are waiting for plan.
func (c manager) Approve(ctx context.Context, plan, by string) (stacks []swarm.StackName, err error) {
	c.recordOp("approve %s by %s", plan, by)
	for _, record := range c.view().stacks {
		if record.Problem == nil || record.Problem.Plan != plan {
			continue
		}
		stacks = append(stacks, record.Name)
		commit := Commit{ID: record.Head.Revision.Commit()[:7], Author: record.Head.Author, Subject: record.Head.Subject}
		content := c.contentOf(record.Head.Content)
		for _, service := range content.Services {
			commit.Services = append(commit.Services, Service{service.Name, service.Task.Image, service.Replicas})
		}
		go c.Push(context.WithoutCancel(ctx), record.Name, commit)
	}
	if len(stacks) == 0 {
		return nil, errors.New("approve: plan not found")
	}
	return stacks, nil
}

func (c manager) Retry(_ context.Context, stack swarm.StackName, by string) error {
	c.recordOp("retry %s by %s", stack, by)
	return nil
}

func (c manager) Rollback(_ context.Context, stack swarm.StackName, to swarm.Revision, by string) (swarm.Revision, error) {
	c.recordOp("rollback %s %s by %s", stack, to, by)
	return to, nil
}

func (c manager) Redeploy(_ context.Context, stack swarm.StackName, _ []string, _ bool, by string) error {
	c.recordOp("restart %s by %s", stack, by)
	return nil
}

func (c manager) Restart(_ context.Context, stack swarm.StackName, _ []string, by string) error {
	c.recordOp("restart %s by %s", stack, by)
	return nil
}

func (c manager) Scale(_ context.Context, stack swarm.StackName, replicas map[string]int, by string) error {
	c.recordOp("scale %s %v by %s", stack, replicas, by)
	c.update(func(s *state) { s.updateStack(stack, func(r *swarm.StackRecord) { r.Scale = replicas }) })
	return nil
}

func (c manager) Suspend(_ context.Context, stack swarm.StackName, reason, by string) error {
	c.recordOp("suspend %s by %s", stack, by)
	c.update(func(s *state) { s.updateStack(stack, func(r *swarm.StackRecord) { r.Suspended = reason }) })
	return nil
}

func (c manager) Resume(ctx context.Context, stack swarm.StackName, by string) error {
	c.recordOp("resume %s by %s", stack, by)
	c.update(func(s *state) { s.updateStack(stack, func(r *swarm.StackRecord) { r.Suspended = "" }) })
	return nil
}

func (c manager) SetAvailability(_ context.Context, node swarm.NodeID, availability swarm.Availability, by string) error {
	c.recordOp("%s %s by %s", node, availability, by)
	c.update(func(s *state) {
		for i := range s.nodes {
			if s.nodes[i].ID == node {
				s.nodes[i].Availability = availability
			}
		}
	})
	return nil
}

// MustStop and LeftBehind return fixed drain warnings for every node.
func (c manager) MustStop(context.Context, swarm.NodeID) []string {
	return []string{"shop/db.1: its volume shop/data is here"}
}

func (c manager) LeftBehind(context.Context, swarm.NodeID, []string) []string {
	return []string{"wiki/web.1: /srv/wiki"}
}

func (c manager) SetRole(context.Context, swarm.NodeID, string, string) error { return nil }
func (c manager) Label(context.Context, swarm.NodeID, map[string]string, []string, string) error {
	return nil
}
func (c manager) RemoveNode(context.Context, swarm.NodeID, bool, string) error { return nil }

func (c manager) AddSource(context.Context, api.NewSource, string) (swarm.SourceID, error) {
	return source, nil
}
func (c manager) SetSource(context.Context, swarm.SourceID, api.SourceChange, string) error {
	return nil
}
func (c manager) RemoveSource(context.Context, swarm.SourceID, string) error { return nil }
func (c manager) SyncSource(context.Context, swarm.SourceID) error           { return nil }

// Plan returns a plan that replaces every replica of the stacks awaiting approval.
func (c manager) Plan(_ context.Context, request api.PlanRequest) (result api.PlanResult, err error) {
	if request.Source == "" && len(c.view().Sources()) > 1 {
		return result, errors.New("2 sources are configured; select one")
	}
	for _, record := range c.view().stacks {
		if record.Problem == nil || record.Problem.Kind != swarm.ProblemApproval || request.Source != "" && request.Source != record.Source {
			continue
		}
		result.Revision = record.Head.Revision
		planned := api.StackPlan{Name: record.Name}
		content := c.contentOf(record.Head.Content)
		for _, service := range content.Services {
			for slot := 1; slot <= service.Replicas; slot++ {
				planned.Plan.Steps = append(planned.Plan.Steps, swarm.Step{
					Verb: swarm.Replace, Stack: record.Name, Service: service.Name, Slot: slot, Node: "node-0004", Why: "image becomes " + service.Task.Image,
				})
			}
		}
		result.Stacks = append(result.Stacks, planned)
	}
	return result, nil
}

// Logs emits the stored log lines of the queried tasks, then new lines if query.Follow is set.
func (c manager) Logs(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	for sent := 0; ; {
		c.mu.Lock()
		lines := slices.Clone(c.lines[sent:])
		c.mu.Unlock()
		sent += len(lines)
		for _, line := range lines {
			if slices.Contains(query.Tasks, line.Task) && !line.At.Before(query.Since) {
				if err := emit(line); err != nil {
					return err
				}
			}
		}
		if !query.Follow {
			return nil
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return nil
		}
	}
}

func (c manager) Exec(context.Context, swarm.ExecRequest) (api.Conversation, error) {
	return nil, errors.New("the fake cluster does not support exec")
}

// Stats returns oscillating resource usage for each task. Cumulative counters increase
// monotonically.
func (c manager) Stats(_ context.Context, tasks []swarm.TaskID) (usages []swarm.Usage, err error) {
	now := time.Now()
	seconds := float64(now.UnixMilli()) / 1000
	for i, task := range tasks {
		wave := math.Sin(seconds/9 + float64(i))
		sum := seconds + 6*wave
		usages = append(usages, swarm.Usage{
			Task: task, At: now, CPU: time.Duration(sum * 0.08 * float64(time.Second)), Memory: int64((110 + 12*wave) * (1 << 20)), MemoryLimit: 256 << 20, Pids: 9,
			Received: int64(sum * 9000), Sent: int64(sum * 31000),
		})
	}
	return usages, nil
}

func (c manager) FarEnds(context.Context, swarm.NodeID) ([]swarm.WireGuardPeer, error) {
	return nil, nil
}
func (c manager) FindRoute(context.Context, string) []swarm.FoundRoute { return nil }
func (c manager) Trace(context.Context, swarm.TraceRequest) (t swarm.Trace, err error) {
	return t, nil
}

func (c manager) ApplyPreview(context.Context, api.PreviewOrder, string) (l api.PreviewLogin, err error) {
	return l, nil
}
func (c manager) EndPreview(context.Context, swarm.SourceID, string, string) ([]swarm.StackName, error) {
	return nil, nil
}
func (c manager) ExtendPreview(_ context.Context, _ swarm.SourceID, name string, _ time.Duration, by string) (time.Time, error) {
	c.recordOp("extend %s by %s", name, by)
	return time.Now().Add(72 * time.Hour), nil
}

// hosts reports fixed certificates for two domains.
type hosts struct{}

func (hosts) Hosts() []swarm.HostStatus {
	return []swarm.HostStatus{
		{Host: "shop.example.org", Issuer: "https://acme-v02.api.letsencrypt.org/directory", Expires: time.Now().Add(62 * 24 * time.Hour)},
		{Host: "wiki.example.org", Issuer: swarm.IssuerCluster, Expires: time.Now().Add(30 * 24 * time.Hour), Problem: "wiki.example.org does not resolve to this cluster: update its A record"},
	}
}
func (hosts) Set(context.Context, []byte, string) (h swarm.HostCertificate, err error) {
	return h, nil
}
func (hosts) SetFromSecrets(context.Context, []string, string) (h swarm.HostCertificate, err error) {
	return h, nil
}
func (hosts) Remove(context.Context, string, string) (h swarm.HostCertificate, err error) {
	return h, nil
}
func (hosts) Replace(context.Context, string, string) (h swarm.HostCertificate, err error) {
	return h, nil
}
func (hosts) Root() []byte { return nil }

func (hosts) Retry(context.Context, []string) ([]string, error) { return nil, nil }

func (c *Cluster) contentOf(digest swarm.Digest) (stack swarm.Stack) {
	data, err := manager{Cluster: c}.Get(context.Background(), digest)
	if err == nil {
		err = codec.Decode(data, &stack)
	}
	if err != nil {
		panic(err) // the blob was stored by put
	}
	return stack
}
