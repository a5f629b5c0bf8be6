package balancing

import (
	"errors"
	"fmt"
	"os"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// BridgeProgram is the name of the eBPF program that is attached to bridges, and to the gate of a
// host with a firewall. All other programs are attached to socket hooks.
const BridgeProgram = "answer"

// AnswerPings attaches the eBPF program with the given ID to bridge, so that the bridge replies to
// pings for virtual IPs. An ID of 0 detaches the program.
func AnswerPings(handle *netlink.Handle, bridge netlink.Link, id int) error {
	index := bridge.Attrs().Index
	hook := &netlink.GenericQdisc{QdiscType: "clsact", QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}}
	if id == 0 {
		return handle.QdiscDel(hook)
	}
	if err := handle.QdiscAdd(hook); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("add clsact: %w", err)
	}
	program, err := ebpf.NewProgramFromID(ebpf.ProgramID(id))
	if err != nil {
		return fmt.Errorf("find program %d: %w", id, err)
	}
	defer program.Close()
	return handle.FilterReplace(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: index, Parent: netlink.HANDLE_MIN_INGRESS, Handle: 1, Priority: 1, Protocol: unix.ETH_P_ALL},
		Fd:          program.FD(), Name: BridgeProgram, DirectAction: true,
	})
}

// tryPings checks that program can be attached, using a link in a temporary namespace.
func tryPings(program *ebpf.Program) error {
	id, err := programID(program)
	if err != nil {
		return err
	}
	return namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		if err != nil {
			return err
		}
		defer handle.Close()
		lo, err := handle.LinkByName("lo")
		if err != nil {
			return err
		}
		return AnswerPings(handle, lo, id)
	})
}

// programID returns the kernel's ID for program.
func programID(program *ebpf.Program) (int, error) {
	info, err := program.Info()
	if err != nil {
		return 0, fmt.Errorf("get program ID: %w", err)
	}
	id, _ := info.ID()
	return int(id), nil
}
