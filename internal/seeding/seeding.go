// Package seeding decides whose data another environment may start with, and which seed holds it. A seed is
// a backup that was loaded into files and, if its volume has a mask, masked.
//
// The package is pure. Package volumebackup prepares and copies seeds.
package seeding

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Level is the first data level that supports seeds.
const Level = swarm.ChangeLevel

// The rules of the grants by which an administrator releases a stack's data. A grant's value names the receiver.
const (
	MaskedData   = "masked-data"
	UnmaskedData = "unmasked-data" // includes MaskedData; a volume that has a mask is still masked
)

// Previews is the receiver that stands for the previews of the data's repository. Any other receiver is the name
// of an environment.
const Previews = "previews"

// MaskFailed ends the drill of a seed whose masking has failed. It says nothing about the backup.
const MaskFailed swarm.RestoreFailure = "mask-failed"

// Permits reports whether a receiver may get the backups that a service makes.
func Permits(grants []swarm.Grant, service swarm.ServiceID, receiver string, masked bool) bool {
	return slices.ContainsFunc(grants, func(g swarm.Grant) bool {
		covers := g.Stack == service.Stack() && (g.Service == "" || g.Service == service.Name())
		return covers && (g.Rule == UnmaskedData || g.Rule == MaskedData && masked) && g.Value == receiver
	})
}

// Refusal explains why Permits is false for a volume, and what changes that.
func Refusal(volume swarm.VolumeID, service swarm.ServiceID, receiver string, masked bool) string {
	grant := func(rule string) string {
		return "`" + swarm.Grant{Stack: service.Stack(), Service: service.Name(), Rule: rule, Value: receiver}.Command() + "`"
	}
	if masked {
		return fmt.Sprintf("the data of %s needs a grant. An administrator can run %s", volume.Shown(), grant(MaskedData))
	}
	return fmt.Sprintf("%s has no mask. Add `mask:` to its backup and have an administrator run %s, or release it as it is with %s",
		volume.Shown(), grant(MaskedData), grant(UnmaskedData))
}

// FindSource returns the source that deploys an environment of the same repository as own.
func FindSource(sources []swarm.Source, own swarm.Source, environment string) (swarm.Source, bool) {
	if cmp.Or(own.EnvironmentName(), swarm.Production) == environment {
		return own, true
	}
	at := slices.IndexFunc(sources, func(s swarm.Source) bool {
		return s.URL == own.URL && cmp.Or(s.EnvironmentName(), swarm.Production) == environment
	})
	if at < 0 {
		return swarm.Source{}, false
	}
	return sources[at], true
}

// Counterpart returns the stack of a source that corresponds to a stack of another environment, or of a pull
// request: the one with the same or the former name, or else the one from the same directory. A pull request may
// also be older than a rename.
func Counterpart(stacks []swarm.StackRecord, from swarm.SourceID, name, was swarm.StackName, path string) (swarm.StackRecord, bool) {
	for _, matches := range []func(swarm.StackRecord) bool{
		func(r swarm.StackRecord) bool { return r.Name == name && (was == "" || r.Accepted.Content != "") }, // a rename may wait
		func(r swarm.StackRecord) bool { return r.Name == was },
		func(r swarm.StackRecord) bool { return r.Path == path },
		func(r swarm.StackRecord) bool { _, had := r.FormerNames[name]; return had },
	} {
		for _, r := range stacks {
			if r.Source == from && r.Preview == nil && !r.Removing && matches(r) {
				return r, true
			}
		}
	}
	return swarm.StackRecord{}, false
}

// ID returns the ID of the seed that a mask, which may be nil, makes of a backup. The image is that of the
// service which loads it, because a database's files fit only its version.
func ID(backup, image string, mask *swarm.MaskPolicy) string {
	recipe := fmt.Sprintf("%q", image)
	if mask != nil {
		recipe += fmt.Sprintf("%q%q", mask.Command, mask.Input)
	}
	sum := sha256.Sum256([]byte(recipe))
	return fmt.Sprintf("seed-%s-%x", backup, sum[:6])
}

// SameRecipe reports whether two seeds differ at most in their backup.
func SameRecipe(a, b string) bool {
	return a[strings.LastIndexByte(a, '-')+1:] == b[strings.LastIndexByte(b, '-')+1:]
}
