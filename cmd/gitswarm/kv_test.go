package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Audit stores the events of the key-value store's operations. Other scripts compare whole event logs.
func (c *fakeManager) Audit(_ context.Context, event swarm.Event) error {
	if operation, _, _ := strings.Cut(event.Text, " "); slices.Contains(
		[]string{"get-key", "put-keys", "remove-keys", "export-keys", "end-kv-session"}, operation) {
		c.do(store.Command{Audit: &event})
	}
	return nil
}

// lock makes a stack's first task lock a key in a new session, and returns the session's ID.
func (w *world) lock(stack swarm.StackName, key string) string {
	task := w.store.View().Tasks(stack)[0]
	do := func(r kv.Request) kv.Response {
		r.Task = task.ID
		response, err := w.kv.ForNode(task.Node).Do(context.Background(), r)
		if err != nil || len(response.Failed) > 0 {
			w.t.Fatalf("lock %s: %v %v", key, err, response.Failed)
		}
		return response
	}
	id := do(kv.Request{Method: kv.CreateSession, Session: kv.Session{Name: "lead\x1b[2J", TTL: time.Hour, LockDelay: 15 * time.Second}}).Sessions[0].ID
	do(kv.Request{Method: kv.Txn, Ops: []kv.Op{{Verb: kv.OpLock, Key: key, Session: id}}})
	return id
}

// runKV runs `gitswarm kv` with the given standard streams.
func runKV(ctx context.Context, w *world, stdin []byte, stdout io.Writer, args ...string) error {
	cmd := rootCommand(&cli.App{Stdin: bytes.NewReader(stdin), Stdout: stdout, Stderr: io.Discard})
	cmd.SetArgs(append([]string{"--host", w.host, "kv"}, args...))
	return cmd.ExecuteContext(ctx)
}

func TestKVValuesAreExactInPipesAndEscapedOnTerminals(t *testing.T) {
	w, _ := liveWorld(t)
	defer w.serve(t)()
	value := []byte("\x1b[2J\r\x00\xff\u009b\u202eé")
	for len(value) < swarm.MaxKVValueSize {
		value = append(value, byte(len(value)))
	}
	var piped bytes.Buffer
	must(t, runKV(t.Context(), w, value, io.Discard, "put", "shop", "blob"))
	must(t, runKV(t.Context(), w, nil, &piped, "get", "shop", "blob"))
	if !bytes.Equal(piped.Bytes(), value) {
		t.Errorf("got %d bytes that differ from the %d written", piped.Len(), len(value))
	}

	keyboard, terminal := pty(t)
	must(t, runKV(t.Context(), w, value[:14], io.Discard, "put", "shop", "blob"))
	must(t, runKV(t.Context(), w, nil, terminal, "get", "shop", "blob"))
	fmt.Fprintln(terminal, "end") // so that the read returns even if the output has no newline
	const want = `\x1b[2J\r\x00\xff\u009b\u202eé` + "\r\n"
	if got, err := bufio.NewReader(keyboard).ReadString('\n'); got != want {
		t.Errorf("the terminal got %q, %v; want %q", got, err, want)
	}
}

// exportOf returns an export in which each key has a value of the given size.
func exportOf(t *testing.T, keys, size int) []byte {
	pairs := make([]api.KVPair, keys)
	for i := range pairs {
		pairs[i] = api.KVPair{Key: fmt.Sprintf("k/%06d", i), Flags: math.MaxUint64 - uint64(i), Value: bytes.Repeat([]byte{byte(i)}, size)}
	}
	data, err := json.MarshalIndent(pairs, "", "\t")
	must(t, err)
	return append(data, '\n')
}

func TestKVImportFillsAWholeKeyspace(t *testing.T) {
	for _, c := range []struct{ keys, size int }{{100_000, 30}, {32, swarm.MaxKVValueSize - 136}} {
		t.Run(fmt.Sprint(c.keys, " keys"), func(t *testing.T) {
			w, _ := liveWorld(t)
			defer w.serve(t)()
			file := exportOf(t, c.keys, c.size)
			must(t, runKV(t.Context(), w, file, io.Discard, "import", "shop", "-"))
			var exported, listed bytes.Buffer
			must(t, runKV(t.Context(), w, nil, &exported, "export", "shop"))
			if !bytes.Equal(exported.Bytes(), file) {
				t.Errorf("the export has %d bytes and differs from the imported %d", exported.Len(), len(file))
			}
			must(t, runKV(t.Context(), w, nil, &listed, "ls", "shop"))
			if lines := bytes.Count(listed.Bytes(), []byte("\n")); lines != 1+c.keys {
				t.Errorf("kv ls printed %d lines, want %d", lines, 1+c.keys)
			}
		})
	}
}

func TestInterruptedKVImportSaysWhatWasWritten(t *testing.T) {
	w, _ := liveWorld(t)
	defer w.serve(t)()
	file := exportOf(t, 20_000, 1)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	must(t, err)
	var writes atomic.Int64
	proxy := w.proxy()
	server := &http.Server{Handler: http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || writes.Add(1) == 1 {
			proxy.ServeHTTP(response, r)
			return
		}
		proxy.ServeHTTP(httptest.NewRecorder(), r) // the second batch is written, but never acknowledged
		interrupt()
		<-r.Context().Done()
	})}
	go func() { _ = server.Serve(listener) }() // until it is closed
	defer server.Close()

	err = runKV(ctx, w, file, io.Discard, "import", "shop", "-", "--host", "unix://"+socket)
	var written, uncertain int
	_, _ = fmt.Sscanf(fmt.Sprint(err), "import stopped: interrupted\n%d of 20000 keys were written, and up to %d more", &written, &uncertain)
	if have := w.store.View().Keyspace("shop").KeyCount(); written == 0 || have < written || have > written+uncertain {
		t.Errorf("the stack has %d keys after the error %q", have, err)
	}
}
