package store

import (
	"encoding/binary"
	"fmt"
	"iter"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

// The tables of the state. What lies in them is never changed in place: a
// change inserts another value, so a View needs no lock.
const (
	tableMeta      = "meta" // one row
	tableSources   = "sources"
	tableStacks    = "stacks"
	tableTasks     = "tasks" // one row
	tableNodes     = "nodes"
	tableNetworks  = "networks"
	tableEndpoints = "endpoints"
	tableVolumes   = "volumes"
	tableGrants    = "grants" // one row
	tableEvents    = "events"
	tableCluster   = "cluster" // one row
	tableTokens    = "tokens"
	tableRemoved   = "removed"

	tableRegistries = "registries"
	tableAgeKeys    = "age_keys"
	tableSecrets    = "secrets"
	tableBackups    = "backups"  // of volumes
	tableRestores   = "restores" // likewise

	tableVolumeNames   = "volume_names"
	tableAbandonments  = "abandonments"
	tableBackupTargets = "backup_targets"
	tableStateBackups  = "state_backups"

	tableCertificates = "certificates" // of host names
	tableIssuers      = "issuers"      // likewise

	tableReceivers = "receivers" // of news
	tableTold      = "told"      // one row
)

// The indexes of every table.
const (
	byID         = "id"
	byIDPrefix   = "id_prefix"
	byShared     = "shared"  // of networks: one key, which those of the cluster have
	byDropped    = "dropped" // of volumes: one key, which those have that were given up
	byMoving     = "moving"  // of volumes: likewise, those on their way to another node
	byMoved      = "moved"
	byVolumeNode = "volume_node"
	byPreview    = "preview" // of stacks: likewise, those of previews
)

// eventLimit is how many events a ring keeps.
const eventLimit = 1000

// meta is what the state knows of itself.
type meta struct {
	Index   uint64    `cbor:"1,keyasint,omitempty"`   // of the last command that was applied
	Now     time.Time `cbor:"2,keyasint,omitzero"`    // the cluster's time: the latest that any command carried
	Cluster string    `cbor:"3,keyasint,omitempty"`   // random; the first Lead gives it
	Events  uint64    `cbor:"4,keyasint,omitempty"`   // how many there have ever been
	Audits  uint64    `cbor:"285,keyasint,omitempty"` // likewise

	Changes changelog.ID `cbor:"360,keyasint,omitempty"` // the newest

	KeepsAudits bool `cbor:"375,keyasint,omitempty"` // see Command.KeepAudits
}

// grants is the row of all grants.
type grants struct {
	Grants []swarm.Grant `cbor:"1,keyasint,omitempty"`
}

// removed remembers a node that was removed: what it still says is not heard.
type removed struct {
	Node swarm.NodeID `cbor:"1,keyasint,omitempty"`
	At   time.Time    `cbor:"2,keyasint,omitzero"`
}

// numbered is an event with its place in the ring.
type numbered struct {
	Number uint64      `cbor:"1,keyasint,omitempty"`
	Event  swarm.Event `cbor:"2,keyasint,omitempty"`
}

func newDB() *memdb.MemDB {
	db, err := memdb.NewMemDB(schema())
	if err != nil {
		panic(fmt.Sprintf("store: %v", err)) // a mistake in schema, which every test meets
	}
	return db
}

func schema() *memdb.DBSchema {
	s := &memdb.DBSchema{Tables: map[string]*memdb.TableSchema{}}
	table(s, tableMeta, key[meta]{func(*meta) string { return tableMeta }})
	table(s, tableSources, key[swarm.Source]{func(v *swarm.Source) string { return string(v.ID) }})
	table(s, tableBuilds, key[swarm.Build]{func(v *swarm.Build) string { return v.ID }})
	table(s, tableTasks, key[tasks]{func(*tasks) string { return tableTasks }})
	table(s, tableNodes, key[swarm.Node]{func(v *swarm.Node) string { return string(v.ID) }})
	table(s, tableEndpoints, key[swarm.Endpoint]{func(v *swarm.Endpoint) string { return string(v.Service) }})
	table(s, tableVolumeNames, key[swarm.VolumeName]{func(v *swarm.VolumeName) string { return string(v.ID) }})
	table(s, tableAbandonments, key[copies.Abandonment]{func(v *copies.Abandonment) string { return abandonmentKey(v.Volume, v.Slots) }})
	table(s, tableHostDirectories, key[hostdir.Claim]{(*hostdir.Claim).Key})
	table(s, tableGrants, key[grants]{func(*grants) string { return tableGrants }})
	table(s, tableCluster, key[swarm.Cluster]{func(*swarm.Cluster) string { return tableCluster }})
	table(s, tableTokens, key[swarm.UserToken]{func(v *swarm.UserToken) string { return v.ID }})
	table(s, tableRemoved, key[removed]{func(v *removed) string { return string(v.Node) }})
	table(s, tableRegistries, key[swarm.Registry]{func(v *swarm.Registry) string { return v.Host }})
	table(s, tableImages, key[swarm.ClusterImage]{func(v *swarm.ClusterImage) string { return string(v.Manifest) }})
	table(s, tableAgeKeys, key[AgeKey]{func(v *AgeKey) string { return v.Recipient }})
	table(s, tableSecrets, key[ExternalSecret]{func(v *ExternalSecret) string { return secretKey(v.Kind, v.Name) }})
	table(s, tableVariables, key[Variables]{func(v *Variables) string { return variablesKey(v.Stack, v.Preview) }})
	table(s, tableGenerated, key[Generated]{func(v *Generated) string { return variablesKey(v.Stack, v.Preview != "") }})
	table(s, tableBackups, key[swarm.Backup]{func(v *swarm.Backup) string { return backupKey(v.Volume, v.ID) }})
	table(s, tableRestores, key[swarm.Restore]{func(v *swarm.Restore) string { return backupKey(v.Volume, v.ID) }})
	table(s, tableBackupTargets, key[swarm.BackupTarget]{func(v *swarm.BackupTarget) string { return v.Name }})
	table(s, tableStateBackups, key[swarm.StateBackup]{func(v *swarm.StateBackup) string { return v.Target }})
	table(s, tableCertificates, key[swarm.HostCertificate]{func(v *swarm.HostCertificate) string { return v.ID }})
	table(s, tableIssuers, key[Issuer]{func(v *Issuer) string { return v.Name }})
	table(s, tableReceivers, key[swarm.Receiver]{func(v *swarm.Receiver) string { return v.Name }})
	table(s, tableTold, key[swarm.Told]{func(*swarm.Told) string { return tableTold }})
	table(s, tableKeyspaces, key[kv.Keyspace]{func(v *kv.Keyspace) string { return string(v.Stack) }})
	table(s, tableAudit, key[numbered]{func(v *numbered) string { return eventKey(v.Number) }})
	table(s, tableEvents, key[numbered]{func(v *numbered) string { return eventKey(v.Number) }})
	table(s, tablePreviews, key[previewenv.Record]{func(v *previewenv.Record) string { return previewKey(v.Source, v.Name) }})
	table(s, tableWindows, key[continuous.Window]{func(v *continuous.Window) string { return backupKey(v.Volume, v.ID) }})
	addChangeTables(s)
	addArchiveTables(s)

	stacks := table(s, tableStacks, key[swarm.StackRecord]{func(v *swarm.StackRecord) string { return string(v.Name) }})
	further(stacks, byPreview, key[swarm.StackRecord]{func(v *swarm.StackRecord) string {
		if v.Preview == nil {
			return ""
		}
		return byPreview
	}})
	networks := table(s, tableNetworks, key[swarm.AllocatedNetwork]{func(v *swarm.AllocatedNetwork) string { return string(v.ID) }})
	further(networks, byShared, key[swarm.AllocatedNetwork]{func(v *swarm.AllocatedNetwork) string {
		if v.Shared == nil {
			return ""
		}
		return byShared
	}})
	volumes := table(s, tableVolumes, key[swarm.KeptVolume]{func(v *swarm.KeptVolume) string { return volumeKey(v.ID, v.Node) }})
	further(volumes, byDropped, key[swarm.KeptVolume]{func(v *swarm.KeptVolume) string {
		if v.Dropped.IsZero() {
			return ""
		}
		return byDropped
	}})
	further(volumes, byVolumeNode, key[swarm.KeptVolume]{func(v *swarm.KeptVolume) string { return string(v.Node) + "\x00" + string(v.ID) }})
	further(volumes, byMoved, key[swarm.KeptVolume]{func(v *swarm.KeptVolume) string {
		if !v.Moved() || !v.Dropped.IsZero() {
			return ""
		}
		return byMoved
	}})
	further(volumes, byMoving, key[swarm.KeptVolume]{func(v *swarm.KeptVolume) string {
		if !v.Moving() {
			return ""
		}
		return byMoving
	}})
	return s
}

func table(s *memdb.DBSchema, name string, id memdb.Indexer) *memdb.TableSchema {
	t := &memdb.TableSchema{Name: name, Indexes: map[string]*memdb.IndexSchema{
		byID: {Name: byID, Unique: true, Indexer: id},
	}}
	s.Tables[name] = t
	return t
}

func further(t *memdb.TableSchema, name string, indexer memdb.Indexer) {
	t.Indexes[name] = &memdb.IndexSchema{Name: name, AllowMissing: true, Indexer: indexer}
}

func volumeKey(id swarm.VolumeID, node swarm.NodeID) string {
	return string(id) + "\x00" + string(node)
}

// eventKey sorts as its number does.
func eventKey(number uint64) string {
	return string(binary.BigEndian.AppendUint64(nil, number))
}

// key indexes values of one type by a string. A NUL ends it, so that no key
// begins another and keys sort as their strings do.
type key[T any] struct{ of func(*T) string }

// FromObject implements memdb.Indexer. An empty key is not indexed.
func (k key[T]) FromObject(object any) (bool, []byte, error) {
	v, ok := object.(*T)
	if !ok {
		return false, nil, fmt.Errorf("index a %T", object)
	}
	text := k.of(v)
	return text != "", append([]byte(text), 0), nil
}

// FromArgs implements memdb.Indexer.
func (key[T]) FromArgs(args ...any) ([]byte, error) {
	return append([]byte(args[0].(string)), 0), nil
}

// PrefixFromArgs implements memdb.PrefixIndexer.
func (key[T]) PrefixFromArgs(args ...any) ([]byte, error) {
	return []byte(args[0].(string)), nil
}

// get returns the value of that id.
func get[T any](txn *memdb.Txn, table, id string) (T, bool) {
	found, err := txn.First(table, byID, id)
	if err != nil {
		panic(fmt.Sprintf("store: %v", err)) // no such table
	}
	if found == nil {
		var none T
		return none, false
	}
	return *found.(*T), true
}

// each yields the values of an index, by id.
func each[T any](txn *memdb.Txn, table, index string, args ...any) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		found, err := txn.Get(table, index, args...)
		if err != nil {
			panic(fmt.Sprintf("store: %v", err)) // no such table or index
		}
		for v := found.Next(); v != nil && yield(v.(*T)); v = found.Next() {
		}
	}
}

// list returns copies of them.
func list[T any](txn *memdb.Txn, table, index string, args ...any) []T {
	return values(each[T](txn, table, index, args...))
}

func put[T any](txn *memdb.Txn, table string, v T) {
	if err := txn.Insert(table, &v); err != nil {
		panic(fmt.Sprintf("store: %v", err)) // no such table, or an empty id: commands with one are refused
	}
}

func remove[T any](txn *memdb.Txn, table string, v T) {
	if err := txn.Delete(table, &v); err != nil {
		panic(fmt.Sprintf("store: %v", err)) // it was not there: callers list first
	}
}
