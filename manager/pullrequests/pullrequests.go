// Package pullrequests runs preview environments for pull requests. A preview is a copy of a
// repository's stacks that runs alongside production.
//
// The stacks are read from the requested commit, but the preview rules are read from the source's
// latest accepted commit. Package previews converts the stacks, which are then rolled out like
// those of any other commit.
package pullrequests

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Environment is the name of the environment whose keys decrypt files in previews. Previews use no
// other keys.
const Environment = "previews"

// Config holds the dependencies of a Runner.
type Config struct {
	Store   *store.Store // required
	Blobs   Blobs        // required
	Git     Git          // required
	Secrets Secrets      // required
	Stacks  Stacks       // required
	Log     *slog.Logger // required

	Requests Requests // optional; if nil, idle previews are never stopped

	// MergeBase is optional; see gitsync.Syncer. Without it, a pull request's entries in gitswarm.yaml are
	// compared with the tracked branch's.
	MergeBase func(context.Context, swarm.Source, swarm.Credential, *gitsync.Commit, func(*gitsync.Commit) error) error

	// InBranch is optional; see gitsync.Syncer. Without it, only a trusted order gets another environment's data.
	InBranch func(context.Context, swarm.Source, swarm.Credential, swarm.Revision) (bool, error)

	// Supersedes is optional; see gitsync.Syncer. Without it, the last request for a preview wins.
	Supersedes func(_ context.Context, _ swarm.Source, _ swarm.Credential, newer, older swarm.Revision) (bool, error)

	// Rehearsals need these; see gitsync.Syncer and dispatcher.Dispatcher.
	FetchRevision func(context.Context, swarm.Source, swarm.Credential, swarm.Revision) (*gitsync.Commit, error)
	Command       func(context.Context, swarm.ExecRequest, io.Reader, io.Writer) error
}

// Requests reports HTTP activity on the routes of previews.
type Requests interface {
	// Quiet returns the time since the last request for each of the given preview stacks. It
	// returns an error if any node fails to respond.
	Quiet(ctx context.Context, stacks []swarm.StackName) ([]time.Duration, error)
}

// Blobs stores passwords encrypted.
type Blobs interface {
	Get(context.Context, swarm.Digest) ([]byte, error)
	PutSecret(context.Context, []byte) (swarm.Digest, error)
}

// Git reads commits.
type Git interface {
	Commit(swarm.Source, swarm.Revision) (*gitsync.Commit, error) // a commit already fetched from the source
	Fetch(context.Context, swarm.Source, swarm.Credential) (*gitsync.Commit, error)
	// ChangedSince returns the files that a commit changed since it diverged from the source's
	// branch.
	ChangedSince(context.Context, swarm.Source, swarm.Credential, *gitsync.Commit) ([]string, error)
}

// Secrets decrypts files using only the keys of one environment.
type Secrets interface {
	OpenWith(ctx context.Context, environment, name string, data []byte) ([]byte, error)
}

// Stacks is the part of the manager that renders and rolls out stacks.
type Stacks interface {
	SearchOf(source swarm.Source) gitsync.Search // returns the source's stack discovery settings
	// Render processes a stack in the same way as for a normal commit, but does not submit it for
	// rollout.
	Render(context.Context, Rendering) (store.AcceptStack, error)
	Retry(ctx context.Context, stack swarm.StackName, by string) error
}

// A Rendering is a request to render one stack of a preview.
type Rendering struct {
	Source swarm.Source // its head commit provides the policy for stacks
	From   *gitsync.Commit
	Found  gitsync.Found                   // with the stack's preview name
	Tree   func(compose.Tree) compose.Tree // wraps the tree of From for reading Compose files
	Make   func(compose.Loaded) previews.Result
	Fresh  []string        // images whose tags must be resolved again
	Pinned []swarm.Service // provide the images of their namesakes, which are then neither built nor resolved

	Variables map[string]string // of the request; they are hidden like stored ones, and override all others

	Preview string // name of the preview, which scopes its builds

	Former    swarm.StackName           // the stack of the preview that this one continues; empty if it is not renamed
	Overrides *compose.PreviewOverrides // the override files among those of Found
	Shared    map[string]string         // generated values; one map for all stacks of a request

	// Stacks has all stacks of the request by their preview names, before their conversion.
	Stacks map[swarm.StackName]*swarm.Stack

	// Inspect, if set, receives the loaded stack instead of Make, and rendering stops there.
	Inspect func(compose.Loaded)
}

// A Runner applies, extends and removes previews on request, and removes expired previews.
type Runner struct {
	Config
	busy sync.Map // has a channel for each preview that a request is changing, closed when it is done
}

// New returns a Runner.
func New(config Config) *Runner { return &Runner{Config: config} }

// lock waits for the other requests that change a preview. Each builds on the stored request.
func (r *Runner) lock(ctx context.Context, source swarm.SourceID, name string) (unlock func(), _ error) {
	key, done := [2]string{string(source), name}, make(chan struct{})
	for {
		other, taken := r.busy.LoadOrStore(key, done)
		if !taken {
			return func() { r.busy.Delete(key); close(done) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// maxAttempts bounds how often a request is rendered while its stacks change. Each build that ends and each
// step of a rename costs one, and giving up would fail the commit's status.
const maxAttempts = 20

// ApplyPreview starts a preview or updates it in place. Its stacks are accepted atomically.
func (r *Runner) ApplyPreview(ctx context.Context, order control.PreviewOrder, by string) (control.PreviewLogin, error) {
	if !r.Store.Speaks(store.PreviewLevel) {
		return control.PreviewLogin{}, failure.Conflict("preview: a manager is running an older version that does not support previews", "gitswarm cluster upgrade")
	}
	if err := previews.CheckName(order.Name); err != nil {
		return control.PreviewLogin{}, failure.Invalid(err.Error(), "")
	}
	login, err := r.apply(ctx, order, by)
	if errors.Is(err, store.ErrStale) {
		return login, failure.Conflict("preview "+order.Name+": changed meanwhile by another request", "apply it again")
	}
	if err != nil {
		return login, fmt.Errorf("preview %s: %w", order.Name, err)
	}
	return login, nil
}

func (r *Runner) apply(ctx context.Context, order control.PreviewOrder, by string) (login control.PreviewLogin, _ error) {
	source, err := resolveSource(r.Store.View(), order.Source)
	if err != nil {
		return login, err
	}
	unlock, err := r.lock(ctx, source.ID, order.Name)
	if err != nil {
		return login, err
	}
	defer unlock()
	if current, _ := r.Store.View().PreviewEnvironment(source.ID, order.Name); current.Rehearses != "" {
		return login, failure.Conflict("the rehearsal of "+current.Rehearses+" is using this name", "choose another preview name")
	}
	for range maxAttempts {
		a := &applier{Runner: r, order: order, by: by, source: source, view: r.Store.View(), now: time.Now().UTC(), shared: map[string]string{}}
		if login, err = a.apply(ctx); err == nil || !errors.Is(err, store.ErrStale) && !a.overtakenByRename() {
			break
		}
	}
	if err == nil && by != "" {
		err = r.repeatRehearsal(ctx, source.ID, order.Name)
	}
	return login, err
}

// overtakenByRename reports whether a rename that waited for its build has completed since the preview was read.
// A refusal may then be due to the outdated names.
func (a *applier) overtakenByRename() bool {
	return slices.ContainsFunc(a.current.Stacks, func(old swarm.StackRecord) bool {
		now, _ := a.Store.View().Stack(old.Name)
		return old.Transfer != nil && now.Transfer == nil && !now.Removing
	})
}

// PreviewLogin returns the stacks and credentials of a preview. It changes nothing.
func (r *Runner) PreviewLogin(ctx context.Context, source swarm.SourceID, name string) (login control.PreviewLogin, _ error) {
	preview, err := r.find(source, name)
	if err != nil {
		return login, err
	}
	for _, record := range preview.Stacks {
		login.Stacks = append(login.Stacks, record.Name)
	}
	if preview.Login == "" {
		return login, nil
	}
	password, err := r.Blobs.Get(ctx, preview.Login)
	if err != nil {
		return login, fmt.Errorf("read the password of preview %s: %w", name, err)
	}
	login.User, login.Password = user, string(password)
	return login, nil
}

// EndPreview removes a preview and all of its resources. It is called on request and when the
// preview's pull request is closed.
func (r *Runner) EndPreview(ctx context.Context, source swarm.SourceID, name, by string) ([]swarm.StackName, error) {
	preview, err := r.find(source, name)
	if err != nil {
		return nil, err
	}
	unlock, err := r.lock(ctx, preview.Source, name)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if preview, err = r.find(preview.Source, name); err != nil { // it may have gained stacks
		return nil, err
	}
	for i := range preview.Stacks {
		preview.Stacks[i].Version = 0 // a build that ends meanwhile must not void the removal
	}
	return r.removeStacks(ctx, preview.Stacks, by)
}

// ExtendPreview sets a preview to expire ttl from now. A zero ttl selects the configured TTL.
func (r *Runner) ExtendPreview(ctx context.Context, source swarm.SourceID, name string, ttl time.Duration, by string) (until time.Time, err error) {
	preview, err := r.find(source, name)
	if err != nil {
		return until, err
	}
	view := r.Store.View()
	src, found := view.Source(preview.Source)
	if !found {
		return until, failure.Conflict("source "+string(preview.Source)+" has been removed", "")
	}
	_, rules, err := r.rules(src)
	if err != nil {
		return until, err
	}
	if ttl, err = resolveTTL(rules, ttl); err != nil {
		return until, err
	}
	until = time.Now().UTC().Add(ttl)
	accept := &store.AcceptStacks{}
	for _, record := range preview.Stacks {
		extended := *record.Preview
		extended.Until, extended.Idle = until, time.Time{}
		update := revisions.Update(record, record.Accepted, nil)
		switch {
		case record.AwaitsBuild() || record.Held():
			update = revisions.Update(record, record.Head, nil)
		case record.Problem != nil && r.Store.Speaks(previewenv.Level): // as after a rollback: the commit is still not deployed
			update = revisions.Update(record, record.Head, record.Problem)
		}
		update.Preview = &extended
		accept.Stacks = append(accept.Stacks, update)
	}
	return until, r.Store.Admit(ctx, store.Command{By: by, AcceptStacks: accept})
}

// find returns the preview with the given name. If source is empty, the name must be unique across
// sources.
func (r *Runner) find(source swarm.SourceID, name string) (previews.Group, error) {
	var found []previews.Group
	for _, preview := range previews.All(r.Store.View().Previews()) {
		if preview.Name == name && (source == "" || preview.Source == source) {
			found = append(found, preview)
		}
	}
	switch len(found) {
	case 0:
		return previews.Group{}, withCode(failure.NotFound(fmt.Sprintf("preview %q not found", name), "run `gitswarm preview ls` to list previews"), control.CodeMissing)
	case 1:
		return found[0], nil
	}
	return found[0], failure.Conflict(fmt.Sprintf("sources %s and %s both have a preview named %s", found[0].Source, found[1].Source, name), "select one with --source or --env")
}

func (r *Runner) removeStacks(ctx context.Context, records []swarm.StackRecord, by string) (names []swarm.StackName, err error) {
	accept := &store.AcceptStacks{}
	for _, record := range records {
		names = append(names, record.Name)
		accept.Stacks = append(accept.Stacks, removal(record))
	}
	return names, r.Store.Admit(ctx, store.Command{By: by, AcceptStacks: accept})
}

func removal(record swarm.StackRecord) store.AcceptStack {
	return store.AcceptStack{
		Name: record.Name, Path: record.Path, Head: swarm.Rendered{Revision: record.Head.Revision}, Removed: true, Released: record.Gate != nil,
		Version: record.Version,
	}
}

// rules returns the preview rules and the commit that they were read from. The rules always come
// from the head of the source's branch, never from the pull request.
func (r *Runner) rules(source swarm.Source) (*gitsync.Commit, previews.Limits, error) {
	errDisabled := failure.Conflict("source "+string(source.ID)+" does not have previews enabled", "add this to gitswarm.yaml and push it first: previews: {host: \"{name}.{host}\"}")
	if !source.Approved || source.Status.Head == "" {
		return nil, previews.Limits{}, failure.Conflict("source "+string(source.ID)+" is not approved yet", "run `gitswarm status` to see what needs approval")
	}
	accepted, err := r.Git.Commit(source, source.Status.Head)
	if err != nil {
		return nil, previews.Limits{}, fmt.Errorf("read preview settings: %w", err)
	}
	config, err := gitsync.FindPreviews(accepted.Tree, gitsync.Search{Path: source.Path, Rule: source.Discovery})
	if err != nil {
		return nil, previews.Limits{}, fmt.Errorf("read preview settings: %w", err)
	}
	if config == nil {
		return nil, previews.Limits{}, errDisabled
	}
	return accepted, previews.Limits(*config), nil
}

// resolveTTL returns the lifetime of a preview: the requested TTL, or the maximum if none was
// requested.
func resolveTTL(rules previews.Limits, requested time.Duration) (time.Duration, error) {
	switch {
	case requested == 0:
		return rules.TTL, nil
	case requested > rules.TTL:
		return 0, failure.Conflict(fmt.Sprintf("the maximum preview TTL is %s", status.Ago(rules.TTL)), "use a shorter TTL, or change `previews.ttl` in gitswarm.yaml")
	}
	return requested, nil
}

// rejectionError combines the reasons why stacks cannot run into one error. It returns nil if there
// are none.
func rejectionError(rejections []string) error {
	if len(rejections) == 0 {
		return nil
	}
	slices.Sort(rejections)
	return withCode(failure.Conflict("nothing was started: "+strings.Join(slices.Compact(rejections), "\n"), ""), control.CodeNotApplied)
}

// withCode sets the machine-readable code of an API failure.
func withCode(err error, code string) error {
	if failed, ok := errors.AsType[*failure.Failure](err); ok {
		failed.Code = code
	}
	return err
}
