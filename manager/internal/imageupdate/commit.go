package imageupdate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/gitsync/signature"
	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const defaultEmail = "gitswarm@gitswarm.invalid"

// keySecret names the external secret with which an operator replaces the cluster's signing key.
const keySecret = compose.SigningKeySecret

// signingKey returns the operator's key, or derives one. All managers and a restored cluster derive
// the same key, and it is never written to disk.
func (c *Controller) signingKey(ctx context.Context) (ssh.Signer, error) {
	view := c.Store.View()
	for _, secret := range view.Secrets() {
		if secret.Kind != swarm.FileSecret || secret.Name != keySecret {
			continue
		}
		data, err := c.Blob(ctx, secret.Content)
		if err != nil {
			return nil, fmt.Errorf("read secret %s: %w", keySecret, err)
		}
		key, err := ssh.ParsePrivateKey(bytes.TrimPrefix(data, []byte("\ufeff")))
		if err != nil { // the cause might quote the key
			return nil, fmt.Errorf("secret %s is not a private SSH key without a passphrase; replace it with `gitswarm secret set`", keySecret)
		}
		return key, nil
	}
	cluster, _ := view.Cluster()
	if len(cluster.SecretName) == 0 {
		return nil, errors.New("the cluster has no keys yet")
	}
	seed, err := hkdf.Key(sha256.New, cluster.SecretName, nil, "commits of image updates", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	return ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed))
}

// SigningKey returns the public key of the cluster's commits in OpenSSH format.
func (c *Controller) SigningKey(ctx context.Context) (string, error) {
	key, err := c.signingKey(ctx)
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey()))), nil
}

// An update is a signed commit that has not been pushed.
type update struct {
	commit   *gitsync.NewCommit
	others   []string
	settings gitsync.ImageUpdates
}

// head returns the source's accepted commit and its settings.
func (p *pass) head() (*gitsync.Commit, gitsync.ImageUpdates, error) {
	commit, err := p.Git.Commit(p.source, p.source.Status.Head)
	if errors.Is(err, fs.ErrNotExist) { // this leader has not fetched yet, or has fetched a later commit
		err = gitsync.ErrBranchMoved
	}
	if err != nil {
		return nil, gitsync.ImageUpdates{}, err
	}
	settings, err := gitsync.FindImageUpdates(commit.Tree, gitsync.Search{Path: p.source.Path, Rule: p.source.Discovery})
	return commit, settings, err
}

func (p *pass) prepare(ctx context.Context, changes []swarm.ImageChange) (update, error) {
	parent, settings, err := p.head()
	if err != nil {
		return update{}, err
	}
	// A signature vouches for the whole tree. The parent may have been accepted before signatures
	// were required, or its signer may have been removed since.
	if err := signature.CheckCommit(p.cluster.Settings.CommitSigners, parent.Raw, time.Now()); err != nil {
		return update{}, fmt.Errorf("cannot sign a commit on top of %s: %w", parent.Revision.Short(), err)
	}
	edit, err := p.Sources.Edit(ctx, p.source, parent, p.name, changes)
	if err != nil {
		return update{}, err
	}
	key, err := p.signingKey(ctx)
	if err != nil {
		return update{}, err
	}
	commit, err := parent.Child(gitsync.Change{
		Files: edit.Files, Message: versions.CommitMessage(p.name, changes),
		Name: versions.Author, Email: cmp.Or(settings.Email, defaultEmail), At: time.Now(),
		Sign: func(payload []byte) (string, error) { return signature.Sign(key, payload) },
	})
	return update{commit, edit.Others, settings}, err
}

func (p *pass) commitDirectly(ctx context.Context, changes []swarm.ImageChange) error {
	update, err := p.prepare(ctx, changes)
	if err != nil {
		return err
	}
	if len(update.others) > 0 {
		return fmt.Errorf("the commit would also change %s; give the service a tag of its own, or remove commit: true to get a pull request",
			status.FirstFew(update.others))
	}
	// A commit that the cluster refuses would block every stack of the source.
	if signature.CheckCommit(p.cluster.Settings.CommitSigners, update.commit.Raw, time.Now()) != nil {
		return errors.New("the cluster's key is not an allowed signer; " +
			"add the output of `gitswarm image signing-key` to the file of `gitswarm cluster set --commit-signers`")
	}
	if err := p.push(ctx, gitsync.Push{Branch: p.source.Status.Head.Branch(), Commit: update.commit}); err != nil {
		return err
	}
	event := fmt.Sprintf("pushed commit %.8s (%s)", update.commit.ID, versions.Title(p.name, changes))
	return errors.Join(p.save(ctx, event), p.Sources.Sync(ctx, p.source.ID))
}

func (p *pass) push(ctx context.Context, push gitsync.Push) error {
	if err := p.Sources.CheckCurrent(ctx); err != nil {
		return err
	}
	credential, err := p.Sources.Credential(ctx, p.source)
	if err != nil {
		return err
	}
	return p.Git.Push(ctx, p.source, credential, push)
}
