package kvhistory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	keyCount       = 3
	requestTimeout = 30 * time.Second
)

// Config describes the clients of one node.
type Config struct {
	Name      string // unique among the nodes
	Prefix    string // of the keys, which must not exist yet
	Seed      uint64
	Pause     time.Duration     // the mean time between a client's actions
	Transport http.RoundTripper // reaches consul:8500
	Now       func() int64
}

// Record runs a node's clients until ctx is done and their last requests have ended. Reads have
// clients of their own, so that they continue while writes wait for a leader.
func Record(ctx context.Context, config Config) History {
	roles := []func(*client){
		(*client).mixed,
		(*client).mixed,
		func(c *client) { c.read(Read) },
		func(c *client) { c.read(StaleRead) },
	}
	histories := make([]History, len(roles))
	var wg sync.WaitGroup
	for i, act := range roles {
		wg.Go(func() {
			c := &client{Config: config, id: i, random: rand.New(rand.NewPCG(config.Seed, uint64(i)))} //nolint:gosec // reproducible
			for sleep.For(ctx, time.Duration(c.random.Int64N(int64(2*c.Pause)))) == nil {
				c.key = c.random.IntN(keyCount)
				act(c)
			}
			histories[i] = c.history
		})
	}
	wg.Wait()
	return slices.Concat(histories...)
}

// client sends one request at a time.
type client struct {
	Config
	id       int
	random   *rand.Rand
	key      int // that the current action uses
	sessions [keyCount]string
	writes   int
	history  History
}

func (c *client) keyName() string { return fmt.Sprint(c.Prefix, c.key) }

// mixed does a random action.
func (c *client) mixed() {
	path, session := "kv/"+c.keyName(), c.sessions[c.key]
	switch n := c.random.IntN(10); {
	case session == "":
		c.createSession()
	case n < 1:
		c.write(Op{Kind: Put}, "PUT", path)
	case n < 2:
		c.write(Op{Kind: Delete}, "DELETE", path)
	case n < 4:
		if version, index, ok := c.read(Read); ok {
			for range 2 { // the second uses an outdated index, unless the first failed
				c.write(Op{Kind: CAS, Version: version}, "PUT", fmt.Sprint(path, "?cas=", index))
			}
		}
	case n < 7:
		c.write(Op{Kind: Acquire, Session: session}, "PUT", path+"?acquire="+session)
		if c.random.IntN(2) == 0 { // otherwise, few releases would succeed
			c.write(Op{Kind: Release, Session: session}, "PUT", path+"?release="+session)
		}
	case n < 9:
		c.write(Op{Kind: Release, Session: session}, "PUT", path+"?release="+session)
	default:
		if c.write(Op{Kind: Destroy, Session: session}, "PUT", "session/destroy/"+session) == OK {
			c.write(Op{Kind: Acquire, Session: session}, "PUT", path+"?acquire="+session)
			c.sessions[c.key] = ""
		}
	}
}

// createSession creates a session that never expires and has no lock delay, so the model needs no clock.
func (c *client) createSession() {
	var created struct{ ID string }
	status, body, _ := c.send("PUT", "session/create", `{"NodeChecks": [], "LockDelay": "0s"}`)
	if status == http.StatusOK && json.Unmarshal([]byte(body), &created) == nil {
		c.sessions[c.key] = created.ID
	}
}

func (c *client) read(kind Kind) (_ Version, modifyIndex uint64, ok bool) {
	mode := map[Kind]string{Read: "?consistent", StaleRead: "?stale"}[kind]
	op := Op{Kind: kind, Key: c.keyName(), Outcome: OK, Call: c.Now()}
	status, body, _ := c.send("GET", "kv/"+op.Key+mode, "")
	var pair [1]struct {
		Value       []byte
		Session     string
		ModifyIndex uint64
	}
	if status != http.StatusNotFound && (status != http.StatusOK || json.Unmarshal([]byte(body), &pair) != nil) {
		return Version{}, 0, false
	}
	op.Version, op.Return = Version{string(pair[0].Value), pair[0].Session}, c.Now()
	c.history = append(c.history, op)
	return op.Version, pair[0].ModifyIndex, true
}

// write records a write, unless the response promises that it had no effect. If it had one anyway,
// nothing in the history explains that, and the check fails.
func (c *client) write(op Op, method, path string) Outcome {
	c.writes++
	op.Key, op.Value, op.Call = c.keyName(), fmt.Sprintf("%s.%d.%d", c.Name, c.id, c.writes), c.Now()
	status, body, err := c.send(method, path, op.Value)
	op.Return = c.Now()
	switch {
	case status == http.StatusOK && body == "true":
		op.Outcome = OK
	case status == http.StatusOK && body == "false":
		op.Outcome = Refused
	case strings.HasPrefix(body, "invalid session"):
		op.Outcome = NoSession
	case status/100 == 4, strings.HasPrefix(body, "No cluster leader"), errors.Is(err, syscall.ECONNREFUSED):
		return ""
	default:
		op.Outcome = Unknown
	}
	c.history = append(c.history, op)
	return op.Outcome
}

func (c *client) send(method, path, body string) (status int, _ string, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://consul:8500/v1/"+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	response, err := c.Transport.RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, "", err
	}
	return response.StatusCode, strings.TrimSpace(string(data)), nil
}
