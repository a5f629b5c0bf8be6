package addresses

import (
	"encoding/binary"
	"slices"

	mdnetlink "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// FloatingLifetime is the valid lifetime of the cluster's floating IP, in seconds. Its holder renews it.
const FloatingLifetime = 3

// IsFloating recognizes the floating IP, which is never the host's own address: it has no subnet, is
// deprecated, and is about to expire.
func IsFloating(a netlink.Addr) bool {
	ones, bits := a.Mask.Size()
	return isFloating(ones == bits, a.Flags) && a.ValidLft <= FloatingLifetime
}

func isFloating(single bool, flags int) bool {
	return single && flags&(unix.IFA_F_DEPRECATED|unix.IFA_F_PERMANENT) == unix.IFA_F_DEPRECATED
}

// Floating returns the floating IPs that the host has.
func Floating() ([]netlink.Addr, error) {
	all, err := dump()
	return slices.DeleteFunc(all, func(a netlink.Addr) bool { return !IsFloating(a) }), err
}

// renewsFloating reports whether a notification only says that the floating IP was renewed.
func renewsFloating(m mdnetlink.Message) bool {
	var a unix.IfAddrmsg
	_, err := binary.Decode(m.Data, binary.NativeEndian, &a)
	single := a.Prefixlen == 128 || a.Family == unix.AF_INET && a.Prefixlen == 32
	return err == nil && m.Header.Type == unix.RTM_NEWADDR && isFloating(single, int(a.Flags))
}
