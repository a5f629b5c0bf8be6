// Package kvhistory records what concurrent clients of the key-value store observe, and checks with
// Porcupine that it is linearizable. The simulation and the end-to-end tests share it.
//
// It knows only Consul's HTTP API, and shares no code with the store. It injects no faults.
package kvhistory

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is the type of an operation.
type Kind string

// The kinds of operations.
const (
	Read      Kind = "read"       // with ?consistent
	StaleRead Kind = "stale read" // with ?stale; not checked
	Put       Kind = "put"
	Delete    Kind = "delete"
	CAS       Kind = "cas"
	Acquire   Kind = "acquire"
	Release   Kind = "release"
	Destroy   Kind = "destroy" // of a session
)

// Outcome is what the client learned about an operation.
type Outcome string

// The outcomes. A request that certainly had no effect is not recorded.
const (
	OK        Outcome = "ok"
	Refused   Outcome = "refused"    // the response was false
	NoSession Outcome = "no session" // the response was "invalid session"
	Unknown   Outcome = "unknown"    // the write may take effect at any later time, or never
)

// Version is the content of a key; the zero value means that the key does not exist. No two writes
// have the same value, so a Version corresponds to exactly one ModifyIndex.
type Version struct {
	Value  string
	Holder string // session ID
}

// Op is one request and its response. Each session locks only one key, so keys are independent.
type Op struct {
	Kind         Kind
	Key          string
	Value        string  // to write
	Session      string  // to use or destroy
	Version      Version // that a read returned, or that a CAS expects
	Outcome      Outcome
	Call, Return int64 // nanoseconds on a clock that all clients share
}

// History is the operations of any number of clients, in any order.
type History []Op

// state is the sequential specification of one key.
type state struct {
	Version
	destroyed string // the sorted IDs of the sessions that have ended; a string keeps state comparable
}

// step returns the state after an operation, and whether its recorded result is possible.
func (s state) step(op Op) (_ state, possible bool) {
	outcome := OK
	switch {
	case op.Kind == Read:
		return s, op.Version == s.Version
	case op.Kind == Delete:
		s.Version = Version{}
	case op.Kind == Destroy:
		s.destroyed = strings.Join(slices.Compact(slices.Sorted(strings.FieldsSeq(s.destroyed+" "+op.Session))), " ")
		if s.Holder == op.Session {
			s.Holder = ""
		}
	case op.Kind == Acquire && strings.Contains(s.destroyed, op.Session):
		outcome = NoSession
	case op.Kind == Acquire && (s.Holder == "" || s.Holder == op.Session):
		s.Version = Version{op.Value, op.Session}
	case op.Kind == Release && s.Holder == op.Session:
		s.Version = Version{Value: op.Value}
	case op.Kind == Put, op.Kind == CAS && op.Version == s.Version: // locks are advisory
		s.Value = op.Value
	default:
		outcome = Refused
	}
	return s, op.Outcome == outcome || op.Outcome == Unknown
}

var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(before, op, _ any) (bool, any) {
		after, possible := before.(state).step(op.(Op))
		return possible, after
	},
}

// ErrNotLinearizable means that no order of the operations explains their results.
var ErrNotLinearizable = errors.New("the history is not linearizable")

// checkTimeout bounds the search for one key, which is exponential in the number of unknown outcomes.
const checkTimeout = 2 * time.Minute

// Check returns nil if the history is linearizable. A search that times out is an error too.
func (h History) Check() error {
	byKey := map[string][]porcupine.Operation{}
	for _, op := range h {
		operation := porcupine.Operation{Input: op, Call: op.Call, Return: op.Return}
		if op.Outcome == Unknown {
			operation.Return = math.MaxInt64
		}
		if op.Kind != StaleRead {
			byKey[op.Key] = append(byKey[op.Key], operation)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		switch porcupine.CheckOperationsTimeout(model, byKey[key], checkTimeout) {
		case porcupine.Illegal:
			return fmt.Errorf("key %s: %w", key, ErrNotLinearizable)
		case porcupine.Unknown:
			return fmt.Errorf("key %s: no verdict after %s", key, checkTimeout)
		}
	}
	return nil
}

// Verify checks that the history is linearizable, and that this result means something: every kind
// of operation must have had each of its outcomes, and the check must fail once the stale reads are
// recorded as consistent. The caller must therefore have cut off a manager with clients for a while.
func (h History) Verify() error {
	if err := h.Check(); err != nil {
		return err
	}
	counts := h.Counts()
	for _, result := range []string{
		"read ok", "put ok", "delete ok", "cas ok", "cas refused", "acquire ok", "acquire refused", "acquire no session",
		"release ok", "release refused", "destroy ok",
	} {
		if counts[result] < minCount {
			return fmt.Errorf("the history has fewer than %d of %q: %v", minCount, result, counts)
		}
	}
	planted := slices.Clone(h)
	for i, op := range planted {
		if op.Kind == StaleRead {
			planted[i].Kind = Read
		}
	}
	if err := planted.Check(); !errors.Is(err, ErrNotLinearizable) {
		return errors.Join(fmt.Errorf("the check did not reject %d stale reads", counts["stale read ok"]), err)
	}
	return nil
}

const minCount = 5

// Counts returns the number of operations by kind and outcome, such as "cas refused".
func (h History) Counts() map[string]int {
	counts := map[string]int{}
	for _, op := range h {
		counts[string(op.Kind)+" "+string(op.Outcome)]++
	}
	return counts
}
