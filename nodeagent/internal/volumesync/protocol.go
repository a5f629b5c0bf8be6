package volumesync

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"

	"github.com/gitswarm/gitswarm/swarm"
)

// A sync is one conversation, compressed with S2:
//
//	source                             destination
//	hello                        →
//	                             ←     []offer
//	opIndex                      →                    if the source has no index for a copy
//	                             ←     entries, hashes
//	opPass, changes…             →                    for each pass over each volume
//	opCommit, []state            →
//	                             ←     true           more passes and commits may follow
//	opEnd                        →
const protocolVersion = 1

const maxWriteSize = 256 << 10 // bytes of one opWrite

type hello struct {
	Version int
	Stamps  []swarm.VolumeStamp
}

// An offer says what the destination has of one volume.
type offer struct {
	Exists  bool
	Version string // empty if unknown
	Usable  bool
	Empty   bool // see state
}

type opKind uint8

// The operations. Journals store them too, so the values must not change.
const (
	opRemove opKind = iota + 1 // delete path and everything below it
	opMkdir                    // make path a directory
	opCreate                   // make path a new file of any other type; an opAttrs completes it
	opMove                     // make path a name of the file that was at from before this pass
	opLink                     // make path a name of the file that is at from
	opOpen                     // select the file at path for writing
	opAttrs                    // set the attributes and size of path
	opWrite                    // write the bytes that follow to the selected or new file
	opPunch                    // deallocate a range of the selected file

	opPass   // the following changes are for the volume with index offset, which has length bytes
	opIndex  // request an index for the volume with index offset
	opCommit // apply all passes since the last commit, or none
	opEnd
)

type op struct {
	kind opKind
	entry
	from string
	span
}

func (o *op) code(c *coder) {
	switch codeInt(c, &o.kind); o.kind {
	case opCreate, opAttrs:
		o.codeAttrs(c)
	case opRemove, opMkdir, opMove, opLink, opOpen:
		c.string(&o.path)
		c.string(&o.from)
	default:
		codeInt(c, &o.offset, &o.length)
	}
}

// check validates a change that another node has sent.
func (o *op) check() error {
	switch o.kind {
	case opWrite, opPunch:
		if o.offset >= 0 && o.length > 0 && (o.kind == opPunch || o.length <= maxWriteSize) {
			return nil
		}
	case opMove, opLink:
		return errors.Join(checkPath(o.path), checkPath(o.from))
	case opRemove, opMkdir, opCreate, opOpen, opAttrs:
		if o.kind == opAttrs && o.path == rootPath {
			return nil
		}
		return checkPath(o.path)
	}
	return errMalformed
}

// message is a record that holds JSON.
type message struct{ text string }

func (m *message) code(c *coder) { c.string(&m.text) }

// A conversation is one end of the connection.
type conversation struct {
	in      recordReader
	out     recordWriter
	pending *s2.Writer
}

func newConversation(conn io.ReadWriter, progress *Progress) *conversation {
	counted := countedConn{conn, progress}
	out := s2.NewWriter(counted, s2.WriterConcurrency(1), s2.WriterBlockSize(maxWriteSize))
	in := s2.NewReader(counted, s2.ReaderMaxBlockSize(maxWriteSize))
	return &conversation{in: recordReader{Reader: in}, out: recordWriter{Writer: out}, pending: out}
}

// say sends a message, and everything that was written before it.
func (c *conversation) say(value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return c.send(&message{string(text)})
}

func (c *conversation) send(r record) error {
	if _, err := c.out.write(r); err != nil {
		return err
	}
	return c.pending.Flush()
}

func (c *conversation) hear(value any) error {
	var m message
	if _, err := c.in.read(&m); err != nil {
		return err
	}
	return json.Unmarshal([]byte(m.text), value)
}

// countedConn counts traffic and marks errors with ErrDisconnected. Even io.EOF is an error,
// because a conversation ends with opEnd.
type countedConn struct {
	conn     io.ReadWriter
	progress *Progress
}

func (c countedConn) Read(p []byte) (int, error)  { return c.count(c.conn.Read(p)) }
func (c countedConn) Write(p []byte) (int, error) { return c.count(c.conn.Write(p)) }

func (c countedConn) count(n int, err error) (int, error) {
	if c.progress.sent.Add(int64(n)); err != nil {
		err = fmt.Errorf("%w: %s", ErrDisconnected, err.Error())
	}
	return n, err
}
