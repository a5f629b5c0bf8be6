// Package notifications tells when something of this daemon's changed in the kernel's
// network: links, addresses, routes, rules and tables, in one namespace or in all others.
//
// It does not find out what is different now, and puts nothing right.
package notifications

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	mdnetlink "github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Of linux/netconf.h: a message of forwarding for all links has that index.
const (
	netconfIndex = 1 // NETCONFA_IFINDEX
	netconfAll   = 1<<32 - 1
)

// attempts bounds how often the kernel is asked again because links changed while it
// listed them.
const attempts = 20

// Marks tell what is this daemon's.
type Marks struct {
	Alias    string // begins that of each of its links
	Table    string // the name of its tables
	Protocol uint8  // of its routes
	Priority uint32 // of its routing rules
}

// changeFilter tells what is this daemon's in the kernel's notifications of a namespace.
type changeFilter struct {
	own     Marks
	links   map[uint32]bool // those of ours, by index
	pending bool            // the transaction that is being told changes our tables
	by      string          // the program that changed them last
}

// Hear calls touched whenever something changed that may be ours in the namespace at path,
// with the program that did it if that is known, until ctx ends or the kernel tells no more.
func Hear(ctx context.Context, path string, own Marks, touched func(by string)) error {
	ns, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("open namespace: %w", err)
	}
	defer ns.Close()
	links, tables, err := subscribe(ns)
	if err != nil {
		return err
	}
	defer links.Close()
	defer tables.Close()
	e, err := newChangeFilter(ns, own)
	if err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { _, _ = links.Close(), tables.Close() })()
	group.Go(func() error { return listenTo(links, e.ofLinks, func() { touched("") }) })
	group.Go(func() error { return listenTo(tables, e.ofTables, func() { touched(e.by) }) })
	return group.Wait()
}

// subscribe has the kernel tell of links, with all that leads by them, and of tables.
func subscribe(ns *os.File) (links, tables *mdnetlink.Conn, err error) {
	links, err = dialGroups(ns, unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR,
		unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF)
	if err != nil {
		return nil, nil, err
	}
	if tables, err = dialGroups(ns, unix.NETLINK_NETFILTER, unix.NFNLGRP_NFTABLES); err != nil {
		_ = links.Close()
	}
	return links, tables, err
}

func dialGroups(ns *os.File, family int, groups ...uint32) (*mdnetlink.Conn, error) {
	conn, err := mdnetlink.Dial(family, &mdnetlink.Config{NetNS: int(ns.Fd())})
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	for _, group := range groups {
		if err := conn.JoinGroup(group); err != nil {
			_ = conn.Close()
			return nil, fmt.Errorf("join group %d of netlink family %d: %w", group, family, err)
		}
	}
	return conn, nil
}

func listenTo(conn *mdnetlink.Conn, concerns func(mdnetlink.Message) bool, touched func()) error {
	for {
		messages, err := conn.Receive()
		if errors.Is(err, unix.ENOBUFS) { // so much happened that some of it was lost
			touched()
			continue
		}
		if err != nil {
			return fmt.Errorf("receive netlink notifications: %w", err)
		}
		for _, m := range messages {
			if concerns(m) {
				touched()
			}
		}
	}
}

// newChangeFilter knows the links that are there.
func newChangeFilter(ns *os.File, own Marks) (*changeFilter, error) {
	handle, err := netlink.NewHandleAt(netns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	defer handle.Close()
	links, err := handle.LinkList()
	for again := 1; again < attempts && errors.Is(err, netlink.ErrDumpInterrupted); again++ {
		links, err = handle.LinkList()
	}
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	e := &changeFilter{own: own, links: map[uint32]bool{}}
	for _, l := range links {
		if strings.HasPrefix(l.Attrs().Alias, own.Alias) {
			e.links[uint32(l.Attrs().Index)] = true
		}
	}
	return e, nil
}

// linkRelevant judges notifications of rtnetlink(7).
func (e *changeFilter) ofLinks(m mdnetlink.Message) bool {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		index := binary.NativeEndian.Uint32(m.Data[4:])
		if strings.HasPrefix(string(attributeOf(m, unix.SizeofIfInfomsg, unix.IFLA_IFALIAS)), e.own.Alias) {
			e.links[index] = true
		}
		ours := e.links[index]
		if m.Header.Type == unix.RTM_DELLINK && m.Data[0] == unix.AF_UNSPEC { // a bridge says so of a port that leaves it
			delete(e.links, index)
		}
		return ours
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		return e.links[binary.NativeEndian.Uint32(m.Data[4:])]
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		return m.Data[5] == e.own.Protocol
	case unix.RTM_NEWRULE, unix.RTM_DELRULE:
		return slices.Equal(attributeOf(m, unix.SizeofRtMsg, unix.FRA_PRIORITY), binary.NativeEndian.AppendUint32(nil, e.own.Priority))
	case unix.RTM_NEWNETCONF:
		index := attributeOf(m, 4, netconfIndex)
		return len(index) == 4 && (binary.NativeEndian.Uint32(index) == netconfAll || e.links[binary.NativeEndian.Uint32(index)])
	}
	return false
}

// tableRelevant judges notifications of nftables. A transaction's changes come first,
// each with the name of its table, and then who made it.
func (e *changeFilter) ofTables(m mdnetlink.Message) bool {
	const first = 1 // each kind of change has its table there
	if m.Header.Type&0xff != unix.NFT_MSG_NEWGEN {
		e.pending = e.pending || cString(attributeOf(m, 4, first)) == e.own.Table
		return false
	}
	program := cString(attributeOf(m, 4, unix.NFTA_GEN_PROC_NAME))
	ours := e.pending && !isThisProgram(program)
	e.pending = false
	if ours {
		e.by = strings.Map(func(r rune) rune { // programs choose their names
			if r < ' ' || r > '~' {
				return '?'
			}
			return r
		}, program)
	}
	return ours
}

// isThisProgram compares names, because the kernel reports the thread ID of the initial PID
// namespace, which a daemon in a container does not know.
func isThisProgram(name string) bool {
	own, err := os.ReadFile("/proc/self/comm")
	return err == nil && string(own) == name+"\n"
}

func cString(b []byte) string { return strings.TrimRight(string(b), "\x00") }

// attributeOf returns an attribute of a message behind its header of so many
// bytes; nil if it has none.
func attributeOf(m mdnetlink.Message, header int, kind uint16) []byte {
	attributes, err := mdnetlink.NewAttributeDecoder(m.Data[header:])
	if err != nil {
		return nil
	}
	for attributes.Next() {
		if attributes.Type() == kind {
			return attributes.Bytes()
		}
	}
	return nil
}
