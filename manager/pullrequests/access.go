package pullrequests

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ShareLink returns the link for the comment and commit status of a private repository. It expires with
// the preview, and changes only with that time or a revocation. Its path and query work at every URL of the
// preview. It is "" if there is no URL, or if the plain URL is the way in.
func (r *Runner) ShareLink(ctx context.Context, source swarm.SourceID, name string) (link string, expires time.Time, err error) {
	preview, err := r.findEnvironment(source, name)
	cluster, _ := r.Store.View().Cluster()
	if err != nil || preview.Login == "" || previewauth.SignOnURL(cluster.Settings) != "" || !r.Store.Speaks(previewenv.Level) {
		return "", time.Time{}, err
	}
	shared, err := r.links(ctx, preview, preview.Until)
	if err != nil || len(shared.Links) == 0 {
		return "", time.Time{}, err
	}
	return shared.Links[0], shared.Expires, nil
}

// SharePreview returns links that admit anyone for ttl. With a zero ttl, they expire when the preview is due to.
func (r *Runner) SharePreview(ctx context.Context, source swarm.SourceID, name string, ttl time.Duration) (control.PreviewLinks, error) {
	preview, err := r.findProtected(source, name)
	if err != nil {
		return control.PreviewLinks{}, err
	}
	expires := preview.Until
	if ttl > 0 {
		expires = time.Now().Add(ttl + time.Second - 1) // tokens count whole seconds
	}
	shared, err := r.links(ctx, preview, expires)
	if err == nil && len(shared.Links) == 0 {
		err = failure.Conflict("preview "+name+" has no URL", "add x-gitswarm: {http: NAME} to a service")
	}
	return shared, err
}

// RevokeLinks revokes all links of a preview and ends its visitors' sessions.
func (r *Runner) RevokeLinks(ctx context.Context, source swarm.SourceID, name, by string) error {
	preview, err := r.findEnvironment(source, name)
	if err != nil {
		return err
	}
	if !r.Store.Speaks(previewenv.Level) {
		return errNoLinks()
	}
	preview.Access.Salt = rand.Text()
	update := &previewenv.AccessUpdate{Source: preview.Source, Name: name, Access: preview.Access}
	_, err = r.Store.Propose(ctx, store.Command{By: by, SetPreviewAccess: update})
	return err
}

// OpenPreview returns a short-lived URL that logs a browser in to a preview and then opens page. The
// caller has checked that the user may see the source.
func (r *Runner) OpenPreview(ctx context.Context, source swarm.SourceID, name, page string, login previewauth.Login) (string, error) {
	preview, err := r.findEnvironment(source, name)
	if err != nil {
		return "", err
	}
	target, err := url.Parse(page)
	scheme := ""
	if err == nil && target.User == nil && (target.Scheme == "https" || target.Scheme == "http") {
		scheme = r.schemeOf(preview, hostOf(target))
	}
	if scheme == "" {
		return "", failure.Invalid("preview "+name+" does not serve this URL", "run `gitswarm preview ls` to see its URLs")
	}
	if preview.Login == "" || !r.Store.Speaks(previewenv.Level) {
		return target.String(), nil
	}
	key, err := r.key(ctx, preview)
	if err != nil {
		return "", err
	}
	if !r.Store.Speaks(swarm.DefaultsLevel) { // an older manager tells its nodes of no users
		login = previewauth.Login{Until: login.Until}
	}
	ticket := key.Ticket(hostOf(target), time.Now(), login)
	return previewauth.LoginURL(scheme+"://"+target.Host, ticket, target.RequestURI()), nil
}

// schemeOf returns "https" if a route of the preview serves host with TLS, so that a ticket is not sent in
// plaintext. It returns "" if no route has the host.
func (r *Runner) schemeOf(preview previewenv.Preview, host string) (scheme string) {
	_, parent, _ := strings.Cut(host, ".")
	view := r.Store.View()
	for _, stack := range preview.Stacks {
		for _, endpoint := range view.EndpointsOf(stack.Name) {
			for _, route := range endpoint.Routes {
				switch hosts := route.Rule.Hosts(); {
				case !slices.Contains(hosts, host) && !slices.Contains(hosts, "*."+parent):
				case route.TLS:
					scheme = "https"
				case scheme == "":
					scheme = "http"
				}
			}
		}
	}
	return scheme
}

func hostOf(u *url.URL) string { return strings.TrimSuffix(strings.ToLower(u.Hostname()), ".") }

func (r *Runner) links(ctx context.Context, preview previewenv.Preview, expires time.Time) (shared control.PreviewLinks, err error) {
	key, err := r.key(ctx, preview)
	if err != nil {
		return shared, err
	}
	urls := preview.URLs(func(digest swarm.Digest) *swarm.Stack {
		stack := new(swarm.Stack)
		data, failed := r.Blobs.Get(ctx, digest)
		if failed == nil {
			failed = codec.Decode(data, stack)
		}
		if failed != nil {
			err = fmt.Errorf("read the stacks of preview %s: %w", preview.Name, failed)
		}
		return stack
	})
	shared.Expires = expires.UTC().Truncate(time.Second)
	for _, origin := range urls {
		if host, plain := strings.CutPrefix(origin, "http://"); !plain || !slices.Contains(urls, "https://"+host) {
			shared.Links = append(shared.Links, previewauth.LoginURL(origin, key.Link(expires), ""))
		}
	}
	return shared, err
}

func (r *Runner) key(ctx context.Context, preview previewenv.Preview) (previewauth.Key, error) {
	password, err := r.Blobs.Get(ctx, preview.Login)
	if err != nil {
		return nil, fmt.Errorf("read the password of preview %s: %w", preview.Name, err)
	}
	return previewauth.NewKey(password, preview.Access.Salt), nil
}

// findProtected returns a preview that can have links.
func (r *Runner) findProtected(source swarm.SourceID, name string) (previewenv.Preview, error) {
	preview, err := r.findEnvironment(source, name)
	switch {
	case err != nil:
		return preview, err
	case preview.Login == "":
		return preview, failure.Conflict("preview "+name+" has no login, because gitswarm.yaml sets `previews.open`", "share its URL, which `gitswarm preview ls` shows")
	case !r.Store.Speaks(previewenv.Level):
		return preview, errNoLinks()
	}
	return preview, nil
}

func (r *Runner) findEnvironment(source swarm.SourceID, name string) (previewenv.Preview, error) {
	found, err := r.find(source, name)
	if err != nil {
		return previewenv.Preview{}, err
	}
	preview, exists := r.Store.View().PreviewEnvironment(found.Source, name)
	if !exists {
		return preview, failure.NotFound("preview "+name+" was removed during the request", "")
	}
	return preview, nil
}

func errNoLinks() error {
	return failure.Conflict("a manager is running an older version that does not support share links", "gitswarm cluster upgrade")
}
