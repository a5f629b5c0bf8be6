package certificates

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// SetFromSecrets loads a certificate and its key from one or more secrets, and reloads them
// whenever the secrets change. Each secret is given as NAME for an external secret, or as
// STACK/NAME for a secret that a stack uses.
func (r *Renewer) SetFromSecrets(ctx context.Context, secrets []string, by string) (swarm.HostCertificate, error) {
	names := strings.Join(secrets, " ")
	contents, err := r.secretDigests(ctx, r.Store.View(), names)
	var c swarm.HostCertificate
	if err == nil {
		c, err = r.readSecrets(ctx, names, contents)
	}
	if err != nil {
		return swarm.HostCertificate{}, fmt.Errorf("set a certificate from secret %s: %w", strings.Join(secrets, " and "), err)
	}
	return c, r.put(ctx, c, by)
}

// secretDigests returns the current content digest of each secret in a space-separated list of
// names.
func (r *Renewer) secretDigests(ctx context.Context, view *store.View, names string) (contents []swarm.Digest, err error) {
	for name := range strings.FieldsSeq(names) {
		content, err := r.secretDigest(ctx, view, name)
		if err != nil {
			return nil, err
		}
		contents = append(contents, content)
	}
	return contents, nil
}

func (r *Renewer) secretDigest(ctx context.Context, view *store.View, name string) (swarm.Digest, error) {
	stack, secretName, hasStack := strings.Cut(name, "/")
	if !hasStack {
		secret, found := view.Secret(swarm.FileSecret, name)
		if !found {
			return "", fmt.Errorf("secret is not set; run `gitswarm secret set %s < FILE`, or use STACK/%[1]s for a secret in git", name)
		}
		return secret.Content, nil
	}
	record, _ := view.Stack(swarm.StackName(stack))
	content := cmp.Or(record.Healthy.Content, record.Accepted.Content)
	if content == "" {
		return "", fmt.Errorf("stack %s not found", stack)
	}
	data, err := r.Blobs.Get(ctx, content)
	if err != nil {
		return "", err
	}
	var rendered swarm.Stack
	if err := codec.Decode(data, &rendered); err != nil {
		return "", fmt.Errorf("read stack %s: %w", stack, err)
	}
	for _, service := range rendered.Services {
		for _, file := range service.Task.Files {
			if file.Kind == swarm.FileSecret && file.Name == secretName {
				return file.Content, nil
			}
		}
	}
	return "", fmt.Errorf("no service in stack %s uses a secret %s from git", stack, secretName)
}

func (r *Renewer) readSecrets(ctx context.Context, names string, contents []swarm.Digest) (swarm.HostCertificate, error) {
	var files []byte
	for _, content := range contents {
		file, err := r.Blobs.Get(ctx, content)
		if err != nil {
			return swarm.HostCertificate{}, err
		}
		files = append(append(files, decodeText(file)...), '\n')
	}
	c, err := r.importPEM(ctx, files)
	c.Secret, c.From = names, combinedDigest(contents)
	return c, err
}

// combinedDigest returns one digest that identifies all of contents.
func combinedDigest(contents []swarm.Digest) swarm.Digest {
	if len(contents) == 1 {
		return contents[0]
	}
	return codec.DigestBytes(fmt.Append(nil, contents))
}

// reloadSecrets reloads certificates whose secrets have changed. If a secret is missing or invalid, the
// last certificate stays in use. A successor that is not valid yet is loaded at its Problem's Retry time.
func (t *term) reloadSecrets(ctx context.Context, view *store.View) error {
	for _, old := range view.Certificates() {
		if old.Secret == "" {
			continue
		}
		contents, err := t.secretDigests(ctx, view, old.Secret)
		successorDue := old.Problem != nil && !old.Problem.Retry.IsZero() && !old.Problem.Retry.After(wallClock())
		if err != nil || combinedDigest(contents) == old.From && !successorDue {
			continue
		}
		next, err := t.readSecrets(ctx, old.Secret, contents)
		if err != nil {
			next = old
			next.From, next.Problem = combinedDigest(contents), secretProblem(old.Secret, err, wallClock())
		}
		next.ID, next.Version = old.ID, old.Version
		if _, err := t.Store.Propose(ctx, store.Command{PutCertificate: &next}); err != nil && !errors.Is(err, store.ErrStale) {
			return err
		}
	}
	return nil
}

func secretProblem(secret string, err error, now time.Time) *swarm.CertificateProblem {
	if early, ok := errors.AsType[notYetValidError](err); ok {
		return &swarm.CertificateProblem{Reason: fmt.Sprintf("secret %s is not in use yet: %s", secret, err), Since: now, Retry: early.from}
	}
	return &swarm.CertificateProblem{Reason: fmt.Sprintf("secret %s is invalid: %s", secret, err), Since: now}
}
