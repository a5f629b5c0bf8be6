package backuptarget

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/offsite"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// requestTimeout limits each of the two steps of Set that talk to the bucket.
const requestTimeout = 20 * time.Second

var isValidName = lazyregexp.New(`^[a-z0-9][a-z0-9_.-]{0,62}$`).MatchString

// Set adds or updates a target. It verifies new connection settings before it stores them, and then
// imports the backups that are on the target.
func (t Targets) Set(ctx context.Context, change control.BackupTargetChange, by string) (result control.BackupTargetResult, err error) {
	if !t.Store.Speaks(swarm.RecoveryLevel) {
		return result, failure.Conflict("some managers do not support backup targets", "run `gitswarm cluster upgrade`")
	}
	old, config, err := t.current(ctx, change)
	if err != nil {
		return result, err
	}
	target := apply(old, change)
	config.Access.Bucket = target.Location
	if change.SecretKey != "" {
		config.Access.AccessKey, config.Access.SecretKey = change.AccessKey, change.SecretKey
	}
	if err := cmp.Or(t.checkEpoch(target), t.validate(target, change)); err != nil {
		return result, err
	}
	client, err := offsite.Open(config)
	if err != nil {
		return result, failure.Invalid(err.Error(), "")
	}
	defer client.Close()

	reconnect := change.SecretKey != "" || change.Endpoint != nil || change.Region != nil || len(change.Authority) > 0 ||
		change.TakeOver || old.ReadOnly && !target.ReadOnly
	if reconnect {
		target.Unlisted = t.Store.Speaks(swarm.ChangeLevel) // another cluster may have written to it, or it is another bucket
		if result.Lock, err = t.verify(ctx, client, target, change.TakeOver); err != nil {
			return result, explain(err, change)
		}
	}
	if result.Target, err = t.save(ctx, target, client, by); err != nil {
		return result, err
	}
	if change.URL != "" && change.Key == "" {
		result.GeneratedKey = config.Identity
	}
	if reconnect {
		if result.Imported, err = t.adopt(ctx, client, target, change.TakeOver); err != nil {
			result.Warning = err.Error() // an error would keep the generated key from the user
		}
	}
	return result, nil
}

// current returns the target that a change applies to, and its secrets.
func (t Targets) current(ctx context.Context, change control.BackupTargetChange) (target swarm.BackupTarget, config offsite.Config, err error) {
	target, err = t.get(change.Name)
	switch {
	case change.URL == "" && err != nil:
		return target, config, err
	case change.URL == "" && change.Key != "":
		return target, config, failure.Invalid("the key of a backup target cannot be changed", "add a target with another prefix")
	case change.URL == "":
		config, err = t.config(ctx, target)
		return target, config, err
	case err == nil:
		return target, config, failure.Conflict("backup target "+change.Name+" already exists", "change it with `gitswarm backup target set`")
	}
	target = swarm.BackupTarget{Name: change.Name, Created: t.Store.Now()}
	if target.Location, err = offsite.ParseURL(change.URL); err != nil {
		return target, config, failure.Invalid(err.Error(), "")
	}
	writable := func(other swarm.BackupTarget) bool { return !other.ReadOnly }
	target.Default = !valueOr(change.ReadOnly, false) && !slices.ContainsFunc(t.Store.View().BackupTargets(), writable)
	if config.Identity = change.Key; change.Key == "" {
		config.Identity, err = offsite.NewIdentity()
	}
	return target, config, err
}

func apply(target swarm.BackupTarget, change control.BackupTargetChange) swarm.BackupTarget {
	target.Location.Endpoint = strings.TrimSuffix(valueOr(change.Endpoint, target.Location.Endpoint), "/")
	target.Location.Region = valueOr(change.Region, target.Location.Region)
	if len(change.Authority) > 0 {
		target.Location.Authority = change.Authority
	}
	target.Default = valueOr(change.Default, target.Default)
	target.ReadOnly = valueOr(change.ReadOnly, target.ReadOnly)
	target.PulledImages = valueOr(change.PulledImages, target.PulledImages)
	target.StateInterval = valueOr(change.StateInterval, target.StateInterval)
	return target
}

func valueOr[T any](value *T, fallback T) T {
	if value == nil {
		return fallback
	}
	return *value
}

func (t Targets) validate(target swarm.BackupTarget, change control.BackupTargetChange) error {
	switch {
	case !isValidName(target.Name) || target.Name == swarm.NoBackupTarget:
		return failure.Invalid(fmt.Sprintf("invalid target name %q", target.Name), `use lowercase letters, digits, dots, dashes and underscores; "none" is reserved`)
	case target.ReadOnly && (change.TakeOver || valueOr(change.Default, false)):
		return failure.Invalid("a read-only target cannot be taken over or be the default", "pass --read-only=false")
	case target.StateInterval != 0 && target.StateInterval < time.Minute:
		return failure.Invalid("the state interval is shorter than one minute", "")
	}
	for _, other := range t.Store.View().BackupTargets() {
		if url := offsite.URL(target.Location); other.Name != target.Name && other.Location.Endpoint == target.Location.Endpoint && offsite.URL(other.Location) == url {
			return failure.Conflict(url+" is already backup target "+other.Name, "use another prefix")
		}
	}
	return nil
}

// verify checks that the cluster can use a location, without claiming it. It returns the duration
// of the bucket's object lock.
func (t Targets) verify(ctx context.Context, client *offsite.Target, target swarm.BackupTarget, takeOver bool) (time.Duration, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout, fmt.Errorf("the server did not respond within %s", requestTimeout))
	defer cancel()
	marker, err := client.Marker(ctx)
	cluster, _ := t.Store.View().Cluster()
	unclaimed := errors.Is(err, fs.ErrNotExist)
	switch {
	case unclaimed && target.ReadOnly:
		return 0, fmt.Errorf("%s holds no backups of a cluster", offsite.URL(target.Location))
	case err != nil && !unclaimed, target.ReadOnly:
		return 0, err
	case marker.Cluster == cluster.ID && marker.Epoch > cluster.Epoch && !takeOver:
		return 0, &offsite.SupersededError{By: marker.Epoch}
	case !unclaimed && marker.Cluster != t.Store.View().ClusterID() && !takeOver:
		return 0, fmt.Errorf("%s: %w (cluster ID %s)", offsite.URL(target.Location), offsite.ErrOtherCluster, marker.Cluster)
	}
	return client.Probe(ctx)
}

func explain(err error, change control.BackupTargetChange) error {
	remedy := ""
	switch _, superseded := errors.AsType[*offsite.SupersededError](err); {
	case superseded:
		remedy = "pass --take-over to make this the production cluster again, which supersedes the other one"
	case errors.Is(err, offsite.ErrWrongKey) && change.URL != "":
		remedy = "pass their key with --key-file, or use another prefix"
	case errors.Is(err, offsite.ErrOtherCluster):
		remedy = "use another prefix; pass --read-only to restore its backups here, or --take-over if that cluster no longer exists"
	}
	return failure.Conflict("cannot use backup target "+change.Name+": "+err.Error(), remedy)
}

// save stores a target with the client's credentials and key.
func (t Targets) save(ctx context.Context, target swarm.BackupTarget, client *offsite.Target, by string) (swarm.BackupTarget, error) {
	if t.Secrets == nil {
		return target, errors.ErrUnsupported
	}
	credential, err := codec.Encode(swarm.Credential{Username: client.Access().AccessKey, Password: client.Access().SecretKey})
	if err != nil {
		return target, err
	}
	if target.Credential, err = t.Secrets.PutSecret(ctx, credential); err != nil {
		return target, fmt.Errorf("store credentials of backup target %s: %w", target.Name, err)
	}
	if target.Identity, err = t.Secrets.PutSecret(ctx, []byte(client.Identity())); err != nil {
		return target, fmt.Errorf("store key of backup target %s: %w", target.Name, err)
	}
	target.Recipient = client.Recipient()
	if stored, exists := t.Store.View().BackupTarget(target.Name); exists && stored.Recipient != target.Recipient {
		return target, failure.Conflict("backup target "+target.Name+" was just added by another request", "")
	}
	_, err = t.Store.Propose(ctx, store.Command{By: by, PutBackupTarget: &target})
	return target, err
}

// adopt claims a target's location and imports its backups. It runs after the target is stored, so
// that a marker never names a key that was lost.
func (t Targets) adopt(ctx context.Context, client *offsite.Target, target swarm.BackupTarget, takeOver bool) (imported int, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout, errors.New("reading the list of backups takes long and continues in the background"))
	defer cancel()
	if takeOver {
		err = t.takeOver(ctx, client)
	} else if !target.ReadOnly {
		err = t.claim(ctx, client)
	}
	if err != nil {
		return 0, err
	}
	return t.Import(ctx, target.Name)
}

// Key returns a target's age identity. That of swarm.NoBackupTarget opens the backups on nodes.
func (t Targets) Key(ctx context.Context, name string) (string, error) {
	if name == swarm.NoBackupTarget {
		return t.clusterKey(ctx)
	}
	target, err := t.get(name)
	if err != nil {
		return "", err
	}
	config, err := t.config(ctx, target)
	return config.Identity, err
}

// List returns all targets, sorted by name.
func (t Targets) List() (all []control.BackupTargetUsage) {
	view := t.Store.View()
	for _, target := range view.BackupTargets() {
		all = append(all, usageOf(view, target))
	}
	return all
}

func usageOf(view *store.View, target swarm.BackupTarget) control.BackupTargetUsage {
	usage := control.BackupTargetUsage{Target: target, URL: offsite.URL(target.Location)}
	for _, state := range view.StateBackups() {
		if state.Target == target.Name {
			usage.State, usage.Problem = state, state.Problem
		}
	}
	for _, backup := range view.Backups() {
		switch {
		case backup.Second.Target == target.Name && backup.Second.Stored():
			usage.Backups++
			usage.Size += backup.Second.Size
		case backup.Offsite.Target != target.Name || !backup.Good():
		case backup.Offsite.Stored():
			usage.Backups++
			usage.Size += backup.Offsite.Size
		case backup.Node != "":
			usage.Pending++
			usage.Problem = cmp.Or(backup.Offsite.Problem, usage.Problem)
		}
	}
	for _, w := range view.Windows() {
		if w.Target == target.Name && len(w.Bases) > 0 {
			usage.Backups++
			usage.Size += w.Size
		}
	}
	return usage
}
