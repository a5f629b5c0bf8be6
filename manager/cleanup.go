package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// cleanupInterval is how often the leader runs garbage collection.
const cleanupInterval = time.Hour

// makeRoomInterval is how often the leader looks for old copies that keep a replica from its only possible node.
const makeRoomInterval = 5 * time.Second

// cleanUp runs periodic garbage collection. It:
//   - deletes orphaned volumes and keyspaces, and the old copies of moved volumes, after their retention period
//   - deletes the generated variables of stacks whose data is gone
//   - deletes the git objects of removed sources
//   - rotates old keys
//
// Blobs are not included, because each manager collects its own; see KeepBlobs.
func (l *leader) cleanUp(ctx context.Context) error {
	view := l.store.View()
	if err := l.volumes.Expire(ctx, view); err != nil {
		return fmt.Errorf("drop expired volumes: %w", err)
	}
	for _, keyspace := range view.Keyspaces() {
		if !keyspace.Orphan.IsZero() && l.store.Now().Sub(keyspace.Orphan) >= swarm.VolumeKept {
			if err := l.propose(ctx, store.Command{DropKeyspace: &keyspace.Stack}); err != nil {
				return fmt.Errorf("drop expired keyspace: %w", err)
			}
		}
	}
	if err := l.expireGenerated(ctx); err != nil {
		return err
	}
	if err := cluster.RotateOldKeys(ctx, l.store); err != nil {
		return err
	}
	if l.config.Secrets != nil {
		if err := l.config.Secrets.Tidy(ctx); err != nil {
			return err
		}
	}
	if err := l.config.Syncer.Sweep(l.store.View().Sources()); err != nil { // use a fresh view: a source added in the meantime has already been fetched
		return err
	}
	if l.config.Secrets == nil {
		return nil
	}
	_, err := l.config.Secrets.RefreshSecrets(ctx, "")
	return err
}

// liveBlobs returns the digest of every blob that a source, a retained revision or a task refers
// to. If a revision cannot be read, liveBlobs returns an error along with all the other digests.
func (s *clusterState) liveBlobs(ctx context.Context, view *store.View) (map[swarm.Digest]bool, error) {
	live, trees := make(map[swarm.Digest]bool), make(map[swarm.Digest]bool)
	var readErrs []error
	for _, source := range view.Sources() {
		live[source.Credential] = true
	}
	for _, registry := range view.Registries() {
		live[registry.Credential] = true
	}
	for _, target := range view.BackupTargets() {
		live[target.Credential], live[target.Identity] = true, true
	}
	for _, secret := range view.Secrets() {
		live[secret.Content] = true
	}
	for _, certificate := range view.Certificates() {
		live[certificate.Content] = true
		if certificate.Order != nil {
			live[certificate.Order.Key] = true
		}
	}
	markBuildBlobs(live, view.Builds())
	markVariables(live, view)
	for _, preview := range view.PreviewEnvironments() {
		for _, member := range preview.Request.Members {
			live[member.Variables] = true
		}
	}
	for _, segment := range view.Segments() {
		live[segment.Blob] = true
	}
	for _, task := range view.AllTasks() {
		live[task.Spec] = true
	}
	for _, record := range view.Stacks() {
		if record.Preview != nil {
			live[record.Preview.Login] = true
		}
		for _, content := range contentsOf(record) {
			live[content] = true
			stack, err := s.content(ctx, content)
			if err != nil {
				readErrs = append(readErrs, err)
			}
			if stack != nil {
				markBlobs(live, stack)
				readErrs = append(readErrs, s.markDirectories(ctx, live, trees, stack))
			}
		}
	}
	delete(live, "") // added by unset references
	return live, errors.Join(readErrs...)
}

func contentsOf(record swarm.StackRecord) []swarm.Digest {
	contents := []swarm.Digest{record.Head.Content, record.Accepted.Content, record.Healthy.Content, record.Rollout.From.Content, record.Rollout.To.Content}
	if record.Reread != nil {
		contents = append(contents, record.Reread.Head.Content)
	}
	if record.Transfer != nil {
		contents = slices.AppendSeq(contents, maps.Values(record.Transfer.Revisions))
	}
	for _, ended := range record.History {
		contents = append(contents, ended.To.Content)
	}
	return contents
}

func markBlobs(live map[swarm.Digest]bool, stack *swarm.Stack) {
	markBuildBlobs(live, stack.Builds)
	for _, service := range stack.Services {
		live[service.Spec] = true
		for _, file := range service.Task.Files {
			live[file.Content] = true
		}
		for _, route := range service.Routes {
			live[route.Sealed] = true
			for _, page := range route.Pages() {
				live[page] = true
			}
		}
	}
}
