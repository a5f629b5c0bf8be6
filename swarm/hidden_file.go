package swarm

// HiddenFile is a file of a container's image or revision that it does not see, because a written volume has
// another version of the file, or lacks it.
type HiddenFile struct {
	Volume VolumeID `cbor:"1,keyasint,omitempty"` // empty if no file is hidden
	Name   string   `cbor:"2,keyasint,omitempty"` // relative to the volume
	InGit  bool     `cbor:"3,keyasint,omitempty"` // it is a file of the repository, and not of the image
}
