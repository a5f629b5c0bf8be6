package doctor

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// The doctor asks the kernel itself, in a network namespace that is gone
// afterwards. It writes netlink messages by hand: two questions need no
// library, and a command that only asks links none.

// checkLink tries to make a network device of a kind.
func checkLink(kind, module string) Finding {
	if os.Geteuid() != 0 {
		if _, err := os.Stat("/sys/module/" + module); err == nil {
			return Pass("supported")
		}
		return Warn("run it again with sudo", "kernel support was not tested")
	}
	err := inNewNamespace(func() error { return netlinkAsk(unix.NETLINK_ROUTE, newLink(kind)) })
	if err != nil {
		return Fail(kernelRemedy(err, module), "create %s device: %v", kind, err)
	}
	return Pass("supported")
}

// kernelRemedy returns what to do about a failed request to a kernel module.
func kernelRemedy(err error, module string) string {
	if errors.Is(err, unix.EPERM) {
		return "run gitswarm on the host or in a privileged container; it needs CAP_SYS_ADMIN and CAP_NET_ADMIN"
	}
	return "modprobe " + module
}

// checkWireGuard says who does the work of encrypted networks.
func checkWireGuard() Finding {
	f := checkLink("wireguard", "wireguard")
	if f.Result != "fail" {
		return f
	}
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		return Warn("modprobe wireguard, or modprobe tun", "the kernel supports neither WireGuard nor TUN devices: encrypted networks cannot reach other nodes")
	}
	return Warn("modprobe wireguard if you use encrypted networks", "no kernel support: gitswarm uses a userspace implementation, which is several times slower")
}

// checkNftables asks nftables for its generation.
func checkNftables() Finding {
	if os.Geteuid() != 0 {
		if _, err := os.Stat("/sys/module/nf_tables"); err == nil {
			return Pass("supported")
		}
		return Warn("run it again with sudo", "kernel support was not tested")
	}
	const getGeneration = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN
	message := netlinkMessage(getGeneration, unix.NLM_F_REQUEST|unix.NLM_F_ACK, []byte{unix.AF_UNSPEC, 0, 0, 0})
	if err := inNewNamespace(func() error { return netlinkAsk(unix.NETLINK_NETFILTER, message) }); err != nil {
		return Fail(kernelRemedy(err, "nf_tables"), "query nftables: %v", err)
	}
	return Pass("supported")
}

// inNewNamespace runs f on a thread with a network namespace of its own. The
// thread ends with its goroutine, and the namespace with the thread.
func inNewNamespace(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread is not used again
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("create network namespace: %w", err)
			return
		}
		done <- f()
	}()
	return <-done
}

// newLink asks for a device of a kind; the namespace takes it away again.
func newLink(kind string) []byte {
	name := netlinkAttribute(unix.IFLA_IFNAME, []byte("doctor0\x00"))
	info := netlinkAttribute(unix.IFLA_LINKINFO, netlinkAttribute(unix.IFLA_INFO_KIND, []byte(kind)))
	body := append(make([]byte, unix.SizeofIfInfomsg), append(name, info...)...)
	return netlinkMessage(unix.RTM_NEWLINK, unix.NLM_F_REQUEST|unix.NLM_F_ACK|unix.NLM_F_CREATE|unix.NLM_F_EXCL, body)
}

func netlinkAttribute(kind uint16, value []byte) []byte {
	attribute := binary.NativeEndian.AppendUint16(nil, uint16(unix.SizeofRtAttr+len(value)))
	attribute = binary.NativeEndian.AppendUint16(attribute, kind)
	return padded(append(attribute, value...))
}

func netlinkMessage(kind, flags uint16, body []byte) []byte {
	message := binary.NativeEndian.AppendUint32(nil, uint32(unix.SizeofNlMsghdr+len(body)))
	message = binary.NativeEndian.AppendUint16(message, kind)
	message = binary.NativeEndian.AppendUint16(message, flags)
	message = binary.NativeEndian.AppendUint64(message, 1) // sequence 1, port 0
	return padded(append(message, body...))
}

func padded(b []byte) []byte {
	for len(b)%unix.NLMSG_ALIGNTO != 0 {
		b = append(b, 0)
	}
	return b
}

// netlinkAsk sends one message and returns the error that the kernel
// acknowledges it with.
func netlinkAsk(family int, message []byte) error {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, family)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer unix.Close(socket)
	timeout := unix.Timeval{Sec: 2}
	if err := unix.SetsockoptTimeval(socket, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
		return fmt.Errorf("set netlink timeout: %w", err)
	}
	if err := unix.Sendto(socket, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("send to kernel: %w", err)
	}

	buffer := make([]byte, 8<<10)
	for {
		n, _, err := unix.Recvfrom(socket, buffer, 0)
		if err != nil {
			return fmt.Errorf("receive from kernel: %w", err)
		}
		if n < unix.SizeofNlMsghdr+4 || binary.NativeEndian.Uint16(buffer[4:]) != unix.NLMSG_ERROR {
			continue
		}
		if code := int32(binary.NativeEndian.Uint32(buffer[unix.SizeofNlMsghdr:])); code != 0 {
			return unix.Errno(-code)
		}
		return nil
	}
}
