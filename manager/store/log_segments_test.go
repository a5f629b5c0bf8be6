package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func TestLogAcceptsEntriesAfterACrashWhileSealingASegment(t *testing.T) {
	fill := func(l *sealedLog) error {
		return l.StoreLog(&raft.Log{Index: l.last + 1, Data: make([]byte, segmentSize)})
	}
	truncateEnd := func(l *sealedLog) error { return l.DeleteRange(3, 3) }
	for name, c := range map[string]struct {
		before, after uint64 // number of entries
		seal          func(*sealedLog) error
		torn          bool
	}{
		"full":               {3, 4, fill, false},
		"full and torn":      {3, 3, fill, true},
		"only write is torn": {0, 0, fill, true},
		"truncated":          {3, 3, truncateEnd, false},
		"truncated and torn": {3, 3, truncateEnd, true},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir, keyring := t.TempDir(), newPlace(t).keyring
			open := func() *sealedLog {
				l, err := openLog(dir, dir, keyring, nil, newLatch())
				check(err)
				return l
			}
			l := open()
			for index := range c.before {
				check(l.StoreLog(&raft.Log{Index: index + 1}))
			}
			tail, metaFile := only(t, filepath.Join(dir, "*.wal")), filepath.Join(dir, walMetaFile)
			meta, err := os.ReadFile(metaFile)
			check(err)
			check(errors.Join(c.seal(l), l.close()))

			// Of all that, only the write to the segment reached the disk.
			data, err := os.ReadFile(tail)
			check(err)
			if c.torn {
				const commitFrameSize = 8 // and its alignment
				clear(data[(used(data)-1)/commitFrameSize*commitFrameSize:])
			}
			dir = t.TempDir()
			check(os.WriteFile(filepath.Join(dir, walMetaFile), meta, 0o600))
			check(os.WriteFile(filepath.Join(dir, filepath.Base(tail)), data, 0o600))

			for last := c.after + 1; last <= c.after+2; last++ { // the repaired log must open again
				l = open()
				check(l.StoreLog(&raft.Log{Index: last}))
				for index := range last {
					check(l.GetLog(index+1, new(raft.Log)))
				}
				check(l.close())
			}
		})
	}
}
