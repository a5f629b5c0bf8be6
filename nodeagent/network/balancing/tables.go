package balancing

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"syscall"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// cookie is the kernel's number for a network namespace, which it gives to no
// other as long as it runs.
type cookie struct{ inode, number uint64 }

// readCookies finds out the cookies of the containers' namespaces.
func (s *Sockets) readCookies(containers map[string][]swarm.Address) error {
	var failed error
	known := map[string]cookie{}
	for path := range containers {
		c, err := cookieOf(path, s.cookies[path])
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("get cookie of namespace %s: %w", path, err))
			continue
		}
		known[path] = c
	}
	s.cookies = known
	return failed
}

// cookieOf asks only if another namespace than the last is at path.
func cookieOf(path string, last cookie) (c cookie, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return c, err
	}
	if c.inode = info.Sys().(*syscall.Stat_t).Ino; c.inode == last.inode {
		return last, nil
	}
	return c, namespace.Enter(path, func() error {
		socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(socket)
		c.number, err = unix.GetsockoptUint64(socket, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
		return err
	})
}

// setMembers makes the tables hold these members.
func (s *Sockets) setMembers(members map[heldMember]bool) error {
	if _, err := s.writeAll(memberChanges(members, s.members)); err != nil {
		return err
	}
	s.members = members
	return nil
}

// serve makes the tables hold the services of a Config, and returns the replicas
// that left while datagram sockets were connected to them.
func (s *Sockets) serve(cfg Config) (left []netip.Addr, err error) {
	var want, have map[address16]virtualService
	if s.last != nil && slices.Equal(s.last.Networks, cfg.Networks) {
		gone, come := unequal(s.last.Services, cfg.Services)
		want, have = virtualServicesOf(come, cfg.Networks), map[address16]virtualService{}
		for _, vips := range []map[address16]virtualService{want, virtualServicesOf(gone, cfg.Networks)} {
			for vip := range vips {
				if c, there := s.services[vip]; there {
					have[vip] = c
				}
			}
		}
	} else {
		want, have = virtualServicesOf(cfg.Services, cfg.Networks), maps.Clone(s.services)
	}
	if left, err = s.writeAll(slices.Concat(s.stray, serviceChanges(want, have))); err != nil {
		return nil, err
	}
	follow(s.services, want, have)
	s.stray, s.last = nil, &cfg
	return left, nil
}

func (s *Sockets) writeAll(all []entry) (left []netip.Addr, err error) {
	for _, e := range all {
		connected, err := s.write(e)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", e, err), s.read())
		}
		if connected {
			left = append(left, e.key.(heldReplica).At.addr())
		}
	}
	return left, nil
}

// write makes one entry. It reports whether it removed a replica that datagram
// sockets are connected to.
func (s *Sockets) write(e entry) (connected bool, err error) {
	table := s.loaded.Maps[e.table]
	switch v := e.value.(type) {
	case nil:
		var last uint32
		if e.table == "replicas" {
			err = table.LookupAndDelete(e.key, &last)
		} else {
			err = table.Delete(e.key)
		}
		if errors.Is(err, ebpf.ErrKeyNotExist) {
			err = nil
		}
		return last != 0, err
	case heldService:
		var old heldService
		if table.Lookup(e.key, &old) == nil {
			v.Turn = old.Turn // or the first replica would have a turn after each change
		}
		return false, table.Put(e.key, v)
	}
	return false, table.Put(e.key, e.value)
}

// read finds out what the tables hold.
func (s *Sockets) read() error {
	members, err1 := contents[heldMember, uint32](s.loaded.Maps["seats"])
	services, err2 := contents[address16, heldService](s.loaded.Maps["services"])
	choices, err3 := contents[heldChoice, address16](s.loaded.Maps["choices"])
	replicas, err4 := contents[heldReplica, uint32](s.loaded.Maps["replicas"])
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return fmt.Errorf("read eBPF maps: %w", err)
	}
	s.members = map[heldMember]bool{}
	for member := range members {
		s.members[member] = true
	}
	s.services, s.stray = assemble(services, choices, replicas)
	s.last = nil
	return nil
}

// contents reads a table.
func contents[K comparable, V any](table *ebpf.Map) (map[K]V, error) {
	const atOnce = 256 // larger buffers would be most of an idle daemon's garbage
	all, keys, values := map[K]V{}, make([]K, atOnce), make([]V, atOnce)
	for cursor := new(ebpf.MapBatchCursor); ; {
		n, err := table.BatchLookup(cursor, keys, values, nil)
		for i := range n {
			all[keys[i]] = values[i]
		}
		if errors.Is(err, ebpf.ErrKeyNotExist) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// Leads lists the replicas that connections to a virtual address go to. It does not know
// if the sockets find none by themselves.
func (s *Sockets) Leads(vip string) (replicas []string, known bool) {
	if s == nil || s.loaded == nil {
		return nil, false
	}
	return s.leads(vip), true
}

func (s *Sockets) leads(vip string) []string {
	ip, err := netip.ParseAddr(vip)
	var service heldService
	if err != nil || s.loaded.Maps["services"].Lookup(address16Of(ip), &service) != nil {
		return nil
	}
	var all []string
	for i := range service.Replicas {
		var replica address16
		if s.loaded.Maps["choices"].Lookup(heldChoice{address16Of(ip), i}, &replica) != nil {
			break
		}
		all = append(all, replica.addr().String())
	}
	slices.Sort(all)
	return all
}

// Drift reads the tables anew, and lists what Lead would do to them and to hooks.
func (s *Sockets) Drift() ([]string, error) {
	if s == nil || s.loaded == nil {
		return nil, nil
	}
	services, members := s.services, s.members // read makes others
	if err := s.read(); err != nil {
		return nil, err
	}
	all := s.loose()
	s.attached = len(all) == 0
	for _, e := range slices.Concat(s.stray, serviceChanges(services, s.services), memberChanges(members, s.members)) {
		all = append(all, e.String())
	}
	return all, nil
}
