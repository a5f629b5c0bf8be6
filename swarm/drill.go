package swarm

import "time"

// DrillPolicy configures restore drills. It corresponds to x-gitswarm.backup.verify.
type DrillPolicy struct {
	Every   time.Duration `cbor:"1,keyasint,omitempty"` // 0 means no scheduled drills
	Query   string        `cbor:"2,keyasint,omitempty"` // run with the client of BackupPolicy.Type
	Command []string      `cbor:"3,keyasint,omitempty"` // run in the restored copy's container; must exit with 0

	Automatic *bool `cbor:"4,keyasint,omitempty" json:",omitempty"` // verify: true or false; nil selects StackRecord.AutomaticDrills
}

// DrillHistory sums up the drills and restores of a volume. It outlasts the records of the backups.
type DrillHistory struct {
	Restored time.Time `cbor:"1,keyasint,omitzero"`  // when a drill or a restore last succeeded
	Image    string    `cbor:"2,keyasint,omitempty"` // of the service at that time, or at a later drill that failed or was inconclusive
	Skipped  string    `cbor:"3,keyasint,omitempty"` // why the automatic drill that was due last gave no result

	FailedSeed  string `cbor:"4,keyasint,omitempty" json:",omitempty"` // ID of the seed whose masking failed; empty once one succeeds
	SeedProblem string `cbor:"5,keyasint,omitempty" json:",omitempty"` // why; it never quotes the command's output
}

// Drill is the result of restoring a backup into a scratch copy to check that it is usable.
type Drill struct {
	Began   time.Time `cbor:"1,keyasint,omitzero"`
	Ended   time.Time `cbor:"2,keyasint,omitzero"`  // zero while the drill is in progress
	Problem string    `cbor:"3,keyasint,omitempty"` // why the drill failed; empty on success
	Output  string    `cbor:"4,keyasint,omitempty"` // last line of the query's output
}

// Failed reports whether the drill ended with an error.
func (d Drill) Failed() bool { return d.Problem != "" }
