package previewenv

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// RehearsalPhase is how far the rehearsal of a request has come.
type RehearsalPhase string

// The phases of a rehearsal.
const (
	NoRehearsal     RehearsalPhase = "" // the preview gets no data
	Rehearsing      RehearsalPhase = "rehearsing"
	RehearsalPassed RehearsalPhase = "passed" // even if a rollback would not work
	RehearsalFailed RehearsalPhase = "failed"
)

// Verdict is the result of one part of a rehearsal. It is empty if that part did not run.
type Verdict string

// The verdicts.
const (
	Worked          Verdict = "worked"
	MigrationFailed Verdict = "migration-failed" // a pre_start step or a job failed
	Unhealthy       Verdict = "unhealthy"        // the release did not become healthy
	NoRelease       Verdict = "no-release"       // the data's environment runs none of the preview's stacks
	NotRendered     Verdict = "not-rendered"     // the revision was refused
	NoSeed          Verdict = "no-seed"          // no volume gets data, so there is nothing to rehearse
	SeedWithheld    Verdict = "seed-withheld"    // a volume got no seed, although the preview has one; see Data.Withheld
	Unchanged       Verdict = "unchanged"        // the rollback had nothing to replace
	Upgraded        Verdict = "upgraded"         // the running release's PostgreSQL cannot read the data anymore
)

// Rehearsal is the result of deploying a preview's commit over the running release, on fresh data. Only Why
// may quote a container's output, so all other fields may be published.
type Rehearsal struct {
	Revision swarm.Revision `cbor:"1,keyasint,omitempty"` // the commit that it tests
	Subject  string         `cbor:"2,keyasint,omitempty"` // see Preview.RehearsalSubject
	Waiting  string         `cbor:"3,keyasint,omitempty"` // what it waits for while it has no result, such as "its data"
	Ended    time.Time      `cbor:"4,keyasint,omitzero"`  // zero while it has no result
	Data     Data           `cbor:"5,keyasint,omitzero"`  // of the temporary preview

	Releases []Release `cbor:"6,keyasint,omitempty"`
	Baseline Verdict   `cbor:"7,keyasint,omitempty"` // of Releases on the seed, before the commit

	Migration  Verdict       `cbor:"8,keyasint,omitempty"` // of the commit
	Took       time.Duration `cbor:"9,keyasint,omitempty"` // by the commit's rollouts
	Steps      []Step        `cbor:"10,keyasint,omitempty"`
	Tables     []Table       `cbor:"11,keyasint,omitempty"` // those that it locked, rewrote or dropped; longest lock first
	Observed   bool          `cbor:"12,keyasint,omitempty"` // PostgreSQL was observed throughout, so Tables is complete
	Unobserved bool          `cbor:"17,keyasint,omitempty"` // there is a PostgreSQL server, but Tables may be incomplete

	Rollback Verdict `cbor:"13,keyasint,omitempty"` // of Releases on the migrated data
	Checks   []Check `cbor:"14,keyasint,omitempty"` // what Rollback is based on

	Logs swarm.StackName `cbor:"15,keyasint,omitempty"` // the stack whose logs explain the last failure
	Why  string          `cbor:"16,keyasint,omitempty"` // the last failure in its own words
}

// Release is what the data's environment runs of one stack.
type Release struct {
	Stack    swarm.StackName `cbor:"1,keyasint,omitempty"`
	Revision swarm.Revision  `cbor:"2,keyasint,omitempty"`
}

// Step is one run of a pre_start step or a job.
type Step struct {
	Service swarm.ServiceID `cbor:"1,keyasint,omitempty"` // with the commit's stack name, as in shop/web.pre_start[0]
	Took    time.Duration   `cbor:"2,keyasint,omitempty"`
	Failed  bool            `cbor:"3,keyasint,omitempty"`
}

// Table is what a migration did to a PostgreSQL table. The pull request chooses its name.
type Table struct {
	Name      string        `cbor:"1,keyasint,omitempty"`
	Size      int64         `cbor:"2,keyasint,omitempty"` // bytes, before the migration
	Blocks    string        `cbor:"3,keyasint,omitempty"` // "writes" or "reads and writes"; empty if it was not locked
	Locked    time.Duration `cbor:"4,keyasint,omitempty"`
	Rewritten bool          `cbor:"5,keyasint,omitempty"`
	Dropped   bool          `cbor:"6,keyasint,omitempty"`

	WritesBlocked time.Duration `cbor:"7,keyasint,omitempty"` // set if weaker locks blocked writes for longer than Locked
}

// Check is how one service of the running release was judged. Without a health check or a request, it only
// had to keep running.
type Check struct {
	Service     swarm.ServiceID `cbor:"1,keyasint,omitempty"` // with the commit's stack name
	HealthCheck bool            `cbor:"2,keyasint,omitempty"`
	Requests    []string        `cbor:"3,keyasint,omitempty"` // such as "GET /"
	Failed      bool            `cbor:"4,keyasint,omitempty"`

	RequestsFailed bool `cbor:"5,keyasint,omitempty"` // it has failed with server errors
	Job            bool `cbor:"6,keyasint,omitempty"` // a job or a per_replica step, which is listed only if it has failed
}

// Phase returns the phase of a rehearsal that CurrentRehearsal has returned.
func (r Rehearsal) Phase() RehearsalPhase {
	switch {
	case r.Subject == "", r.Migration == NoSeed:
		return NoRehearsal
	case r.Ended.IsZero():
		return Rehearsing
	case r.Migration == Worked:
		return RehearsalPassed
	}
	return RehearsalFailed
}

// RollbackFails reports whether the running release was found not to work on the migrated data.
func (r Rehearsal) RollbackFails() bool {
	return r.Rollback == Unhealthy || r.Rollback == MigrationFailed || r.Rollback == Upgraded
}

// RehearsalSubject identifies what a rehearsal of the preview tests. A result counts only for its subject.
func (p Preview) RehearsalSubject() string {
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %q %d", p.Request.Revision.Commit(), p.Request.DataFrom, p.Data.Resets)
	for _, m := range p.Request.Members {
		fmt.Fprintf(sum, " %q %q %q", m.Stack, m.Images, m.Variables)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)[:8])
}

// CurrentRehearsal returns the rehearsal of the requested commit, also before it has begun. It returns the zero
// value if none is due, or if none can begin because the preview's build or data has failed.
func (p Preview) CurrentRehearsal() Rehearsal {
	if p.Request.DataFrom == "" || p.Rehearses != "" {
		return Rehearsal{}
	}
	current := p.Rehearsal
	seededSince := func(v Volume) bool { return v.State == Seeded && v.Since.After(current.Ended) }
	gotData := current.Migration == NoSeed && slices.ContainsFunc(p.Data.Volumes, seededSince) // as after a grant
	if subject := p.RehearsalSubject(); subject != current.Subject || gotData {
		current = Rehearsal{Revision: p.Request.Revision, Subject: subject}
	}
	failedEarly := func(s swarm.StackRecord) bool { return !isBuilt(s) && StateOf(s).Phase == Failed }
	if current.Ended.IsZero() && (len(p.Data.In(LoadFailed)) > 0 || slices.ContainsFunc(p.Stacks, failedEarly)) {
		return Rehearsal{}
	}
	return current
}

// ReadyToRehearse reports whether a rehearsal is due, and the preview has the images and seeds that it shares with it.
func (p Preview) ReadyToRehearse() bool {
	// No rollout begins before the leader has decided what the volumes get. Until then, it looks as if none got a seed.
	begun := func(s swarm.StackRecord) bool {
		return s.Healthy.Content != "" || s.Rollout.Phase != swarm.PhaseNone && s.Rollout.Phase != swarm.PhaseWaiting
	}
	if len(p.Data.Volumes) == 0 && !slices.ContainsFunc(p.Stacks, begun) {
		return false
	}
	unbuilt := slices.ContainsFunc(p.Stacks, func(s swarm.StackRecord) bool { return !isBuilt(s) })
	return p.CurrentRehearsal().Phase() == Rehearsing && !unbuilt && len(p.Data.In(Loading)) == 0
}

func isBuilt(stack swarm.StackRecord) bool { return stack.Head.Content != "" && !stack.Head.Unbuilt }
