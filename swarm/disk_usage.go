package swarm

// DataKind is what a node keeps data for.
type DataKind string

// The kinds of data.
const (
	DataVolume    DataKind = "volume" // a volume's directory, be it in use or left by a move
	DataStandby   DataKind = "standby"
	DataAside     DataKind = "aside"     // all set-aside copies of a volume
	DataBackups   DataKind = "backups"   // all backups of a volume on the node
	DataAnonymous DataKind = "anonymous" // the scratch volumes of a service's replicas
)

// DataSize is the space that some data takes on a node's disk.
type DataSize struct {
	Kind    DataKind  `cbor:"1,keyasint,omitempty"`
	Volume  VolumeID  `cbor:"2,keyasint,omitempty"`
	Service ServiceID `cbor:"3,keyasint,omitempty"` // instead of Volume, for DataAnonymous
	Size    int64     `cbor:"4,keyasint,omitempty"` // bytes on disk
}

// DiskUsage is a node's latest measurement of its data. It is not replicated.
type DiskUsage struct {
	Free int64      `cbor:"1,keyasint,omitempty"` // bytes available for volumes
	Data []DataSize `cbor:"2,keyasint,omitempty"` // without what the node has not measured yet
}

// SizeOf returns the size of a volume's data of one kind, and whether it is known.
func (u DiskUsage) SizeOf(kind DataKind, id VolumeID) (int64, bool) {
	for _, data := range u.Data {
		if data.Kind == kind && data.Volume == id {
			return data.Size, true
		}
	}
	return 0, false
}
