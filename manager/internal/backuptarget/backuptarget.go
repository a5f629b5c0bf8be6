// Package backuptarget manages the cluster's backup targets: their settings, credentials and keys,
// and the catalog of the backups on them. It neither makes nor deletes backups.
package backuptarget

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Targets gives access to the backup targets in a manager's state.
type Targets struct {
	Store *store.Store // required
	Blobs Blobs        // required

	Secrets Secrets // required for Set
}

// Blobs reads content by digest.
type Blobs interface {
	Get(ctx context.Context, digest swarm.Digest) ([]byte, error)
}

// Secrets stores content that is secret.
type Secrets interface {
	PutSecret(ctx context.Context, data []byte) (swarm.Digest, error)
}

var _ Secrets = (*blobs.Blobs)(nil)

func (t Targets) get(name string) (swarm.BackupTarget, error) {
	target, ok := t.Store.View().ConfiguredBackupTarget(name)
	if !ok {
		return target, failure.NotFound("backup target "+name+" does not exist", "see `gitswarm backup target ls`")
	}
	return target, nil
}

// Open returns a client for reading from a target. The caller must close it.
func (t Targets) Open(ctx context.Context, name string) (*offsite.Target, error) {
	target, err := t.get(name)
	if err != nil {
		return nil, err
	}
	config, err := t.config(ctx, target)
	if err != nil {
		return nil, err
	}
	return offsite.Open(config)
}

// OpenForWriting is like Open, but also verifies that the target is reachable and that this cluster
// may write to it and delete from it.
func (t Targets) OpenForWriting(ctx context.Context, name string) (*offsite.Target, error) {
	if cluster, _ := t.Store.View().Cluster(); cluster.SupersededBy != "" {
		return nil, &offsite.SupersededError{By: cluster.SupersededBy}
	}
	if target, _ := t.Store.View().BackupTarget(name); target.ReadOnly {
		return nil, fmt.Errorf("backup target %s is read-only", name)
	}
	client, err := t.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := t.claim(ctx, client); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// config loads a target's secrets.
func (t Targets) config(ctx context.Context, target swarm.BackupTarget) (offsite.Config, error) {
	var credential swarm.Credential
	data, err := t.Blobs.Get(ctx, target.Credential)
	if err == nil {
		err = codec.Decode(data, &credential)
	}
	if err != nil {
		return offsite.Config{}, fmt.Errorf("read credentials of backup target %s: %w", target.Name, err)
	}
	identity, err := t.Blobs.Get(ctx, target.Identity)
	if err != nil {
		return offsite.Config{}, fmt.Errorf("read key of backup target %s: %w", target.Name, err)
	}
	access := swarm.BucketAccess{Bucket: target.Location, AccessKey: credential.Username, SecretKey: credential.Password}
	return offsite.Config{Access: access, Identity: string(identity)}, nil
}
