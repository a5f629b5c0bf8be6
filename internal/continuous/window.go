// Package continuous defines the records of PostgreSQL's continuous backups. It is pure: package archive
// has their layout in a bucket, and package volumebackup makes and restores them.
package continuous

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Level is the first data level that stores a Window.
const Level = swarm.ChangeLevel

// Slot is the name of the replication slot that retains the log until it is uploaded.
const Slot = "gitswarm_backup"

// An LSN is a position in PostgreSQL's write-ahead log, in bytes.
type LSN uint64

// String returns the position as PostgreSQL writes it.
func (l LSN) String() string { return fmt.Sprintf("%X/%X", uint64(l>>32), uint32(l)) }

// A Mark says that every transaction which had committed by Time, according to the database's clock, is in the
// log before LSN. LSN is the end of a record, so a complete recovery reaches it.
type Mark struct {
	LSN  LSN       `cbor:"1,keyasint,omitempty"`
	Time time.Time `cbor:"2,keyasint,omitzero"`
}

// Max returns the mark that is further along the log, or the later one if both have the same position.
func (m Mark) Max(other Mark) Mark {
	if other.LSN > m.LSN || other.LSN == m.LSN && other.Time.After(m.Time) {
		return other
	}
	return m
}

// Server describes the database cluster that writes a log. If any of it changes, the log is another one.
type Server struct {
	System      string `cbor:"1,keyasint,omitempty"` // PostgreSQL's system identifier
	Major       string `cbor:"2,keyasint,omitempty"`
	Timeline    uint32 `cbor:"3,keyasint,omitempty"`
	SegmentSize int64  `cbor:"4,keyasint,omitempty"` // in bytes
}

// Segment returns the name of the log file that contains a position.
func (s Server) Segment(at LSN) string {
	number, perID := uint64(at)/uint64(s.SegmentSize), uint64(1<<32)/uint64(s.SegmentSize)
	return fmt.Sprintf("%08X%08X%08X", s.Timeline, number/perID, number%perID)
}

// Base is a base backup. It can be restored once the log from Start to End is uploaded.
type Base struct {
	ID     string       `cbor:"1,keyasint,omitempty"` // see swarm.NewBackupID
	Start  LSN          `cbor:"2,keyasint,omitempty"`
	End    Mark         `cbor:"3,keyasint,omitzero"`  // the earliest point to which it can be restored
	Size   int64        `cbor:"4,keyasint,omitempty"` // of the tar archive, in bytes
	Digest swarm.Digest `cbor:"5,keyasint,omitempty"` // likewise
}

// Skew is how far the database's clock has been ahead of the leader's since a time.
type Skew struct {
	Since time.Time     `cbor:"1,keyasint,omitzero"`
	Ahead time.Duration `cbor:"2,keyasint,omitempty"`
}

// Ending is the reason why a window gets no more log.
type Ending string

// The endings.
const (
	Open     Ending = ""
	Replaced Ending = "replaced" // the volume has another generation, the cluster another epoch, or the policy another target
	Gap      Ending = "gap"      // the server no longer has the log that follows, or has a different one
	Disabled Ending = "disabled" // no policy asks for it anymore
)

// Window is an unbroken stretch of one server's log in a bucket, with the base backups that it applies to.
// Stored values, including their slices, are immutable.
type Window struct {
	Volume swarm.VolumeID    `cbor:"1,keyasint,omitempty"`
	ID     string            `cbor:"2,keyasint,omitempty"` // see NewID
	Target string            `cbor:"3,keyasint,omitempty"`
	Stamp  swarm.VolumeStamp `cbor:"4,keyasint,omitzero"`
	Epoch  swarm.Epoch       `cbor:"5,keyasint,omitempty"`
	Began  time.Time         `cbor:"6,keyasint,omitzero"` // when the record was created

	Server   Server `cbor:"7,keyasint,omitzero"`   // zero until the server has answered
	Bases    []Base `cbor:"8,keyasint,omitempty"`  // oldest first
	Uploaded Mark   `cbor:"9,keyasint,omitzero"`   // recorded about once a minute, so the bucket may have more
	Size     int64  `cbor:"10,keyasint,omitempty"` // bytes in the bucket, roughly
	Skews    []Skew `cbor:"11,keyasint,omitempty"` // oldest first

	Ending Ending    `cbor:"12,keyasint,omitempty"`
	Ended  time.Time `cbor:"13,keyasint,omitzero"`

	Problem string      `cbor:"14,keyasint,omitempty"` // why uploads fail now, or what caused a Gap
	Warning string      `cbor:"15,keyasint,omitempty"` // what a restore does not bring back, such as unlogged tables
	Damage  string      `cbor:"16,keyasint,omitempty"` // an object that a reader found missing or corrupt
	Drill   swarm.Drill `cbor:"17,keyasint,omitzero"`  // the latest

	Slot    bool   `cbor:"18,keyasint,omitempty"` // the server may still have a replication slot for it
	Version uint64 `cbor:"19,keyasint,omitempty"` // counts the writes of the record, so that a stale one is refused
}

// NewID returns the ID of a window that begins at now. The unique part keeps apart the windows of two clusters.
func NewID(now time.Time, unique string) string {
	return "window-" + swarm.NewBackupID(now) + "-" + unique
}

// Period returns the first and the last moment to which the window can be restored, or false if there is none yet.
func (w Window) Period() (from, until time.Time, ok bool) {
	if _, ok := w.BaseFor(w.Uploaded.Time); !ok {
		return from, until, false
	}
	return w.Bases[0].End.Time, w.Uploaded.Time, true
}

// BaseFor returns the newest base backup from which the window can be restored to a time, or false if the
// window does not cover that time.
func (w Window) BaseFor(at time.Time) (Base, bool) {
	for _, base := range slices.Backward(w.Bases) {
		if !base.End.Time.After(at) && base.End.LSN <= w.Uploaded.LSN && !at.After(w.Uploaded.Time) {
			return base, true
		}
	}
	return Base{}, false
}

// DatabaseTime returns what the database's clock showed at a time of the leader's clock.
func (w Window) DatabaseTime(at time.Time) time.Time {
	for i, skew := range slices.Backward(w.Skews) {
		if i == 0 || !skew.Since.After(at) {
			return at.Add(skew.Ahead)
		}
	}
	return at
}

// Progress is what a node reports, as a line of JSON, while it serves swarm.UploadLog. The first report comes
// as soon as the server retains its log for the window, and later ones every few seconds.
type Progress struct {
	Server   Server
	Now      time.Time // by the database's clock
	Uploaded Mark      // zero until the first upload
	Stored   int64     // bytes added to the bucket since the previous report
	Problem  string    // why uploads fail; the node keeps trying
	Warning  string    // see Window
	Gap      bool      // the log cannot be continued, for the reason in Problem; this is the last report
}
