// Record runs the clients of package kvhistory in a container until its standard input is closed,
// and then prints their history as JSON. Its arguments are a unique name and the prefix of the keys.
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/testutil/kvhistory"
)

func main() {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	history := kvhistory.Record(ctx, kvhistory.Config{
		Name: os.Args[1], Prefix: os.Args[2], Seed: uint64(now()), Transport: &http.Transport{MaxIdleConnsPerHost: 4}, Now: now,
		Pause: 100 * time.Millisecond, // four nodes stay near the default write rate
	})
	if err := json.NewEncoder(os.Stdout).Encode(history); err != nil {
		log.Fatal(err)
	}
}

// now reads a clock that all hosts of a lab share and that is never set back.
func now() int64 {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // fails only for an unknown clock
	return t.Nano()
}
