package costs

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"reflect"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/store"
)

// raftLog follows the Raft log of a running manager by reading its files. That costs the daemon
// nothing, and unlike the Raft index it tells an operation's entries from those of a timer.
type raftLog struct {
	dir     string
	keyring *seal.Keyring
	last    uint64 // index of the last entry that was read
}

func openRaftLog(dataDir string) (*raftLog, error) {
	keyring, err := seal.Open(filepath.Join(dataDir, "keys"), nil)
	return &raftLog{dir: filepath.Join(dataDir, "raft", "log"), keyring: keyring}, err
}

// read returns the entries since the last call. Raft's own entries are empty commands.
func (l *raftLog) read() (commands []store.Command, err error) {
	err = segment.NewFiler(l.dir, walfs.New()).DumpLogs(l.last, 0, func(_ types.SegmentInfo, stored types.LogEntry) (bool, error) {
		command, err := l.decode(stored.Data)
		if err != nil {
			return false, fmt.Errorf("read Raft entry %d: %w", stored.Index, err)
		}
		commands, l.last = append(commands, command), stored.Index
		return true, nil
	})
	return commands, err
}

// decode mirrors entryContext and decodeEntry in manager/store.
func (l *raftLog) decode(stored []byte) (command store.Command, err error) {
	var entry raft.Log
	if err := new(wal.BinaryCodec).Decode(stored, &entry); err != nil || entry.Type != raft.LogCommand {
		return command, err
	}
	context := binary.BigEndian.AppendUint64([]byte("gitswarm log entry"), entry.Index)
	context = append(binary.BigEndian.AppendUint64(context, entry.Term), byte(entry.Type))
	plain, err := l.keyring.Open(entry.Data, context)
	if err != nil {
		return command, err
	}
	err = codec.Decode(plain[1:], &command)
	return command, err
}

// setFields names the pointers, slices and maps of a struct that are set.
func setFields(value any) (names []string) {
	v := reflect.ValueOf(value)
	for i := range v.NumField() {
		kind := v.Field(i).Kind()
		if (kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map) && !v.Field(i).IsNil() {
			names = append(names, v.Type().Field(i).Name)
		}
	}
	return names
}
