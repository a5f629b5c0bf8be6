// Package cutover migrates a running stack and its volumes from Docker to gitswarm, and back.
// Progress is written to disk before each step, so an interrupted migration resumes when the
// command is run again.
package cutover

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose"
)

// An origin is the system that a stack is migrated from: Docker Swarm (swarm.go) or Docker Compose
// (project.go).
type origin interface {
	// inspect returns the stack's inventory. For a new migration, it also runs the pre-flight
	// checks, which reject a stack that would lose data or could not be restarted.
	inspect(ctx context.Context, stack string, isNew bool) (inventory, error)
	// stop stops the services and blocks until their containers have exited and will not be
	// restarted.
	stop(ctx context.Context, services []string) error
	// start scales the services to the given replica counts and blocks until they are running.
	start(ctx context.Context, replicas map[string]uint64) error
	// notReady describes a container of the services that is not ready yet, or returns "" if all
	// are ready. It checks only containers on this node.
	notReady(ctx context.Context, services []string) (string, error)
	// claim reserves the stack for this node until unclaim is called. It fails if another node is
	// migrating the stack or has migrated it.
	claim(ctx context.Context, stack string) error
	unclaim(ctx context.Context, stack string) error
	Close() error
}

// An inventory describes a stack as it exists in its origin.
type inventory struct {
	replicas map[string]uint64 // by Docker's name for the service
	dirs     map[string]string // data directory of each volume, by its name in the Compose file
	writers  []string          // services with writable mounts or host networking; they must stop in Docker before they start in gitswarm
	waiting  []string          // services whose gitswarm containers wait until their volumes are fully copied
	stopArgs map[string]string // `docker service` arguments that stop a service, by service name
	nodes    map[string]string // hostnames of the nodes that may serve the published ports, by address
}

// A migration moves one stack between Docker and gitswarm. Its progress is saved to disk so that it
// can be resumed after an interruption.
type migration struct {
	run                                     Run
	out                                     io.Writer
	stack, dir, dockerHost, dataDir, source string
	timeout                                 time.Duration

	origin       origin
	lockFile     *os.File
	node         string // gitswarm's ID for this node
	hasRecord    bool   // an earlier migration left a record
	record       record
	volumes      volumeSet
	writers      []string          // see inventory.writers
	waiting      []string          // see inventory.waiting
	ingressNodes map[string]string // see inventory.nodes
	staged       int               // number of containers waiting for their volumes
	accepted     bool              // gitswarm has accepted the stack and keeps it stopped
	watermark    watermark
	participant  *participant // set if another node coordinates the migration
	steps        timings
	stored       map[string]compose.StoredVariable // the stack's variables in the cluster
	storedErr    error                             // why stored is missing; reported only if the stack does not load without it, so that it cannot block a rollback
}

// printf prints a line of progress. Write errors are ignored because the terminal may be gone.
func (m *migration) printf(format string, args ...any) { fmt.Fprintf(m.out, format+"\n", args...) }
