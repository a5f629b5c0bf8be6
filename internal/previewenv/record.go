// Package previewenv defines the stored record of a preview environment, and how its state follows
// from the state of its stacks.
//
// `preview ls`, the pull request's comment and the commit status all present that state. The package
// stores and renders nothing.
package previewenv

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/swarm"
)

// Level is the first data level that stores a Record.
const Level = swarm.ChangeLevel

// Record is the stored form of a preview. It exists as long as the preview has a stack that is not
// being removed. What the reconciler needs, such as the idle state, is in each stack's swarm.Preview.
type Record struct {
	Source  swarm.SourceID `cbor:"1,keyasint,omitempty"`
	Name    string         `cbor:"2,keyasint,omitempty"`
	Request Request        `cbor:"3,keyasint,omitzero"`
	Change  changelog.ID   `cbor:"4,keyasint,omitempty"` // the newest that deployed the request
	Access  Access         `cbor:"5,keyasint,omitzero"`

	Data      Data      `cbor:"6,keyasint,omitzero"`
	Rehearsal Rehearsal `cbor:"7,keyasint,omitzero"`
}

// Request is what a preview should run. All of its stacks come from one commit.
type Request struct {
	Revision swarm.Revision `cbor:"1,keyasint,omitempty"`
	Members  []Member       `cbor:"2,keyasint,omitempty"` // sorted by stack

	// DataFrom is the source whose backups seed new volumes. It is empty if they start empty.
	DataFrom swarm.SourceID `cbor:"3,keyasint,omitempty"`
	// Untrusted means that the settings ask for data, but the commit may come from a fork.
	Untrusted bool `cbor:"4,keyasint,omitempty"`
}

// Member is the request for one stack.
type Member struct {
	Stack     swarm.StackName   `cbor:"1,keyasint,omitempty"` // as the commit names it; see StackName
	Named     bool              `cbor:"2,keyasint,omitempty"` // by --stack, so it stays although it is unchanged
	Images    map[string]string `cbor:"3,keyasint,omitempty"` // by service
	Variables swarm.Digest      `cbor:"4,keyasint,omitempty"` // secret blob with the values of --var

	Was   swarm.StackName   `cbor:"5,keyasint,omitempty"` // its x-gitswarm.was
	After []swarm.StackName `cbor:"6,keyasint,omitempty"` // the members that it deploys after

	VolumesWere map[string]swarm.VolumeID `cbor:"7,keyasint,omitempty"` // x-gitswarm.was by volume, with the commit's stack names
}

// Member returns the request for a stack of the commit.
func (r Request) Member(stack swarm.StackName) (Member, bool) {
	at := slices.IndexFunc(r.Members, func(m Member) bool { return m.Stack == stack })
	if at < 0 {
		return Member{}, false
	}
	return r.Members[at], true
}

// Images returns the image overrides by STACK/SERVICE, or nil if there are none.
func (r Request) Images() (images map[string]string) {
	for _, m := range r.Members {
		for service, image := range m.Images {
			if images == nil {
				images = map[string]string{}
			}
			images[string(swarm.NewServiceID(m.Stack, service))] = image
		}
	}
	return images
}

// StackName returns the name that a stack has in a preview, such as "pr-42-shop".
func StackName(preview string, stack swarm.StackName) swarm.StackName {
	return swarm.StackName(preview) + "-" + stack
}

// OriginalName is the inverse of StackName.
func OriginalName(preview string, stack swarm.StackName) swarm.StackName {
	return swarm.StackName(strings.TrimPrefix(string(stack), preview+"-"))
}

// Preview is a record together with its stacks.
type Preview struct {
	swarm.Preview // of the stack that expires last
	Request       Request
	Change        changelog.ID
	Access        Access
	Data          Data
	Rehearsal     Rehearsal
	Stacks        []swarm.StackRecord // sorted by name, without those that are being removed
}

// Record returns the stored form of the preview.
func (p Preview) Record() Record {
	return Record{Source: p.Source, Name: p.Name, Request: p.Request, Change: p.Change, Access: p.Access, Data: p.Data, Rehearsal: p.Rehearsal}
}

// DeployRules returns the order in which the preview's stacks deploy.
func (p Preview) DeployRules() *swarm.DeployRules {
	rules := &swarm.DeployRules{After: map[swarm.StackName][]swarm.StackName{}}
	for _, m := range p.Request.Members {
		name := StackName(p.Name, m.Stack)
		for _, first := range m.After {
			rules.After[name] = append(rules.After[name], StackName(p.Name, first))
		}
	}
	return rules
}

// Join groups stacks by preview, sorted by source and name. An earlier release stored no record, so
// the request of its preview is inferred from the stacks.
func Join(stacks []swarm.StackRecord, stored func(swarm.SourceID, string) (Record, bool)) (all []Preview) {
	type key struct {
		source swarm.SourceID
		name   string
	}
	index := map[key]int{}
	for _, stack := range stacks {
		if stack.Preview == nil || stack.Removing {
			continue
		}
		at, known := index[key{stack.Preview.Source, stack.Preview.Name}]
		if !known {
			at, all = len(all), append(all, Preview{})
			index[key{stack.Preview.Source, stack.Preview.Name}] = at
		}
		p := &all[at]
		if !known || stack.Preview.Until.After(p.Until) {
			p.Preview, p.Request.Revision = *stack.Preview, stack.Head.Revision
		}
		p.Stacks = append(p.Stacks, stack)
		p.Request.Members = append(p.Request.Members, Member{Stack: OriginalName(p.Name, stack.Name), Named: true})
	}
	for i := range all {
		if record, found := stored(all[i].Source, all[i].Name); found {
			all[i].Request, all[i].Change, all[i].Access = record.Request, record.Change, record.Access
			all[i].Data, all[i].Rehearsal = record.Data, record.Rehearsal
		}
	}
	slices.SortFunc(all, func(a, b Preview) int { return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Name, b.Name)) })
	return all
}

// SharedDomains returns the grants by which the other stacks of a preview share their domains with one
// of them. It returns none for a stack of production.
func SharedDomains(name swarm.StackName, stacks []swarm.StackRecord) (grants []swarm.Grant) {
	at := slices.IndexFunc(stacks, func(r swarm.StackRecord) bool { return r.Name == name && r.Preview != nil })
	if at < 0 {
		return nil
	}
	own := stacks[at].Preview
	for _, other := range stacks {
		if p := other.Preview; p != nil && p.Source == own.Source && p.Name == own.Name && other.Name != name {
			grants = append(grants, swarm.Grant{Stack: other.Name, Rule: claims.HostName})
		}
	}
	return grants
}
