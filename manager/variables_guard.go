package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/generate"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/separation"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/internal/variables"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// guardGenerated is the step of admission that holds back generated values which could lock a stack out
// of its data, and prepares the others for storing. It runs before task specs are sealed.
func (r *renderer) guardGenerated(ctx context.Context, p *proposal) error {
	loaded := slices.DeleteFunc(slices.Clone(p.candidates), func(c *candidate) bool { return c.stored || c.stack == nil })
	undecided := map[string]swarm.StackName{} // shared variables, and the stack that waits for them
	for _, c := range loaded {
		if g := c.generation; c.former != g.former && g.view.Generated(c.origin.Source, c.former, c.origin.Preview).Content != "" {
			c.refuse(swarm.ProblemLoad, fmt.Sprintf("the generated variables of %s cannot be carried over; "+
				"write `x-gitswarm: {was: %[1]s}` in the file that has the services, or use only variables of gitswarm.yaml in it", c.former))
			continue
		}
		if err := r.warnOfOtherValues(ctx, c); err != nil {
			return err
		}
		c.warnOfUnsharedValues(loaded)
		for _, name := range r.refuseLockouts(ctx, c) {
			undecided[name] = c.found.Name
		}
	}
	for _, c := range loaded {
		for _, added := range c.generation.added {
			if other := undecided[added.Name]; c.stack != nil && added.Shared && added.isNew && other != "" {
				c.waitFor(c.findingAt(added.Declaration, swarm.Refused, "%s is shared with stack %s, which waits for its value; see `gitswarm status %[2]s`", added.Name, other))
			}
		}
		if c.stack != nil && !c.planned {
			if err := r.prepareGenerated(ctx, c); err != nil {
				c.refuse(swarm.ProblemWaiting, err.Error())
			}
		}
	}
	return nil
}

// refuseLockouts makes a candidate wait if an added value needs a decision. It returns the shared ones of those.
func (r *renderer) refuseLockouts(ctx context.Context, c *candidate) (shared []string) {
	if len(c.generation.added) == 0 {
		return nil
	}
	view := r.viewWithVolumes(ctx, c)
	var findings []swarm.Finding
	for _, added := range c.generation.added {
		revision := variables.Revision{Stack: c.stack, Contents: c.loaded.Contents, Running: c.before}
		revision.Data = func(s swarm.Service, m swarm.Mount) string { return c.dataIn(view, s, m, added.giver) }
		data := revision.Lockout(added.text, added.Shared)
		if data == "" || slices.Contains(c.variables.Generate, added.Name) {
			continue
		}
		command := "gitswarm var set " + c.variablesTarget(view) + " " + added.Name
		text := fmt.Sprintf("a new %s could lock the stack out of %s; set the old value with `%s`, "+
			"or allow a new one with `%[3]s --generate`", added.Name, data, command)
		if c.preview {
			text += fmt.Sprintf("; to start without data instead, run `gitswarm preview rm %s`", c.origin.Preview)
		}
		if findings = append(findings, c.findingAt(added.Declaration, swarm.Refused, "%s", text)); added.Shared {
			shared = append(shared, added.Name)
		}
	}
	if len(findings) > 0 {
		c.waitFor(findings...)
	}
	return shared
}

func (c *candidate) waitFor(findings ...swarm.Finding) {
	c.refuse(swarm.ProblemWaiting, findings[0].Text, findings...)
}

func (c *candidate) findingAt(d generate.Declaration, class swarm.Class, format string, args ...any) swarm.Finding {
	file, line := c.loaded.KeyPlace(d.Key())
	return swarm.Finding{Rule: d.Key(), Class: class, File: file, Line: line, Text: fmt.Sprintf(format, args...)}
}

// variablesTarget returns the arguments that select the candidate's stored variables in `gitswarm var`.
func (c *candidate) variablesTarget(view *store.View) string {
	name, flag := c.found.Name, ""
	if c.preview {
		name, flag = previewenv.OriginalName(c.origin.Preview, name), "--preview "
	}
	if view.Variables(c.origin.Source, name, c.preview) == "" { // new ones would hide those that a rename inherits
		for _, stored := range view.AllVariables() {
			if stored.Content == c.head.Variables {
				name = stored.Stack
			}
		}
	}
	return flag + string(name)
}

// firstReportTimeout bounds the wait for a new cluster to learn which volumes are on disk.
const firstReportTimeout = 10 * time.Second

// viewWithVolumes returns a view that includes the volumes that an earlier cluster has left on disk.
func (r *renderer) viewWithVolumes(ctx context.Context, c *candidate) *store.View {
	if len(c.stack.Volumes) > 0 && !c.preview && !c.planned {
		ctx, cancel := context.WithTimeout(ctx, firstReportTimeout)
		defer cancel()
		_ = r.awaitView(ctx, hasVolumeReport) // a node that runs no containers never reports
	}
	return r.store.View()
}

// dataIn describes the data that a mount has or may have, or returns "". The volumes of giver do not count.
func (c *candidate) dataIn(view *store.View, service swarm.Service, mount swarm.Mount, giver swarm.StackName) string {
	switch {
	case c.isHostData(mount):
		if entries, err := os.ReadDir(mount.Source); mount.WorkTree && len(entries) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
			return ""
		}
		own := separation.WrittenPath(mount.Source) != mount.Source // the cluster creates it
		if own && len(view.CopiesOf(swarm.NewVolumeID(c.found.Name, hostdir.VolumeName(mount.Source)))) == 0 {
			return ""
		}
		return "its data in " + mount.Source
	case mount.Kind != swarm.MountVolume || mount.ReadOnly:
		return ""
	case !mount.Named():
		if _, runs := c.before.Service(service.Name); runs || c.fromDocker {
			return "the anonymous volume at " + mount.Target
		}
		return ""
	case slices.ContainsFunc(c.inherited(service), func(m swarm.Mount) bool { return m.Target == mount.Target }):
		return "the data that " + service.Name + " has written to " + mount.Target // it seeds the new volume
	}
	id := swarm.NewVolumeID(c.found.Name, mount.Source)
	kept, _ := placement.VolumesNamed(view, id)
	exists := len(kept) > 0
	if !c.preview { // what is left of an earlier preview is being deleted
		exists = hasData(view, id) || c.fromDocker || placement.AwaitedNode(view.Nodes(), id) != ""
	}
	if !exists || view.VolumeOwner(id) == giver {
		return ""
	}
	if len(kept) == 0 && hasBackups(view, id) {
		return "the backups of volume " + view.VolumeName(id).Shown()
	}
	return "volume " + view.VolumeName(id).Shown()
}

// isHostData reports whether a service can store data in a mount that the cluster does not manage.
func (c *candidate) isHostData(mount swarm.Mount) bool {
	switch {
	case mount.ReadOnly:
		return false
	case mount.WorkTree:
		return c.workTree != nil && c.workTree.holdsData(mount.Source)
	case mount.Filesystem != "":
		return mount.Filesystem != "tmpfs"
	}
	return mount.Kind == swarm.MountBind && !strings.HasSuffix(mount.Source, ".sock")
}

// holdsData tells a directory for data from one with source code: git has no files in it, or a container
// has given it to another user, as databases do.
func (w *workTree) holdsData(dir string) bool {
	var own, project syscall.Stat_t
	changedOwner := syscall.Stat(dir, &own) == nil && syscall.Stat(w.top, &project) == nil && own.Uid != project.Uid
	return slices.Contains(w.DataDirs, dir) || changedOwner && own.Mode&syscall.S_IFMT == syscall.S_IFDIR
}

// warnOfOtherValues warns of each variable whose value differs from that of a stack which shares it, or
// which hands a volume over.
func (r *renderer) warnOfOtherValues(ctx context.Context, c *candidate) error {
	for _, d := range c.loaded.Generated() {
		own, has := c.valueOf(d.Name)
		if !has || c.fork || c.preview {
			continue
		}
		other, value, err := r.existingValue(ctx, c, d)
		if err == nil && other == "" && d.Shared {
			other, value, err = r.sharedValue(ctx, c, d.Name)
		}
		if err != nil {
			return err
		}
		if _, exists := c.generation.view.Stack(other); exists && value != own {
			c.addFindings([]swarm.Finding{c.findingAt(d, swarm.Warned,
				"stack %s has another value for %s; to use that one, run `gitswarm var get %[1]s %[2]s | gitswarm var set %[3]s %[2]s`", other, d.Name, c.found.Name)})
		}
	}
	return nil
}

// warnOfUnsharedValues warns of each value that comes with a volume from a stack that goes on using it. Where
// there is no volume to take over, the two stacks agree on the value only if both share it.
func (c *candidate) warnOfUnsharedValues(loaded []*candidate) {
	for _, added := range c.generation.added {
		at := slices.IndexFunc(loaded, func(other *candidate) bool { return other.found.Name == added.giver })
		differs := func(d generate.Declaration) bool {
			return d.Name == added.Name && d.Needed && !(d.Shared && added.Shared)
		}
		if at >= 0 && slices.ContainsFunc(loaded[at].loaded.Generated(), differs) {
			c.addFindings([]swarm.Finding{c.findingAt(added.Declaration, swarm.Warned,
				"stack %s still uses %s, and would get another value in a new preview or environment; "+
					"declare it with `{shared: true}` in both stacks", added.giver, added.Name)})
		}
	}
}

// prepareGenerated stores the blob of a candidate's generated variables, if they have changed.
func (r *renderer) prepareGenerated(ctx context.Context, c *candidate) error {
	g := &c.generation
	for _, d := range c.loaded.Generated() {
		if text := g.values[d.Name].Text; d.Needed && (text == "" || text == generate.Placeholder(d.Name)) {
			return fmt.Errorf("variable %s was not generated; please report this", d.Name)
		}
	}
	next := g.record
	next.Source, next.Content, next.Orphan = cmp.Or(c.origin.Source, next.Source), "", time.Time{}
	next.HostData = next.HostData || slices.ContainsFunc(c.stack.Services, func(s swarm.Service) bool {
		return slices.ContainsFunc(s.Task.Mounts, c.isHostData)
	})
	if maps.Equal(g.values, g.stored) && (len(g.values) == 0 || next.HostData == g.record.HostData && g.record.Orphan.IsZero()) {
		return nil
	}
	if !r.store.Speaks(previewenv.Level) {
		return errors.New("a manager runs an older version that does not support generated variables; run `gitswarm cluster upgrade`")
	}
	var err error
	if next.Content, err = r.putGenerated(ctx, g.values); err != nil {
		return err
	}
	g.update = &store.PutGenerated{Next: next, Seen: g.view.Index()}
	var names []string
	for _, added := range g.added {
		names, g.update.Shares = append(names, added.Name), g.update.Shares || added.Shared
	}
	if len(names) > 0 {
		g.update.Summary = "generated " + variables.List(names)
	}
	return nil
}

// putGenerated stores the blob of generated variables. The empty set has the empty digest.
func (s *clusterState) putGenerated(ctx context.Context, set variables.Generated) (swarm.Digest, error) {
	if len(set) == 0 {
		return "", nil
	}
	data, err := codec.Encode(set)
	if err != nil {
		return "", err
	}
	digest, err := s.blobs.PutSecret(ctx, data)
	if err != nil {
		return "", fmt.Errorf("store generated variables: %w", err)
	}
	return digest, nil
}

// approvalSubject identifies a revision with generated variables by what it is rendered from. Its content
// cannot do that: a plan has placeholders, and each attempt of `stack apply` draws other values.
// It returns "" for any other revision.
func (c *candidate) approvalSubject() swarm.Digest {
	if len(c.loaded.Generated()) == 0 {
		return ""
	}
	inputs, err := gitsync.InputsOf(c.origin.Commit.Tree, c.found, c.reads)
	if err != nil {
		return ""
	}
	parts := []any{inputs.Digest, c.head.Variables}
	for _, service := range c.stack.Services {
		parts = append(parts, service.Name, service.Task.Image, service.Task.Manifest, service.BuildID)
	}
	digest, _ := codec.Digest(parts) // strings can always be encoded
	return digest
}
