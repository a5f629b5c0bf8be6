package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"syscall"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"

	mdnetlink "github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// seen are tables as they were at a generation of their namespace's rules.
type seen struct {
	inode      uint64 // of the namespace: each counts its own generations
	generation uint32

	table, table6, frames *table
}

// observeTables reads the tables back, nil where there is none. While no one has
// changed any table of the namespace since the last time, that is one message.
func (k *linux) observeTables(name string, ns *os.File, s *space) error {
	conn, err := openTables(ns)
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	defer func() { _ = conn.CloseLasting() }()
	info, err := ns.Stat()
	if err != nil {
		return err
	}
	generation, err := generationOf(ns)
	if err != nil {
		return fmt.Errorf("get nftables generation: %w", err)
	}

	now := seen{inode: info.Sys().(*syscall.Stat_t).Ino, generation: generation}
	k.mu.Lock()
	old := k.tables[name]
	k.mu.Unlock()
	if old.inode != now.inode || old.generation != now.generation {
		now.table, err = readTable(conn, ns, k.names.table())
		if err == nil {
			now.table6, err = readTable(conn, ns, k.names.table6())
		}
		if err == nil && name == "" {
			now.frames, err = readTable(conn, ns, k.names.frames())
		}
		if err != nil {
			return err
		}
		k.mu.Lock()
		k.tables[name] = now
		k.mu.Unlock()
		old = now
	}
	s.Table, s.Table6, s.Frames = old.table, old.table6, old.frames // what changes them makes a new generation
	return nil
}

// generationOf is a number that each transaction in the namespace changes.
func generationOf(ns *os.File) (uint32, error) {
	replies, err := execute(ns, unix.NFT_MSG_GETGEN, 0, unix.AF_UNSPEC, nil)
	if err != nil {
		return 0, err
	}
	for _, reply := range replies {
		attributes, err := mdnetlink.NewAttributeDecoder(reply.Data[4:])
		if err != nil {
			return 0, err
		}
		attributes.ByteOrder = binary.BigEndian
		for attributes.Next() {
			if attributes.Type() == unix.NFTA_GEN_ID {
				return attributes.Uint32(), nil
			}
		}
	}
	return 0, errors.New("no generation ID in netlink response")
}

func readTable(conn *nftables.Conn, ns *os.File, name tableName) (*table, error) {
	at, err := conn.ListTableOfFamily(name.name, tableOf(name).Family)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list table %s: %w", name, err)
	}

	t := newTable()
	if err := observeChains(conn, ns, at, t); err != nil {
		return nil, err
	}
	return t, observeSets(conn, at, t)
}

func observeChains(conn *nftables.Conn, ns *os.File, at *nftables.Table, t *table) error {
	chains, err := conn.ListChainsOfTableFamily(at.Family)
	if err != nil {
		return fmt.Errorf("list chains: %w", err)
	}
	for _, c := range chains {
		if c.Table.Name == at.Name {
			t.Chains[c.Name] = chain{}
		}
	}
	return observeRules(ns, at, t)
}

// observeRules reads the rules of all chains in one go.
func observeRules(ns *os.File, table *nftables.Table, t *table) error {
	attributes := mdnetlink.NewAttributeEncoder()
	attributes.String(unix.NFTA_RULE_TABLE, table.Name)
	body, err := attributes.Encode()
	if err != nil {
		return err
	}
	replies, err := execute(ns, unix.NFT_MSG_GETRULE, mdnetlink.Dump, byte(table.Family), body)
	if err != nil {
		return fmt.Errorf("list rules: %w", err)
	}
	for _, reply := range replies {
		attributes, err := mdnetlink.NewAttributeDecoder(reply.Data[4:])
		if err != nil {
			return fmt.Errorf("read rule: %w", err)
		}
		var at, sum string
		for attributes.Next() {
			switch attributes.Type() {
			case unix.NFTA_RULE_CHAIN:
				at = attributes.String()
			case unix.NFTA_RULE_USERDATA:
				sum, _ = userdata.GetString(attributes.Bytes(), userdata.TypeComment)
			}
		}
		c := t.Chains[at]
		c.Rules = append(c.Rules, rule{Sum: sum})
		t.Chains[at] = c
	}
	return nil
}

// execute asks nftables something that the library has no call for.
func execute(ns *os.File, message int, flags mdnetlink.HeaderFlags, family byte, body []byte) ([]mdnetlink.Message, error) {
	conn, err := mdnetlink.Dial(unix.NETLINK_NETFILTER, &mdnetlink.Config{NetNS: int(ns.Fd())})
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	return conn.Execute(mdnetlink.Message{
		Header: mdnetlink.Header{Type: mdnetlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | message), Flags: mdnetlink.Request | flags},
		Data:   append([]byte{family, unix.NFNETLINK_V0, 0, 0}, body...),
	})
}

// shapes are the types of all sets that this package makes, by name, in a table
// of IPv6 or in the others. The
// kernel tells types only as numbers. A set of another type needs another name:
// the last release's tables are read by these, too.
func shapes(f family) map[string]set {
	all := map[string]set{}
	for _, t := range []*table{innerTable(f, Endpoint{}), hostTable(f), frameTable()} {
		maps.Copy(all, t.Sets)
	}
	maps.Copy(all, overlaySets(f))
	maps.Copy(all, guardSets(f))
	maps.Copy(all, gateSets(f))
	maps.Copy(all, callerSets(f))
	maps.Copy(all, forwarderSets())
	return all
}

func observeSets(conn *nftables.Conn, at *nftables.Table, t *table) error {
	sets, err := conn.GetSets(at)
	if err != nil {
		return fmt.Errorf("list sets: %w", err)
	}
	known := shapes(ip4)
	if at.Family == nftables.TableFamilyIPv6 {
		known = shapes(ip6)
	}
	for _, s := range sets {
		shape := known[s.Name]
		made := set{Key: shape.Key, Value: shape.Value, Elements: new(elements)}
		elements, err := conn.GetSetElements(s)
		if err != nil {
			return fmt.Errorf("list set %s: %w", s.Name, err)
		}
		for _, e := range elements {
			key, value, err := decodeElement(shape, e)
			if err != nil {
				return fmt.Errorf("read set %s: %w", s.Name, err)
			}
			made.Elements.Set(key, value)
		}
		t.Sets[s.Name] = made
	}
	return nil
}

func decodeElement(shape set, e nftables.SetElement) (key, value string, err error) {
	if len(shape.Key) == 0 {
		return string(e.Key), "", nil // not ours: it goes with its set
	}
	if key, err = nft.Decode(shape.Key, e.Key); err != nil || len(shape.Value) == 0 {
		return key, "", err
	}
	if shape.Value[0] == nft.TypeVerdict {
		return key, nft.DecodeGoto(e.Val), nil
	}
	value, err = nft.Decode(shape.Value, e.Val)
	return key, value, err
}
