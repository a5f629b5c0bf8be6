// Package unreviewed marks work that is done for files which are not on a tracked branch, such as a preview
// or the plan of a pull request. What such work learns must not change the status of production.
package unreviewed

import "context"

type key struct{}

// Mark returns a context for such work.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Is reports whether ctx is derived from a marked context.
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
