package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

type stateBackupBody struct {
	Target string `json:"target,omitempty" maxLength:"255" doc:"defaults to all writable targets"`
}

func (s *Server) siteRoutes(to router) {
	add(to, acting("restore-from-bucket", "/v1/machine/restore-site", "Restore a cluster and its volumes from a backup target"), s.restoreSite)
	add(to, acting("list-bucket-states", "/v1/machine/bucket-states", "List the state backups on a backup target, newest first"), s.listBucketStates)
	add(to, acting("back-up-state", "/v1/cluster/state-backups", "Back up the cluster's state to backup targets"), s.backUpState)
	add(to, reading("get-recovery", "/v1/cluster/recovery", "Get the progress of a restore from a backup target"), s.getRecovery)
}

func (s *Server) restoreSite(ctx context.Context, in *struct{ Body SiteRestoreRequest }) (*body[SiteRestored], error) {
	r := SiteRestoring{Addresses: addressesOf(in.Body.Reach), Source: in.Body.Source, State: in.Body.State, Rehearsal: in.Body.Rehearsal}
	r.WaitForNodes = recovery.DefaultWaitForNodes
	if text := in.Body.WaitForNodes; text != "" {
		var err error
		if r.WaitForNodes, err = time.ParseDuration(text); err != nil || r.WaitForNodes < 0 {
			return nil, Fail(http.StatusBadRequest, fmt.Sprintf("invalid time to wait for nodes: %q", text), "use a duration such as 2m")
		}
	}
	restored, err := s.fullMachine().RestoreSite(ctx, r)
	if err != nil {
		return nil, err
	}
	return answer(restored)
}

func (s *Server) listBucketStates(ctx context.Context, in *struct{ Body BucketSource }) (*body[[]BucketState], error) {
	states, err := s.fullMachine().BucketStates(ctx, in.Body)
	if err != nil {
		return nil, err
	}
	return answer(states)
}

func (s *Server) backUpState(ctx context.Context, in *struct{ Body stateBackupBody }) (*body[Done], error) {
	records, err := s.upkeep().BackUpState(ctx, in.Body.Target)
	if err != nil {
		return nil, err
	}
	var lines []string
	for _, r := range records {
		lines = append(lines, fmt.Sprintf("backed up the cluster's state to %s: %s (%s)", r.Target, r.Object, bytesize.Text(r.Size)))
	}
	return answer(Done{Text: strings.Join(lines, "\n")})
}

func (s *Server) getRecovery(ctx context.Context, _ *none) (*body[recovery.Progress], error) {
	progress, err := s.upkeep().Recovery(ctx)
	if err != nil {
		return nil, err
	}
	return answer(progress)
}
