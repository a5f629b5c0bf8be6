package previewenv

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Data records what the volumes of a preview started with. Deployments leave it as it is.
type Data struct {
	Resets  int      `cbor:"1,keyasint,omitempty"` // how often a user has asked for fresh data
	Volumes []Volume `cbor:"2,keyasint,omitempty"` // sorted by ID
}

// VolumeState is how far a volume has come with its initial data.
type VolumeState string

// The states of a volume.
const (
	Loading    VolumeState = "loading"
	Seeded     VolumeState = "seeded"
	Empty      VolumeState = "empty"  // it starts without data, for Volume.Reason
	LoadFailed VolumeState = "failed" // its services wait, and the leader tries again
)

// Volume is the initial data of one volume.
type Volume struct {
	ID     swarm.VolumeID `cbor:"1,keyasint,omitempty"`
	State  VolumeState    `cbor:"2,keyasint,omitempty"`
	Resets int            `cbor:"3,keyasint,omitempty"` // Data.Resets when it entered Loading
	Since  time.Time      `cbor:"4,keyasint,omitzero"`  // when it entered State

	// Reason explains Empty or LoadFailed, with a remedy. It never quotes a container's output, so it may be published.
	// It is empty for a volume that has no counterpart.
	Reason string `cbor:"5,keyasint,omitempty"`

	From   swarm.VolumeID `cbor:"6,keyasint,omitempty"` // name of the volume whose backup it gets
	Taken  time.Time      `cbor:"7,keyasint,omitzero"`  // when that backup began
	Size   int64          `cbor:"8,keyasint,omitempty"` // bytes of the seed on disk
	Masked bool           `cbor:"9,keyasint,omitempty"`

	// Problem is why the application did not start again after a reset. It may quote a container's output.
	Problem string `cbor:"10,keyasint,omitempty"`

	// KeepsData is set with LoadFailed if the volume still has the data that a reset is to replace.
	KeepsData bool `cbor:"11,keyasint,omitempty"`
}

// Volume returns the record of a volume, or the zero value.
func (d Data) Volume(id swarm.VolumeID) Volume {
	if at := slices.IndexFunc(d.Volumes, func(v Volume) bool { return v.ID == id }); at >= 0 {
		return d.Volumes[at]
	}
	return Volume{}
}

// In returns the volumes that are in a state.
func (d Data) In(state VolumeState) []Volume {
	return slices.DeleteFunc(slices.Clone(d.Volumes), func(v Volume) bool { return v.State != state })
}

// Withheld returns the volumes of a rehearsal that were refused the data which its preview got earlier.
func (d Data) Withheld(preview Data) []Volume {
	seeded := preview.In(Seeded)
	lostAll := len(seeded) > 0 && len(d.In(Seeded)) == 0 // a source may have another name by now
	return slices.DeleteFunc(d.In(Empty), func(v Volume) bool {
		lost := lostAll || slices.ContainsFunc(seeded, func(own Volume) bool { return own.From == v.From })
		return v.Reason == "" || !lost
	})
}

// Awaits reports whether no service may start on a volume of the preview, because its initial data is not there.
func (p Preview) Awaits(id swarm.VolumeID, exists bool) bool {
	state := p.Data.Volume(id).State
	unfinished := state == Loading || state == LoadFailed
	mayGetData := p.Request.DataFrom != "" && state != Empty
	return unfinished || mayGetData && !exists
}

// Update changes what deployments leave as it is in a preview's record.
type Update struct {
	Source swarm.SourceID `cbor:"1,keyasint,omitempty"`
	Name   string         `cbor:"2,keyasint,omitempty"`

	Volumes   []Volume         `cbor:"3,keyasint,omitempty"` // replace those with the same ID
	Forget    []swarm.VolumeID `cbor:"4,keyasint,omitempty"` // volumes that have left the preview
	Reset     bool             `cbor:"5,keyasint,omitempty"` // Volumes are to be loaded again, whatever they hold
	Rehearsal *Rehearsal       `cbor:"6,keyasint,omitempty"`
}

// Apply returns the record after the update.
func (u Update) Apply(r Record) Record {
	if u.Reset {
		r.Data.Resets++
	}
	replaced := func(v Volume) bool {
		return slices.Contains(u.Forget, v.ID) || Data{Volumes: u.Volumes}.Volume(v.ID).ID != ""
	}
	volumes := slices.DeleteFunc(slices.Clone(r.Data.Volumes), replaced)
	for _, v := range u.Volumes {
		if u.Reset {
			v.Resets = r.Data.Resets
		} else if requested := r.Data.Volume(v.ID); requested.Resets > v.Resets { // a reset has overtaken the result
			v = requested
		}
		volumes = append(volumes, v)
	}
	slices.SortFunc(volumes, func(a, b Volume) int { return cmp.Compare(a.ID, b.ID) })
	r.Data.Volumes = volumes
	if u.Rehearsal != nil {
		r.Rehearsal = *u.Rehearsal
	}
	return r
}
