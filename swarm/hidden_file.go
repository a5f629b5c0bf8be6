package swarm

// HiddenFile is a version of a file that a container does not see, because its volume has another.
type HiddenFile struct {
	Volume VolumeID      `cbor:"1,keyasint,omitempty"` // empty if no file is hidden
	Name   string        `cbor:"2,keyasint,omitempty"` // relative to the volume
	Which  HiddenVersion `cbor:"3,keyasint,omitempty"`
}

// HiddenVersion is the origin of the hidden version of a file.
type HiddenVersion uint8

// The origins of a hidden version.
const (
	HiddenImage   HiddenVersion = iota // the volume was filled from an earlier image
	HiddenGit                          // a container has written to the file, which is binary
	HiddenWritten                      // git's version has replaced what a container wrote
)
