package pullrequests

import (
	"context"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // hashes a random password, so collisions do not matter
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/signature"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// An applier holds the state of one ApplyPreview call.
type applier struct {
	*Runner
	order    control.PreviewOrder
	by       string
	view     *store.View
	now      time.Time
	source   swarm.Source
	rules    previews.Limits
	accepted *gitsync.Commit // provides the preview rules
	commit   *gitsync.Commit // provides the stacks
	password string

	discovered []gitsync.Found  // all stacks in commit
	credential swarm.Credential // the source's git credential
}

func (a *applier) apply(ctx context.Context) (login control.PreviewLogin, err error) {
	if a.source, err = a.resolveSource(); err != nil {
		return login, err
	}
	if a.accepted, a.rules, err = a.Runner.rules(a.source); err != nil {
		return login, err
	}
	ttl, err := resolveTTL(a.rules, a.order.TTL)
	if err != nil {
		return login, err
	}
	all := previews.All(a.view.Previews())
	if err := previews.CheckQuota(all, a.source.ID, a.order.Name, a.rules.Most); err != nil {
		return login, failure.Conflict(err.Error(), "")
	}
	if a.commit, err = a.fetch(ctx); err != nil {
		return login, err
	}
	found, err := a.selectStacks(ctx, all)
	if err != nil {
		return login, err
	}
	preview := swarm.Preview{Name: a.order.Name, Source: a.source.ID, Ref: a.order.Ref, By: a.by, Until: a.now.Add(ttl)}
	if a.Store.Speaks(store.IdleLevel) {
		preview.IdleAfter = a.rules.Idle
	}
	if preview.Login, err = a.login(ctx, all); err != nil {
		return login, err
	}
	accept, err := a.render(ctx, found, &preview)
	if err != nil {
		return login, err
	}
	if login.Password = a.password; a.password != "" {
		login.User = user
	}
	return login, a.accept(ctx, accept, &login)
}

// accept submits the stacks for rollout. A stack definition that failed before is retried, because
// the preview was requested explicitly.
func (a *applier) accept(ctx context.Context, accept *store.AcceptStacks, login *control.PreviewLogin) error {
	if err := a.Store.Admit(ctx, store.Command{By: a.by, AcceptStacks: accept}); err != nil {
		return err
	}
	for _, stack := range accept.Stacks {
		login.Stacks = append(login.Stacks, stack.Name)
		for _, warning := range stack.Warnings {
			login.Warnings = append(login.Warnings, findingLine(warning))
		}
		record, _ := a.Store.View().Stack(stack.Name)
		failed := slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == stack.Head.Content })
		if failed || record.Rollout.Phase == swarm.PhaseFailed && record.Rollout.To.Content == stack.Head.Content {
			if err := a.Stacks.Retry(ctx, stack.Name, a.by); err != nil {
				return err
			}
		}
	}
	return nil
}

// resolveSource returns the requested source, or the only source if none was specified.
func (a *applier) resolveSource() (swarm.Source, error) {
	all := a.view.Sources()
	if a.order.Source != "" {
		source, found := a.view.Source(a.order.Source)
		if !found {
			return source, failure.NotFound("source "+string(a.order.Source)+" not found", "run `gitswarm source ls` to list sources")
		}
		return source, nil
	}
	if len(all) != 1 {
		return swarm.Source{}, failure.Conflict(fmt.Sprintf("the cluster has %d sources", len(all)), "select one with "+status.SourceChoices(all))
	}
	return all[0], nil
}

// fetch fetches the requested ref and verifies its signature. The preview's git objects are cached,
// so later fetches are incremental.
func (a *applier) fetch(ctx context.Context) (*gitsync.Commit, error) {
	if a.source.Credential != "" {
		data, err := a.Blobs.Get(ctx, a.source.Credential)
		if err == nil {
			err = codec.Decode(data, &a.credential)
		}
		if err != nil {
			return nil, fmt.Errorf("read the source's credential: %w", err)
		}
	}
	commit, err := a.Git.Fetch(ctx, a.sourceAt(a.order.Ref), a.credential)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", a.order.Ref, err)
	}
	cluster, _ := a.view.Cluster()
	if err := signature.CheckRef(cluster.Settings.CommitSigners, commit.Raw, commit.Tag, a.now); err != nil {
		return nil, fmt.Errorf("read %s: %w", a.order.Ref, err)
	}
	return commit, nil
}

// sourceAt returns a copy of the source that tracks the given branch instead. The copy has its own
// ID, so its git objects are stored separately.
func (a *applier) sourceAt(branch string) swarm.Source {
	source := a.source
	source.ID += swarm.SourceID("-preview-" + a.order.Name)
	source.Branch = branch
	return source
}

// selectStacks returns the stacks that the preview should run. If the request names no stacks, it
// selects the stacks that the pull request changed and those already in the preview.
func (a *applier) selectStacks(ctx context.Context, all []previews.Group) ([]gitsync.Found, error) {
	discovered, err := gitsync.Discover(a.commit.Tree, a.Stacks.SearchOf(a.source))
	if err != nil {
		return nil, fmt.Errorf("find stacks in %s: %w", a.commit.Revision.Short(), err)
	}
	a.discovered = discovered.Stacks
	inPreview := func(stack swarm.StackName) bool {
		return slices.ContainsFunc(all, func(p previews.Group) bool {
			return p.Name == a.order.Name && p.Source == a.source.ID && slices.ContainsFunc(p.Stacks, func(r swarm.StackRecord) bool {
				return r.Name == swarm.StackName(p.Name)+"-"+stack
			})
		})
	}
	isChanged := a.dirChanged
	var changed []string
	if len(a.order.Stacks) == 0 && len(discovered.Stacks) > 1 {
		changed, err = a.Git.ChangedSince(ctx, a.sourceAt(a.source.Branch), a.credential, a.commit)
		if err == nil { // fails if the server has too little history
			isChanged = func(found gitsync.Found) bool { return a.containsAny(found, changed) }
		}
	}
	var chosen []gitsync.Found
	var names []string
	for _, found := range discovered.Stacks {
		names = append(names, string(found.Name))
		switch {
		case len(a.order.Stacks) > 0 && !slices.Contains(a.order.Stacks, found.Name):
		case len(a.order.Stacks) == 0 && len(discovered.Stacks) > 1 && !inPreview(found.Name) && !isChanged(found) && !a.inputsChanged(found, changed):
		default:
			chosen = append(chosen, found)
		}
	}
	for _, name := range a.order.Stacks {
		if !slices.Contains(names, string(name)) {
			return nil, failure.NotFound(fmt.Sprintf("%s has no stack %s", a.commit.Revision.Short(), name), fmt.Sprintf("available stacks: %v", names))
		}
	}
	if len(chosen) == 0 {
		return nil, withCode(failure.Conflict(a.commit.Revision.Short()+" changes no stack", fmt.Sprintf("select stacks with --stack; available stacks: %v", names)), control.CodeUnchanged)
	}
	return chosen, nil
}

// containsAny reports whether any of files is in the stack's directory.
func (a *applier) containsAny(found gitsync.Found, files []string) bool {
	dir, err := a.commit.Tree.Real(found.Dir)
	return err != nil || slices.ContainsFunc(files, func(file string) bool { return dir == "" || strings.HasPrefix(file, dir+"/") })
}

// inputsChanged reports whether the commit changes something that the deployed stack reads, such as
// a build context outside its directory. Without a list of changed files it compares the commit with
// the accepted one.
func (a *applier) inputsChanged(found gitsync.Found, changed []string) bool {
	record, _ := a.view.Stack(found.Name)
	if changed != nil {
		return gitsync.Touches(changed, found, record.Inputs.Paths)
	}
	now, err := a.commit.Tree.Digest(record.Inputs.Paths)
	before, beforeErr := a.accepted.Tree.Digest(record.Inputs.Paths)
	return err != nil || beforeErr != nil || now != before
}

// dirChanged reports whether the stack's directory differs from the accepted commit.
func (a *applier) dirChanged(found gitsync.Found) bool {
	now, err := a.commit.Tree.Hash(found.Dir)
	before, beforeErr := a.accepted.Tree.Hash(found.Dir)
	return err != nil || beforeErr != nil || now != before
}

// login returns the digest of the blob that holds the preview's password, generating a password if
// needed. The password does not change during the preview's lifetime.
func (a *applier) login(ctx context.Context, all []previews.Group) (swarm.Digest, error) {
	if a.rules.Open {
		return "", nil
	}
	for _, p := range all {
		if p.Name == a.order.Name && p.Source == a.source.ID && p.Login != "" {
			data, err := a.Blobs.Get(ctx, p.Login)
			a.password = string(data)
			return p.Login, err
		}
	}
	a.password = rand.Text()
	return a.Blobs.PutSecret(ctx, []byte(a.password))
}

// user is the basic auth user name for all previews.
const user = "preview"

func htpasswdEntry(password string) string {
	sum := sha1.Sum([]byte(password)) //nolint:gosec // as above
	return user + ":{SHA}" + base64.StdEncoding.EncodeToString(sum[:])
}

// render renders the chosen stacks and returns the Raft command that submits them for rollout.
func (a *applier) render(ctx context.Context, chosen []gitsync.Found, preview *swarm.Preview) (*store.AcceptStacks, error) {
	topology, err := a.topology(ctx, chosen)
	if err != nil {
		return nil, err
	}
	accept, rejections, used := &store.AcceptStacks{}, []string{}, map[string]bool{}
	for _, found := range chosen {
		stack := found.Name
		record, _ := a.view.Stack(swarm.StackName(a.order.Name) + "-" + stack)
		name, err := previews.StackName(a.order.Name, a.source.ID, stack, record, a.view.Grants())
		if err != nil {
			return nil, failure.Conflict(err.Error(), "")
		}
		found.Name = name
		rendering := Rendering{Source: a.source, Preview: a.order.Name, From: a.commit, Tree: a.tree, Fresh: slices.Sorted(maps.Values(a.order.Images))}
		if rendering.Found, err = a.withOverrides(found); err != nil {
			return nil, err
		}
		rendering.Make = func(loaded compose.Loaded) previews.Result {
			for _, service := range loaded.Stack.Services {
				used[service.Name] = true
			}
			return previews.Render(previews.Request{
				Name: a.order.Name, Stack: loaded.Stack, Rules: a.rules, Images: a.order.Images, Login: htpasswdEntry(a.password), Place: loaded.Place,
				Topology: topology,
			})
		}
		rendered, err := a.Stacks.Render(ctx, rendering)
		if err != nil {
			return nil, err
		}
		if problem := rendered.Problem; problem != nil {
			rejections = append(rejections, problemLines(stack, problem)...)
		}
		rendered.Preview = preview
		accept.Stacks = append(accept.Stacks, rendered)
	}
	for service := range a.order.Images {
		if len(rejections) == 0 && !used[service] {
			rejections = append(rejections, fmt.Sprintf("--image: service %s not found in any stack of the preview", service))
		}
	}
	return accept, rejectionError(rejections)
}

// findingLine formats a finding, with its location if it has one.
func findingLine(f swarm.Finding) string {
	if f.File == "" {
		return f.Text
	}
	return compose.FindingText(f)
}

// problemLines returns one line per finding, with its file and line number.
func problemLines(stack swarm.StackName, problem *swarm.Problem) (lines []string) {
	for _, f := range problem.Refuse {
		lines = append(lines, findingLine(f))
	}
	if len(lines) == 0 {
		lines = append(lines, string(stack)+": "+problem.Text)
	}
	return lines
}

// withOverrides adds the requested variables and the preview override files to a stack. An override
// file is added only if the source's accepted commit has it in the stack's directory.
func (a *applier) withOverrides(found gitsync.Found) (gitsync.Found, error) {
	found.Files, found.Variables = slices.Clone(found.Files), maps.Clone(found.Variables)
	if found.Variables == nil {
		found.Variables = map[string]string{}
	}
	maps.Copy(found.Variables, a.order.Variables)
	found.Variables["GITSWARM_PREVIEW"] = a.order.Name
	for _, name := range a.rules.Overrides {
		file := path.Join(found.Dir, name)
		switch _, err := a.accepted.Tree.Stat(file); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return found, err
		default:
			found.Files = append(slices.DeleteFunc(found.Files, func(other string) bool { return other == file }), file)
		}
	}
	return found, nil
}
