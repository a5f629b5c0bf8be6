// Package names makes all commands treat the names of stacks, services, volumes and other objects alike:
// it accepts their other spellings, suggests the nearest ones for a typo, and completes them in the shell.
// A command's usage line determines which arguments are names.
//
// It never rejects a name, because removed and future objects are valid in many commands. It learns names
// only from the API's lists, so it cannot reveal more than the caller may see.
package names

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

// installed is the annotation of a command that Install has extended.
const installed = "names.installed"

// Install extends the commands below parent. It must precede other wrappers that rewrite arguments, so
// that it sees their results. It can be called again after more commands were added.
func Install(a *cli.App, parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		Install(a, cmd)
		run := cmd.RunE
		if run == nil || cmd.DisableFlagParsing || cmd.Annotations[installed] != "" {
			continue
		}
		cli.Annotate(cmd, installed).RunE = func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && cmd.Parent().Name() == "policy" && (swarm.Grant{Rule: args[1]}).Shares() { // it names an environment
				return run(cmd, args)
			}
			ctx, before := cmd.Context(), newCatalog(a)
			args = slices.Clone(args)
			for _, ref := range references(cmd, args) {
				before.resolve(ctx, cmd, ref)
			}
			refs := references(cmd, args)
			if cmd.Annotations[cli.AcceptsUnknown] != "" {
				refs = slices.DeleteFunc(refs, func(ref reference) bool { return before.warn(ctx, a, ref) })
			}
			a.ExplainName = func(name string, err error) error {
				return newCatalog(a).explain(ctx, err, references(cmd, []string{name}))
			}
			return newCatalog(a).explain(ctx, run(cmd, args), refs)
		}
	}
}

// resolve replaces a spelling that the API does not accept, unless it is ambiguous or a name itself.
func (c *catalog) resolve(ctx context.Context, cmd *cobra.Command, ref reference) {
	if !mayBeAlias(cmd, ref) {
		return
	}
	kinds := ref.kinds
	if kinds[0] == service { // exec also takes a stack that has one service
		kinds = []kind{stack, service}
	}
	objects, _ := c.list(ctx, kinds...)
	var matches []string
	for _, o := range objects {
		switch {
		case o.alias != "" && (o.alias == ref.name || o.alias == withoutSlot(ref.name)):
			matches = append(matches, o.name+ref.name[len(o.alias):])
		case kinds[0] == node && strings.HasPrefix(o.id, ref.name):
			matches = append(matches, o.id)
		}
	}
	if len(slices.Compact(matches)) != 1 || exists(objects, ref.name) {
		return
	}
	if cmd.Name() == "logs" { // the logs of a removed stack outlive its name
		query := url.Values{"target": {ref.name}, "tail": {"0"}}
		if c.client.Stream(ctx, "/v1/logs", query, func([]byte) error { return nil }) == nil {
			return
		}
	}
	ref.set(matches[0])
}

// mayBeAlias spares the usual spellings a request.
func mayBeAlias(cmd *cobra.Command, ref reference) bool {
	switch {
	case cmd.Parent().Name() == "policy": // a grant for the future stack shop_web must not go to shop/web
		return false
	case ref.kinds[0] == volume && strings.HasPrefix(ref.name, "/"): // these two take the path for all stacks that use it
		return cmd.Name() != "abandon" && cmd.Name() != "adopt"
	case ref.kinds[0] == source:
		return !strings.HasPrefix(ref.name, "src-")
	case ref.kinds[0] == node:
		const minPrefix = 4 // "db1" is more likely the hostname of a removed node
		return ref.flag && len(ref.name) >= minPrefix && strings.Trim(ref.name, "0123456789abcdef") == ""
	}
	return (ref.kinds[0] == volume || slices.Contains(ref.kinds, service)) &&
		strings.Contains(ref.name, "_") && !strings.Contains(ref.name, "/")
}

// check reports whether a name is certainly unknown, and asks about the nearest names if there are any.
func (c *catalog) check(ctx context.Context, ref reference) (question string, unknown bool) {
	if ref.kinds[0] == volume && strings.HasPrefix(ref.name, "/") { // a host directory
		return "", false
	}
	objects, ok := c.list(ctx, ref.kinds...)
	if !ok || exists(objects, ref.name) || ref.kinds[0] == service && exists(c.objects[stack], ref.name) {
		return "", false
	}
	near := nearest(objects, ref.name)
	if len(near) == 0 && slices.Equal(ref.kinds, []kind{stack}) {
		if services := nearest(c.objects[service], ref.name); len(services) > 0 {
			whole, _, _ := strings.Cut(services[0], "/")
			return fmt.Sprintf("%s is a service; did you mean the whole stack, %s?", services[0], whole), true
		}
	}
	return prose.DidYouMean(near), true
}

// warn prints a warning if a name looks mistyped, and reports whether it did.
func (c *catalog) warn(ctx context.Context, a *cli.App, ref reference) bool {
	if ref.kinds[0] != stack && ref.kinds[0] != volume {
		return false
	}
	if ref.kinds[0] == stack && statusOf(c.get(ctx, "/v1/stacks/"+url.PathEscape(ref.name), new(struct{}))) != http.StatusNotFound {
		return false // without the cost of listing all stacks
	}
	question, unknown := c.check(ctx, ref)
	if !unknown || question == "" && ref.kinds[0] != volume {
		return false
	}
	fmt.Fprintln(a.Stderr, a.Paint.Yellow("warning:"), notFound(ref, question))
	return true
}

// explain rewords an error that an unknown name has caused.
func (c *catalog) explain(ctx context.Context, err error, refs []reference) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, cli.ErrUnreachable) || errors.Is(err, cli.ErrOlderDaemon) || cli.IsTransient(err) {
		return err
	}
	code := statusOf(err)
	if exit, ok := errors.AsType[*cli.ExitError](err); ok && exit.Err == nil || code == http.StatusUnauthorized || code == http.StatusForbidden {
		return err
	}
	for i, ref := range refs {
		if k := ref.kinds[0]; code == 0 && k != volume || code != http.StatusNotFound && (k == node || k == source) {
			continue // the error is a local one, or the command may have removed the object itself
		}
		isDestination := slices.ContainsFunc(refs[i+1:], func(from reference) bool { return from.kinds[0] == volume })
		switch question, unknown := c.check(ctx, ref); {
		case !unknown, question == "" && (code == http.StatusNotFound || ref.kinds[0] != volume):
		case code == http.StatusNotFound:
			failed := failure.Of(err, code)
			return &explained{err, strings.Replace(err.Error(), failed.Error(), failed.Detail+" ("+question+")", 1)}
		case question != "" && ref.kinds[0] != stack && !isDestination:
			return &explained{err, notFound(ref, question)}
		default: // the name may be that of a future object, and the cause another one
			return &explained{err, notFound(ref, question) + "\n" + err.Error()}
		}
	}
	return err
}

func notFound(ref reference, question string) string {
	k := ref.kinds[0]
	if k == stack && strings.Contains(ref.name, "/") {
		k = ref.kinds[len(ref.kinds)-1]
	}
	if question == "" && k == volume {
		question = "run `gitswarm volume ls` to list volumes"
	}
	return fmt.Sprintf("%s %q not found (%s)", k, ref.name, question)
}

// statusOf returns the HTTP status of an API error, or 0.
func statusOf(err error) int {
	if failed, ok := errors.AsType[*failure.Failure](err); ok {
		return failed.Status
	}
	return 0
}

// explained changes the text of an error, but not its exit code.
type explained struct {
	error
	text string
}

func (e *explained) Error() string { return e.text }
func (e *explained) Unwrap() error { return e.error }
