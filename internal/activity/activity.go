// Package activity lets a library tell its caller about work that may take long, such as a download. It neither
// stores nor shows that work; see controller.Track.
package activity

import "context"

// An Observer is called when some work begins, and its result when the work ends.
type Observer func(description string) (end func())

type observerKey struct{}

// Observe returns a context in which Begin calls the observer.
func Observe(ctx context.Context, observer Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, observer)
}

// Begin announces work such as "fetching main@3f2c91a". Without an observer it does nothing.
func Begin(ctx context.Context, description string) (end func()) {
	if observer, found := ctx.Value(observerKey{}).(Observer); found {
		return observer(description)
	}
	return func() {}
}
