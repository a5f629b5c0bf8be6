package up

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/moby/patternmatcher"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/develop"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// A ruleWatcher carries out the develop.watch rules of a project.
type ruleWatcher struct {
	*host
	stack swarm.StackName

	mu       sync.Mutex
	rules    []*rule
	pending  map[string]*delivery   // by service
	recent   map[string]syncedFiles // delivery.files of all changes so far, by service
	attempts map[string]int         // of catchUp, by task; maxDeliveryFailures once it is done with the task
}

// A rule is a develop.watch entry, with the files that it last saw.
type rule struct {
	develop.WatchRule
	include, ignore *patternmatcher.PatternMatcher
	dockerIgnore    *patternmatcher.PatternMatcher
	context         string // host path that dockerIgnore is relative to
	mounts          []develop.BindMount
	files           map[string]fs.FileInfo
}

// follow switches to the rules of a snapshot that is about to be deployed, or has just been.
func (w *ruleWatcher) follow(s *snapshot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending == nil {
		w.pending, w.recent, w.attempts = map[string]*delivery{}, map[string]syncedFiles{}, map[string]int{}
	}
	var rules []*rule
	for _, from := range s.outline.Rules {
		r, err := newRule(s, from)
		if err != nil {
			w.warn(fmt.Errorf("develop.watch of %s: %w", from.Service, err))
			continue
		}
		if at := slices.IndexFunc(w.rules, func(old *rule) bool { return reflect.DeepEqual(old.WatchRule, from) }); at >= 0 {
			r.files = w.rules[at].files
			maps.DeleteFunc(r.files, func(name string, info fs.FileInfo) bool { skip, _ := r.excludes(name, info); return skip })
		} else {
			r.files = r.scan()
		}
		rules = append(rules, r)
	}
	w.rules = rules
}

func (w *ruleWatcher) warn(err error) { fmt.Fprintln(w.app.Stderr, w.app.Paint.Red("error:"), err) }

func newRule(s *snapshot, from develop.WatchRule) (r *rule, err error) {
	r = &rule{WatchRule: from, mounts: s.outline.Mounts}
	if at := slices.IndexFunc(s.outline.Contexts, func(c develop.BuildContext) bool { return c.Service == r.Service }); at >= 0 {
		r.context = s.abs(s.outline.Contexts[at].Dir)
		if r.dockerIgnore, err = s.dockerIgnore(s.outline.Contexts[at]); err != nil {
			return nil, err
		}
	}
	if r.include, err = patternmatcher.New(r.Include); err == nil {
		r.ignore, err = patternmatcher.New(r.Ignore)
	}
	return r, err
}

// excludes reports whether the rule disregards a host path at or below its own, and whether it also
// disregards everything below that.
func (r *rule) excludes(name string, info fs.FileInfo) (skip, prune bool) {
	if info.Name() == ".git" || isScratch(info) {
		return true, true
	}
	matches := func(patterns *patternmatcher.PatternMatcher, dir string) bool {
		below, _ := filepath.Rel(dir, name) // both are absolute
		matched, _ := patterns.MatchesOrParentMatches(below)
		return matched && name != dir
	}
	switch {
	case matches(r.ignore, r.Path):
		return true, !r.ignore.Exclusions()
	case r.dockerIgnore != nil && within(name, r.context) && matches(r.dockerIgnore, r.context):
		return true, !r.dockerIgnore.Exclusions()
	}
	return len(r.Include) > 0 && (name != r.Path || info.IsDir()) && !matches(r.include, r.Path), false
}

// scan returns the files and directories that the rule applies to, by host path.
func (r *rule) scan() map[string]fs.FileInfo {
	files := map[string]fs.FileInfo{}
	var visit func(name string, info fs.FileInfo)
	visit = func(name string, info fs.FileInfo) {
		skip, prune := r.excludes(name, info)
		if !skip {
			files[name] = info
		}
		if prune || !info.IsDir() {
			return
		}
		entries, _ := os.ReadDir(name) // it may have been removed meanwhile
		for _, entry := range entries {
			if info, err := entry.Info(); err == nil {
				visit(filepath.Join(name, entry.Name()), info)
			}
		}
	}
	if info, err := os.Stat(r.Path); err == nil {
		visit(r.Path, info)
	}
	return files
}

// changed returns the host paths that were added, changed or removed since it was last called, each with
// what it was before, which is nil for a new one.
func (r *rule) changed() map[string]fs.FileInfo {
	now, before := r.scan(), map[string]fs.FileInfo{}
	for name, info := range now {
		if !sameFile(r.files[name], info) {
			before[name] = r.files[name]
		}
	}
	for name, info := range r.files {
		if now[name] == nil {
			before[name] = info
		}
	}
	r.files = now
	return before
}

// targets adds a result of changed to files, without the paths that a mount already brings there.
func (r *rule) targets(files syncedFiles, changed map[string]fs.FileInfo) syncedFiles {
	if files == nil {
		files = syncedFiles{}
	}
	for name, before := range changed {
		file := syncedFile{source: name, top: path.Join("/", r.Target), follow: name == r.Path}
		target := path.Join(file.top, name[len(r.Path):])
		if file.follow && !cmp.Or(r.files[name], before).IsDir() {
			if strings.HasSuffix(r.Target, "/") {
				target = path.Join(target, path.Base(name))
			}
			file.top = path.Dir(target)
		}
		file.wasFile = files[target].wasFile || before != nil && !before.IsDir()
		mounted := slices.ContainsFunc(r.mounts, func(m develop.BindMount) bool {
			return m.Service == r.Service && within(name, m.Source) && path.Join(m.Target, name[len(m.Source):]) == target
		})
		if r.Action.Syncs() && !mounted {
			files[target] = file
		}
	}
	return files
}

// poll acts on the changed files and the new containers since its last call, and reports whether a
// change needs a rebuild.
func (w *ruleWatcher) poll(ctx context.Context) (rebuild bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// An editor or git may still be writing, so look again, but not forever.
	for range 10 {
		changed := false
		for _, r := range w.rules {
			if names := r.changed(); len(names) > 0 {
				changed, rebuild = true, rebuild || r.Action == develop.Rebuild
				w.queue(r, names)
			}
		}
		if !changed || sleep.For(ctx, pollInterval/5) != nil {
			break
		}
	}
	w.catchUp(ctx)
	w.flush(ctx)
	return rebuild
}

func (w *ruleWatcher) deliveryTo(service string) *delivery {
	w.pending[service] = cmp.Or(w.pending[service], &delivery{files: syncedFiles{}})
	w.pending[service].keptBy = ""
	return w.pending[service]
}

func (w *ruleWatcher) queue(r *rule, names map[string]fs.FileInfo) {
	if r.Action == develop.Rebuild {
		return
	}
	d := w.deliveryTo(r.Service)
	r.targets(d.files, names)
	w.recent[r.Service] = r.targets(w.recent[r.Service], names)
	d.restart = d.restart || r.Action == develop.Restart || r.Action == develop.SyncRestart
	if r.Exec != nil && !slices.Contains(d.commands, r.Exec) {
		d.commands = append(d.commands, r.Exec)
	}
}

func (w *ruleWatcher) flush(ctx context.Context) {
	for _, service := range slices.Sorted(maps.Keys(w.pending)) {
		d := w.pending[service]
		done, err := w.deliver(ctx, swarm.NewServiceID(w.stack, service), d)
		switch {
		case errors.Is(err, cli.ErrUnreachable) || cli.IsTransient(err):
			if !d.waiting {
				d.waiting = true
				fmt.Fprintf(w.app.Stderr, "waiting for the daemon, to update %s\n", service)
			}
		case err != nil && ctx.Err() == nil:
			if d.failures++; d.failures >= maxDeliveryFailures {
				done = true
				w.warn(fmt.Errorf("develop.watch of %s: %w", service, err))
			}
		}
		if done {
			delete(w.pending, service)
		}
	}
}
