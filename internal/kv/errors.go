package kv

import (
	"errors"
	"fmt"
)

// Code classifies an Error.
type Code int

// The reasons why a request fails. Except with Uncertain, the request had no effect.
const (
	Invalid        Code = iota + 1 // the request is malformed
	Denied                         // the caller may not use the keyspace
	NotFound                       // the key, session or keyspace does not exist
	Conflict                       // a condition does not hold: an index, or who holds a lock
	InvalidSession                 // a lock names a session that does not exist
	TooLarge                       // a value, a response or the keyspace exceeds its size limit
	Throttled                      // a limit on the write rate, sessions or watches was reached
	NotLeader                      // another manager must serve the request
	Unavailable                    // no manager could serve the request
	Uncertain                      // the write may or may not have been applied
)

// Error is why a request failed. Its message is meant for the application's developer.
type Error struct {
	Code    Code   `cbor:"1,keyasint,omitempty"`
	Message string `cbor:"2,keyasint,omitempty"`
	Op      int    `cbor:"3,keyasint,omitempty"` // in Response.Failed: the index of the operation
}

// Errorf returns an Error with a formatted message.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// CodeOf returns the code of the Error that err wraps, or Unavailable for any other error.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return Unavailable
}
