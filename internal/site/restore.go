package site

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/backup"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/restore"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// probeTimeout is how long the managers in a state have to show that they are still running.
const probeTimeout = 2 * time.Second

var errRenamed = errors.New("the object is a copy of another backup")

// Request asks to restore a cluster from a target.
type Request struct {
	Target       *offsite.Target // required: opened with the backup key
	Place        restore.Place   // required
	State        string          // ID of the backup; empty selects the newest intact one
	Rehearsal    bool
	WaitForNodes time.Duration // before the first volume is restored
	Bootstrap    Bootstrap     // required for a rehearsal
}

// Result describes a restored state.
type Result struct {
	restore.Restored
	From  State
	Notes []string // for the user: which backups were skipped, and why
}

// Restore writes a cluster's state into an empty data directory. The manager that starts on it
// restores the volumes. If Restore fails, it leaves nothing behind.
func Restore(ctx context.Context, r Request) (Result, error) {
	r.Place.Now = r.Place.Now.UTC().Round(0)
	key, err := backup.ParseKey(r.Target.Identity())
	if err != nil {
		return Result{}, err
	}
	states, err := candidates(ctx, r.Target, r.State)
	if err != nil {
		return Result{}, err
	}
	var result Result
	for _, state := range states {
		result.Restored, err = r.restore(ctx, state, key)
		if err == nil {
			result.From, result.Notes = state, append(result.Notes, otherClusters(states, state)...)
			return result, nil
		}
		if errors.Is(err, backup.ErrKey) {
			if _, err := r.Target.Marker(ctx); errors.Is(err, offsite.ErrWrongKey) {
				return Result{}, err
			}
		}
		reason := damage(err)
		if reason == "" { // an outage or a full disk is no reason to settle for older data
			return Result{}, fmt.Errorf("state backup %s: %w", state.ID(), err)
		}
		result.Notes = append(result.Notes, fmt.Sprintf("skipped state backup %s: %s", state.ID(), reason))
	}
	return Result{}, fmt.Errorf("no intact state backup found (%d tried); %s", len(states), result.Notes[0])
}

// candidates returns the backups to try, newest first.
func candidates(ctx context.Context, target *offsite.Target, id string) ([]State, error) {
	states, err := List(ctx, target)
	if err != nil {
		return nil, err
	}
	if len(states) == 0 {
		return nil, fmt.Errorf("%s has no backup of a cluster's state; check the bucket and the prefix", offsite.URL(target.Access().Bucket))
	}
	states = slices.DeleteFunc(states, func(s State) bool { return id != "" && s.ID() != id })
	if len(states) == 0 {
		return nil, fmt.Errorf("state backup %q not found; to list them, repeat the command with --list", id)
	}
	return states, nil
}

// damage says what is wrong with a backup, or returns "" if err has another cause.
func damage(err error) string {
	switch {
	case offsite.IsStorageError(err):
	case errors.Is(err, backup.ErrKey):
		return "it was not written with this key"
	case errors.Is(err, backup.ErrTruncated):
		return "it is incomplete"
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrNoBackup):
		return "it is damaged"
	case errors.Is(err, errRenamed):
		return errRenamed.Error()
	}
	return ""
}

// otherClusters points out the backups of clusters that used the location earlier. Someone may have
// created an empty cluster and taken the location over, intending to restore it.
func otherClusters(states []State, restored State) (notes []string) {
	seen := map[string]bool{restored.Cluster: true}
	for _, state := range states {
		if !seen[state.Cluster] && state.Taken.Before(restored.Taken) {
			seen[state.Cluster] = true
			notes = append(notes, fmt.Sprintf("the location also has backups of cluster %s; to restore that one instead, run `gitswarm leave --force` and pass --state %s", state.Cluster, state.ID()))
		}
	}
	return notes
}

func (r Request) restore(ctx context.Context, state State, key backup.Key) (restore.Restored, error) {
	download, cancel := context.WithCancel(ctx)
	from, to := io.Pipe()
	done := make(chan error, 1)
	go func() {
		err := r.Target.Get(download, state.key(), offsite.GetOptions{Raw: true}, to)
		to.CloseWithError(err)
		done <- err
	}()
	restored, err := restore.Site(ctx, from, key, r.Place, func(header backup.Header, view *store.View, content *blobs.Blobs) (store.Site, error) {
		if header.Cluster != state.Cluster || !header.Taken.Truncate(time.Second).Equal(state.Taken) {
			return store.Site{}, errRenamed
		}
		return r.plan(ctx, header, view, content)
	})
	cancel()
	from.Close()
	if downloadErr := <-done; err != nil && offsite.IsStorageError(downloadErr) {
		err = downloadErr // the reader may have taken it for a truncated file
	}
	return restored, err
}

// plan returns the changes that make a state the start of a recovery.
func (r Request) plan(ctx context.Context, header backup.Header, view *store.View, content *blobs.Blobs) (site store.Site, err error) {
	if r.Rehearsal {
		r.WaitForNodes = 0 // no old node can connect
		site.Rehearsal, err = rehearsalOf(view, r.Bootstrap, r.Place.Now)
	} else {
		err = checkManagersLost(ctx, view)
	}
	if err != nil {
		return site, err
	}
	source, err := r.sourceTarget(ctx, view, content)
	if err != nil {
		return site, err
	}
	original, _ := view.Cluster()
	marker, _ := r.Target.Marker(ctx) // it may be lost; the first claim replaces it
	site.After = max(original.Epoch, marker.Epoch)
	lost := union(lostVolumes(view), lostDirectories(view, r.Rehearsal))
	for _, target := range view.BackupTargets() {
		record := view.StateBackup(target.Name)
		record.Attempted, record.Problem, record.Recovering, record.Recovery = r.Place.Now, "", nil, swarm.SiteRecovery{}
		if target.Name == source.Name {
			state := State{Taken: header.Taken.Truncate(time.Second), Cluster: header.Cluster}
			target, record.Taken, record.Object, record.Recovering = source, state.Taken, state.key(), lost
			record.Recovery = swarm.SiteRecovery{
				Began: r.Place.Now, State: header.Taken, After: r.Place.Now.Add(r.WaitForNodes), Volumes: lost, Unlisted: targetNames(view),
				Active: true, Failing: failingServices(view),
			}
		}
		target.ReadOnly = target.ReadOnly || r.Rehearsal
		site.Commands = append(site.Commands, store.Command{By: By, PutBackupTarget: &target}, store.Command{PutStateBackup: &record})
	}
	return site, nil
}

// sourceTarget returns the target that the state was read from, with the location and credentials
// that were used for it. The bucket may be a copy, so it is identified by its key first.
func (r Request) sourceTarget(ctx context.Context, view *store.View, content *blobs.Blobs) (swarm.BackupTarget, error) {
	access := r.Target.Access()
	var source swarm.BackupTarget
	best := -1
	for _, target := range view.BackupTargets() {
		at, score := target.Location, 0
		for _, same := range []bool{at.Name == access.Bucket.Name, at.Prefix == access.Bucket.Prefix, at.Endpoint == access.Bucket.Endpoint, !target.ReadOnly} {
			if score *= 2; same {
				score++
			}
		}
		if target.Recipient == r.Target.Recipient() && score > best {
			source, best = target, score
		}
	}
	if best < 0 {
		return source, errors.New("the state has no backup target with this key; download the object and restore it as a file")
	}
	credential, err := codec.Encode(swarm.Credential{Username: access.AccessKey, Password: access.SecretKey})
	if err != nil {
		return source, err
	}
	source.Location = access.Bucket
	source.Credential, err = content.PutSecret(ctx, credential)
	return source, err
}

func targetNames(view *store.View) (names []string) {
	for _, target := range view.BackupTargets() {
		names = append(names, target.Name)
	}
	return names
}

// lostVolumes returns the node-local volumes, except those of previews and removed stacks.
func lostVolumes(view *store.View) (ids []swarm.VolumeID) {
	for _, volume := range view.Volumes() {
		stack, _ := view.Stack(swarm.ServiceID(volume.ID).Stack())
		if volume.Current() && volume.Mount == nil && volume.Orphan.IsZero() && stack.Preview == nil {
			ids = append(ids, volume.ID)
		}
	}
	return union(ids, nil)
}

// checkManagersLost returns an error if one of the state's managers answers with a certificate of
// the cluster. Two copies of a cluster would compete for its nodes and delete each other's backups.
func checkManagersLost(ctx context.Context, view *store.View) error {
	original, _ := view.Cluster()
	config, err := identity.Pinned(original.Authority.Trust, identity.ProtocolWire)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	for _, node := range view.Nodes() {
		if d := node.Description; node.Role == swarm.RoleManager && d.Address != "" {
			group.Go(func() error {
				conn, err := identity.Dial(ctx, d.Address, config)
				if err != nil {
					return nil //nolint:nilerr // the manager is lost, as expected
				}
				conn.Close()
				return fmt.Errorf("the cluster's manager %s is still running at %s; stop it first, or pass --rehearsal for a trial restore", d.Hostname, d.Address)
			})
		}
	}
	return group.Wait()
}
