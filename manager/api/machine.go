package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxBackupBytes bounds a backup that is restored.
const maxBackupBytes = 64 << 30

// refusal says why this machine does not answer for the cluster.
func refusal(p Standing) error {
	detail, remedy := p.Explain()
	return &Failure{
		Title: http.StatusText(http.StatusConflict), Status: http.StatusConflict, Detail: detail, Remedy: remedy, Code: membershipCodes()[p.Membership],
	}
}

func membershipCodes() map[Membership]string {
	return map[Membership]string{
		InNone: CodeNoCluster, IsLocked: CodeLocked, IsJoining: CodeJoining, IsRemoved: CodeRemoved, IsWorker: CodeWorker,
	}
}

func addressesOf(r Reach) Addresses {
	return Addresses{Advertise: r.Advertise, Listen: r.Listen, DataPath: r.DataPath}
}

type (
	leaveBody struct {
		Force bool `json:"force,omitempty" doc:"leave even if this node is a manager or has volumes"`
	}
	unlockBody struct {
		Key string `json:"key" minLength:"1" maxLength:"512"`
	}
	restoreInput struct {
		Key       string `header:"Gitswarm-Key" required:"true" minLength:"1" maxLength:"4096" doc:"key that the backup was encrypted with"`
		Advertise string `query:"advertise" maxLength:"255"`
		Listen    string `query:"listen" maxLength:"255"`
		DataPath  string `query:"dataPath" maxLength:"255"`
		content   io.Reader
	}
)

// Resolve keeps the body unread: a backup may be larger than memory.
func (in *restoreInput) Resolve(ctx huma.Context) []error {
	in.content = ctx.BodyReader()
	return nil
}

func (s *Server) machineRoutes(to router) {
	add(to, reading("machine", "/v1/machine", "Get this host's cluster membership"), s.machine)
	add(to, acting("begin", "/v1/machine/begin", "Initialize a cluster on this host"), s.begin)
	add(to, acting("join", "/v1/machine/join", "Join a cluster"), s.join)
	add(to, acting("leave", "/v1/machine/leave", "Leave the cluster"), s.leave)
	add(to, acting("unlock", "/v1/machine/unlock", "Unlock a locked manager"), s.unlock)
	s.restoreRoute(to)
	s.siteRoutes(to)
	s.localRoutes(to)
}

func (s *Server) machine(context.Context, *none) (*body[Place], error) {
	return answer(s.standing().Place())
}

// daemon is who begins, joins and leaves.
func (s *Server) daemon() (Machine, error) {
	if s.Machine == nil {
		return nil, Conflict("this daemon cannot initialize or join a cluster", "it is already in a cluster")
	}
	return s.Machine, nil
}

func (s *Server) begin(ctx context.Context, in *struct{ Body BeginRequest }) (*body[Beginner], error) {
	machine, err := s.daemon()
	if err != nil {
		return nil, err
	}
	r := in.Body
	settings, err := checkSettings(swarm.ClusterSettings{
		TaskHistory: r.TaskHistory, SnapshotInterval: r.SnapshotInterval, AddressPool: r.AddressPool, DataPort: r.DataPort,
		ConduitPort: r.WireGuardPort, Local: r.Local,
	}, r.CertExpiry, r.Heartbeat)
	if err != nil {
		return nil, err
	}
	begun, err := machine.Begin(ctx, Beginning{
		Addresses: addressesOf(r.Reach), Settings: settings, Autolock: r.Autolock, ForceNew: r.ForceNew,
	}, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(beginnerOf(begun))
}

func beginnerOf(begun Begun) Beginner {
	return Beginner{Cluster: begun.Cluster, Node: string(begun.Node), Address: begun.Address, UnlockKey: begun.UnlockKey}
}

func (s *Server) join(ctx context.Context, in *struct{ Body JoinRequest }) (*body[Place], error) {
	machine, err := s.daemon()
	if err != nil {
		return nil, err
	}
	r := in.Body
	err = machine.Join(ctx, Joining{
		Addresses: addressesOf(r.Reach), Token: strings.TrimSpace(r.Token), Manager: r.Manager, Availability: swarm.Availability(r.Availability),
	}, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return s.machine(ctx, nil)
}

func (s *Server) leave(ctx context.Context, in *struct{ Body leaveBody }) (*body[Done], error) {
	machine, err := s.daemon()
	if err != nil {
		return nil, err
	}
	standing := machine.Standing()
	if standing.Membership == InNone {
		return nil, refusal(standing)
	}
	removed := standing.Membership == IsRemoved || s.Removed != nil && s.Removed(ctx)
	dirs := s.fullMachine().DataDirectories()
	volumes, err := s.fullMachine().Volumes()
	if err != nil && !in.Body.Force {
		return nil, Conflict("cannot tell whether this node has volumes: "+err.Error(), "to leave anyway, run gitswarm leave --force")
	}
	if len(volumes) > 0 && !in.Body.Force && standing.Membership == IsWorker {
		return nil, strandsVolumes("this node", standing.Node, volumes, "gitswarm leave --force")
	}
	if len(dirs) > 0 && !in.Body.Force && standing.Membership == IsWorker {
		return nil, Conflict("services keep their data in these directories of this node: "+strings.Join(dirs, ", "), fmt.Sprintf(
			"unless they are shared mounts, stop the services and copy the directories to another node; then run `gitswarm node drain %s --wait` on a manager", standing.Node))
	}
	if err := machine.Leave(ctx, in.Body.Force, access.By(ctx)); err != nil {
		return nil, err
	}
	if recovery.IsRehearsal(standing.Cluster) {
		return answer(Done{Text: "this node left the rehearsal, whose volumes and backups on this host were deleted"})
	}
	if removed {
		return answer(Done{Text: "this node left the cluster, which had already removed it; its volumes stay on this host"})
	}
	text := fmt.Sprintf("this node left the cluster; run `gitswarm node rm %s` on a manager to remove it from the node list", standing.Node)
	for _, id := range volumes {
		text += fmt.Sprintf("\nwarning: the cluster has lost volume %s; its files stay on this host", id.Shown())
	}
	for _, dir := range dirs {
		text += fmt.Sprintf("\nwarning: the data in %s stays on this host, and its service may start without it on another node", dir)
	}
	return answer(Done{Text: text})
}

// strandsVolumes refuses to take a live node out of the cluster while it has volumes.
func strandsVolumes(name string, node swarm.NodeID, volumes []swarm.VolumeID, force string) error {
	var names []string
	for _, id := range volumes {
		names = append(names, id.Shown())
	}
	return Conflict(fmt.Sprintf("%s has the data of these volumes: %s", name, strings.Join(names, ", ")), fmt.Sprintf(
		"to move them, run `gitswarm node drain %s --wait` on a manager, and `gitswarm volume move` or `gitswarm volume rm` for any that remain; "+
			"to give the data up, run `%s`", node, force))
}

func (s *Server) unlock(ctx context.Context, in *struct{ Body unlockBody }) (*body[Done], error) {
	machine, err := s.daemon()
	if err != nil {
		return nil, err
	}
	if machine.Standing().Membership != IsLocked {
		return nil, Conflict("this node is not locked", "run `gitswarm status` to see its state")
	}
	if err := machine.Unlock(ctx, strings.TrimSpace(in.Body.Key), access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: "this manager is unlocked"})
}

// restoreRoute adds the operations whose body is read as it comes.
func (s *Server) restoreRoute(to router) {
	for _, op := range []huma.Operation{
		acting("restore", "/v1/machine/restore", "Restore a cluster from the backup in the request body"),
		acting("rehearse", "/v1/machine/rehearse", "Make an isolated trial copy of a cluster from the backup in the request body"),
	} {
		op.RequestBody = &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{
			"application/octet-stream": {Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}},
		}}
		add(to, op, func(ctx context.Context, in *restoreInput) (*body[Beginner], error) {
			return s.restoreCluster(ctx, in, op.OperationID == "rehearse")
		})
	}
}

func (s *Server) restoreCluster(ctx context.Context, in *restoreInput, rehearsal bool) (*body[Beginner], error) {
	machine, err := s.daemon()
	if err != nil {
		return nil, err
	}
	begun, err := machine.Restore(ctx, Restoring{
		Addresses: Addresses{Advertise: in.Advertise, Listen: in.Listen, DataPath: in.DataPath}, Key: in.Key, Backup: in.content,
		Rehearsal: rehearsal,
	}, access.By(ctx))
	if err != nil {
		return nil, err
	}
	return answer(beginnerOf(begun))
}
