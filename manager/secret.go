package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/commitfiles"
	"github.com/gitswarm/gitswarm/manager/secrets"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

var _ compose.Opener = sopsTree{}

// Secrets decrypts repository files that are encrypted for the cluster, and resolves external
// secrets.
type Secrets interface {
	// Open decrypts a file. If the file's author can fix the problem, the error is a *gitsync.Unusable.
	Open(ctx context.Context, keys secrets.Keyring, name string, data []byte) ([]byte, error)
	NeedsClusterKey(source swarm.Source, paths []string) bool
	Tidy(ctx context.Context) error

	// External returns the content digest of an external secret or config.
	External(ctx context.Context, kind swarm.FileKind, name string) (swarm.Digest, error)
	RefreshSecrets(ctx context.Context, by string) (changed []string, err error)
}

// keyringOf returns the keys that a source may use. See scopeOf for inferred.
func keyringOf(view *store.View, id swarm.SourceID, inferred string) secrets.Keyring {
	source, _ := view.Source(id)
	keys := secrets.Keyring{Environment: source.Environment}
	if scope, confined := scopeOf(view, id, inferred); confined && !hasClusterKey(view, scope) {
		keys.ConfinedTo = scope.Name
	}
	return keys
}

// decryptingTree wraps a commit's tree for the Compose loader so that encrypted files are decrypted
// with the environment's keys.
func (r *renderer) decryptingTree(ctx context.Context, keys secrets.Keyring, tree *gitsync.Tree) compose.Tree {
	return r.decrypting(ctx, keys, commitfiles.Of(tree))
}

func (r *renderer) decrypting(ctx context.Context, keys secrets.Keyring, tree compose.Tree) compose.Tree {
	return sopsTree{tree, func(name string, data []byte) ([]byte, error) {
		if r.config.Secrets == nil {
			return nil, &gitsync.Unusable{Text: "is encrypted, but this manager has no decryption keys"}
		}
		return r.config.Secrets.Open(ctx, keys, name, data)
	}}
}

// sopsTree is a compose.Tree that can decrypt its sops and age files.
type sopsTree struct {
	compose.Tree
	open func(name string, data []byte) ([]byte, error)
}

// Open decrypts the contents of a file.
func (t sopsTree) Open(name string, data []byte) ([]byte, error) {
	plaintext, err := t.open(name, data)
	if unusable, ok := errors.AsType[*gitsync.Unusable](err); ok {
		return nil, &compose.Unusable{Text: unusable.Text}
	}
	return plaintext, err
}

// rejectSecretImages rejects a stack from a local directory if an image reference contains a value
// from an encrypted file. Resolving the image would leak that value to the registry.
func (c *candidate) rejectSecretImages() {
	if c.stack == nil {
		return
	}
	for _, service := range c.stack.Services {
		if c.loaded.HasSecret(service.Task.Image) {
			c.refuse(swarm.ProblemLoad, fmt.Sprintf("the image of service %s comes from an encrypted file; such a stack can only be planned from a commit", service.Name))
			return
		}
	}
}

// redact removes the values of encrypted files from everything reported about the candidate. It
// must be the last step before a problem or warning leaves the renderer.
func (c *candidate) redact() {
	c.loaded.HideFindings(c.loaded.Findings)
	c.restoreGrantCommands(c.loaded.Findings)
	if c.problem != nil {
		c.problem.Text = c.hideProblem(c.problem)
		c.problem.Risks = slices.Clone(c.problem.Risks) // a plan shares them with the state
		for i, risk := range c.problem.Risks {
			c.problem.Risks[i].Text = c.hideProblem(&swarm.Problem{Kind: c.problem.Kind, Text: risk.Text})
		}
		c.loaded.HideFindings(c.problem.Refuse)
		c.restoreGrantCommands(c.problem.Refuse)
		c.problem.Text = c.restoreGrantCommand(c.problem.Text, c.problem.Refuse)
	}
}

// hideProblem returns a problem's text without secret values. A request for approval still names the
// volumes that are in use, even if a variable chose them: those names are public already.
func (c *candidate) hideProblem(problem *swarm.Problem) string {
	var hide func(text string, public []swarm.VolumeID) string
	hide = func(text string, public []swarm.VolumeID) string {
		if len(public) == 0 {
			return c.loaded.Hide(text)
		}
		name := " " + public[0].Shown() + " "
		parts := strings.Split(text, name)
		for i, part := range parts {
			parts[i] = hide(part, public[1:])
		}
		return strings.Join(parts, name)
	}
	if problem.Kind != swarm.ProblemApproval {
		return hide(problem.Text, nil)
	}
	return hide(problem.Text, declaredVolumes(c.before))
}

// redactPlan is like redact but for a plan. If an image reference comes from an encrypted file, the
// previous reference is redacted too, because it came from an earlier version of that file.
func (c *candidate) redactPlan(plan *control.StackPlan) {
	if plan.Problem != nil {
		plan.Problem.Text = c.hideProblem(plan.Problem)
	}
	for i := range plan.Plan.Steps {
		step := &plan.Plan.Steps[i]
		old, found := c.before.Service(step.Service)
		if now, _ := c.stack.Service(step.Service); found && c.loaded.HasSecret(now.Task.Image) {
			step.Why = strings.ReplaceAll(step.Why, old.Task.Image, secretspec.Redacted)
		}
		step.Why = c.loaded.Hide(step.Why)
	}
}

// storeFile stores the content of one of a service's files and returns its digest.
func (r *renderer) storeFile(ctx context.Context, c *candidate, file swarm.File) (swarm.Digest, error) {
	if name, external := strings.CutPrefix(string(file.Content), swarm.ExternalContent); external {
		return r.external(ctx, file.Kind, name)
	}
	data, loaded := c.loaded.Contents[string(file.Content)]
	if !loaded {
		return "", errors.New("content was not loaded")
	}
	if file.Kind == swarm.FileSecret || c.loaded.Encrypted[string(file.Content)] {
		return r.blobs.PutSecret(ctx, data)
	}
	return r.blobs.Put(ctx, data)
}

func (r *renderer) external(ctx context.Context, kind swarm.FileKind, name string) (swarm.Digest, error) {
	if r.config.Secrets == nil {
		return "", errors.New("this manager has no secret store")
	}
	return r.config.Secrets.External(ctx, kind, name)
}

// sealSpec moves the sensitive parts of a service's task spec into a secret blob. It does so if the
// stack uses a value from an encrypted file, if the service uses a stored variable, or if it mounts
// a network share whose password is not in the repository.
func (r *renderer) sealSpec(ctx context.Context, c *candidate, service *swarm.Service) (err error) {
	if c.loaded.Secret || c.loaded.HidesStored() { // a route can use the middleware of another service
		service.Routes, err = secretspec.SplitRoutes(service.Routes, func(secret []byte) (swarm.Digest, error) { return r.blobs.PutSecret(ctx, secret) })
		if err != nil {
			return err
		}
	}
	redact, stored := c.loaded.StoredIn(service.Name)
	stored = stored || c.loaded.HidesStored() && slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return len(m.Passwords) > 0 })
	if !c.loaded.Secret && !stored && !mountsWithPassword(c.stack, service) {
		return nil
	}
	if err := r.describeSealed(c, service); err != nil {
		return err
	}
	service.Task.Redact = redact
	public, secret, err := secretspec.Split(service.Task)
	if err != nil {
		return err
	}
	content, err := r.blobs.PutSecret(ctx, secret)
	if err != nil {
		return fmt.Errorf("store secret values of service %s: %w", service.Name, err)
	}
	service.Task = public
	secretspec.AddRef(&service.Task, content)
	return nil
}

// mountsWithPassword reports whether the service mounts an external share with a password. Such a
// password does not appear in any Compose file.
func mountsWithPassword(stack *swarm.Stack, service *swarm.Service) bool {
	return slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool {
		return len(m.Passwords) > 0 && slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool {
			return v.External && swarm.VolumeID(v.Name).Shown() == m.Volume
		})
	})
}

// ExternalSecrets returns the external secrets and configs that stacks use, with one entry for each
// version in use.
func (s *clusterState) ExternalSecrets(ctx context.Context) ([]store.ExternalSecret, error) {
	return secrets.Rotation{Store: s.store, Content: s.content}.Used(ctx)
}

// SecretChanged rolls out the new value of an external secret or config to the stacks that use it,
// and retries stacks that were waiting for it.
func (m *Manager) SecretChanged(ctx context.Context, secret store.ExternalSecret, by string) error {
	if err := m.rotation().Give(ctx, secret, by); err != nil {
		return err
	}
	return m.watches.RetryWaiting(ctx)
}

func (r *renderer) rotation() secrets.Rotation {
	return secrets.Rotation{Store: r.store, Content: r.content, Render: r.rerender, External: r.external, Kept: contentsOf}
}

// rerender assigns new specs to a modified copy of an accepted stack and stores it.
func (r *renderer) rerender(ctx context.Context, stack, before *swarm.Stack) (swarm.Digest, error) {
	for _, service := range reconciler.Ordered(stack) {
		if err := r.assignSpec(ctx, stack, service, before); err != nil {
			return "", err
		}
	}
	return r.put(ctx, stack)
}
