package swarm

// Unconfined is the name of a profile that confines nothing.
const Unconfined = "unconfined"

// Isolation is how a container is kept apart from its node, where that differs from
// other containers.
type Isolation struct {
	NoNewPrivileges bool     `cbor:"1,keyasint,omitempty"` // no program in it gains rights by being executed
	Seccomp         string   `cbor:"2,keyasint,omitempty"` // Unconfined, or a profile in Docker's JSON; needs a grant
	AppArmor        string   `cbor:"3,keyasint,omitempty"` // Unconfined, which needs a grant, or a profile that the node has loaded
	SystemPaths     bool     `cbor:"4,keyasint,omitempty"` // nothing of /proc and /sys is hidden or read-only; needs a grant
	HostCgroup      bool     `cbor:"5,keyasint,omitempty"` // cgroup: host; needs a grant
	HostUTS         bool     `cbor:"6,keyasint,omitempty"` // uts: host; needs a grant
	DeviceRules     []string `cbor:"7,keyasint,omitempty"` // devices that it may use once they are there: "c 189:* rmw"; needs a grant
	CgroupParent    string   `cbor:"8,keyasint,omitempty"` // control group of the node that the container's is below: "/batch.slice"; needs a grant
}

// Share is a container's part of what its node is short of.
type Share struct {
	CPUSet  string         `cbor:"1,keyasint,omitempty"` // cores that it may run on: "0-2,5"; empty means all
	CPU     int64          `cbor:"2,keyasint,omitempty"` // weight beside other containers; 0 means 1024
	Disk    uint16         `cbor:"3,keyasint,omitempty"` // weight beside other containers, 10 to 1000; 0 means the kernel's
	Weights []DeviceWeight `cbor:"4,keyasint,omitempty"` // Disk for single devices
	Rates   []DeviceRate   `cbor:"5,keyasint,omitempty"`
}

// DeviceWeight is a container's weight on one disk.
type DeviceWeight struct {
	Path   string `cbor:"1,keyasint,omitempty"` // "/dev/sda"
	Weight uint16 `cbor:"2,keyasint,omitempty"`
}

// DeviceRate is how much a container may read from one disk, or write to it.
type DeviceRate struct {
	Path       string `cbor:"1,keyasint,omitempty"`
	Write      bool   `cbor:"2,keyasint,omitempty"`
	Operations bool   `cbor:"3,keyasint,omitempty"` // Rate counts them, not bytes
	Rate       uint64 `cbor:"4,keyasint,omitempty"` // a second
}
