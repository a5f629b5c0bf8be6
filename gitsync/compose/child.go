package compose

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/sirupsen/logrus"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sandbox"
	"github.com/gitswarm/gitswarm/swarm"
)

// ChildArgument is the first argument of a process that must call ServeChild
// and nothing else.
const ChildArgument = "compose-load"

// sandboxFailure begins the error of a child that cannot enter its sandbox. Only the child's
// standard error reaches the parent, which must not blame the Compose file for this failure.
const sandboxFailure = "enclose compose loader: "

// frame is one message between parent and child: exactly one field is set.
type frame struct {
	Render *Project  `cbor:"1,keyasint,omitempty"` // to the child
	Ask    *ask      `cbor:"2,keyasint,omitempty"` // to the parent, while rendering
	Answer *answer   `cbor:"3,keyasint,omitempty"` // to the child
	Done   *rendered `cbor:"4,keyasint,omitempty"` // to the parent
	Failed string    `cbor:"5,keyasint,omitempty"` // to the parent: no commit mends this
	Idle   bool      `cbor:"7,keyasint,omitempty"` // to the child: the next project may be hours away

	Codes []swarm.FindingCode `cbor:"6,keyasint,omitempty"` // of Done.Findings, whose own encoding omits them
}

// ask is a question about the tree.
type ask struct {
	What  string `cbor:"1,keyasint,omitempty"` // "read", "list", "files" or "resolve"
	Path  string `cbor:"2,keyasint,omitempty"`
	Limit int64  `cbor:"3,keyasint,omitempty"`
}

type answer struct {
	Data    []byte       `cbor:"1,keyasint,omitempty"`
	Entries []Entry      `cbor:"2,keyasint,omitempty"`
	Files   []files.File `cbor:"3,keyasint,omitempty"`
	Folder  bool         `cbor:"4,keyasint,omitempty"`
	Refused string       `cbor:"5,keyasint,omitempty"` // a *files.Refusal
	Absent  bool         `cbor:"6,keyasint,omitempty"` // its absent
	Failed  string       `cbor:"7,keyasint,omitempty"` // the tree's own error
	Secret  bool         `cbor:"8,keyasint,omitempty"` // Data was encrypted
}

// maxFrame bounds a message: a stack's inline configs and its specs.
const maxFrame = 64 << 20

func writeFrame(to io.Writer, message frame) error {
	data, err := codec.Encode(message)
	if err != nil {
		return err
	}
	if len(data) > maxFrame {
		return fmt.Errorf("message of %d bytes is larger than %d", len(data), maxFrame)
	}
	_, err = to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	return err
}

func readFrame(from io.Reader) (frame, error) {
	var head [4]byte
	if _, err := io.ReadFull(from, head[:]); err != nil {
		return frame{}, err
	}
	length := binary.BigEndian.Uint32(head[:])
	if length > maxFrame {
		return frame{}, fmt.Errorf("message of %d bytes is larger than %d", length, maxFrame)
	}
	data := make([]byte, length)
	if _, err := io.ReadFull(from, data); err != nil {
		return frame{}, err
	}
	return decodeFrame(data)
}

// errNotText is the only way in which a message that this build has encoded can fail to decode.
var errNotText = errors.New("has a value or a path that is not valid UTF-8, as !!binary can give; write it as text")

func decodeFrame(data []byte) (message frame, err error) {
	if err := codec.Decode(data, &message); err != nil {
		return frame{}, fmt.Errorf("%w (%w)", errNotText, err)
	}
	return message, nil
}

// ServeChild loads projects for the parent process until stdin ends. The
// process gives up the file system first, but for the folder that its second
// argument names, and sets its own limits. main calls it before anything else
// if the first argument is ChildArgument, and exits when it returns.
func ServeChild(stdin io.Reader, stdout io.Writer) error {
	if len(os.Args) != 4 {
		return fmt.Errorf("%s is for internal use; run `gitswarm validate` instead", ChildArgument)
	}
	memory, err := strconv.ParseInt(os.Args[3], 10, 64)
	if err != nil {
		return fmt.Errorf("read memory limit: %w", err)
	}
	releaseMemory := supervisor.MemoryReleaser()
	scratch, err := sandbox.Enter(os.Args[2], memory)
	if err != nil {
		return fmt.Errorf(sandboxFailure+"%w", err)
	}

	os.Clearenv()                // childEnv is for the Go runtime, not for stacks
	logrus.SetOutput(io.Discard) // of compose-go: the parent takes what is said here for the reason of an end
	sandbox.ExitOnCPULimit()
	pipe := &remote{from: bufio.NewReader(stdin), to: stdout, table: keys.Of(Table()), secret: map[string]bool{}}
	for number := 0; ; number++ {
		message, err := readFrame(pipe.from)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read request: %w", err)
		}
		if message.Idle {
			releaseMemory()
			continue
		}
		if message.Render == nil {
			return errors.New("read request: missing project")
		}
		if err := pipe.serve(*message.Render, filepath.Join(scratch, strconv.Itoa(number))); err != nil {
			return fmt.Errorf("serve request: %w", err)
		}
	}
}

// remote is the tree as the child sees it: at the other end of a pipe.
type remote struct {
	from  *bufio.Reader
	to    io.Writer
	table *keys.Known

	secret map[string]bool // files that were encrypted
}

func (r *remote) serve(project Project, scratch string) error {
	defer os.RemoveAll(scratch) // created on demand: only include and extends need it

	if err := sandbox.LimitCPU(maxCPU); err != nil {
		return err
	}
	result, err := render(context.Background(), r.table, r, project, scratch)
	if err != nil {
		return writeFrame(r.to, frame{Failed: err.Error()})
	}
	done := frame{Done: &result}
	for _, finding := range result.Findings {
		done.Codes = append(done.Codes, finding.Code)
	}
	return writeFrame(r.to, done)
}

func (r *remote) ask(question ask) (answer, error) {
	if err := writeFrame(r.to, frame{Ask: &question}); err != nil {
		return answer{}, err
	}
	message, err := readFrame(r.from)
	switch {
	case err != nil:
		return answer{}, err
	case message.Answer == nil:
		return answer{}, errors.New("no response from the parent process")
	case message.Answer.Refused != "":
		return answer{}, &files.Refusal{Text: message.Answer.Refused, Absent: message.Answer.Absent}
	case message.Answer.Failed != "":
		return answer{}, errors.New(message.Answer.Failed)
	}
	return *message.Answer, nil
}

func (r *remote) Read(name string, limit int64) ([]byte, error) {
	got, err := r.ask(ask{What: "read", Path: name, Limit: limit})
	if got.Secret {
		r.secret[name] = true
	}
	return got.Data, err
}

func (r *remote) List(name string) ([]Entry, error) {
	got, err := r.ask(ask{What: "list", Path: name})
	return got.Entries, err
}

func (r *remote) Resolve(name string) (string, bool, error) {
	got, err := r.ask(ask{What: "resolve", Path: name})
	return string(got.Data), got.Folder, err
}

func (r *remote) Files(name string, limit int) ([]files.File, bool, error) {
	got, err := r.ask(ask{What: "files", Path: name, Limit: int64(limit)})
	return got.Files, got.Folder, err
}
