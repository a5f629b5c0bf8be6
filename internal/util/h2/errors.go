package h2

import (
	"errors"
	"fmt"

	"golang.org/x/net/http2"
)

var (
	// ErrUnprocessed means that the server refused a request or that it was never sent. Such a
	// request can be retried whatever its method (RFC 9113, section 8.7).
	ErrUnprocessed = errors.New("request was not processed")

	// ErrProtocol means that the peer violated the protocol.
	ErrProtocol = errors.New("invalid HTTP/2")

	// ErrNotHTTP2 is the ErrProtocol of a peer that did not start with a SETTINGS frame.
	ErrNotHTTP2 = fmt.Errorf("%w: no connection preface", ErrProtocol)

	// ErrInterrupted is returned by Read while reads are interrupted.
	ErrInterrupted = errors.New("read interrupted")

	errStreamClosed = errors.New("stream is closed")
)

// ResetError is the error code with which the peer reset a stream.
type ResetError uint32

// ErrCanceled means that the peer no longer needs the stream.
const ErrCanceled = ResetError(http2.ErrCodeCancel)

func (e ResetError) Error() string { return "stream reset with " + http2.ErrCode(e).String() }

// Connection errors (RFC 9113, section 5.4.1).
const (
	errConnProtocol    = http2.ConnectionError(http2.ErrCodeProtocol)
	errConnFlowControl = http2.ConnectionError(http2.ErrCodeFlowControl)
)
