//go:build !linux

package sandbox

import (
	"errors"
	"time"
)

// CPULimitMessage is the message that a child prints to stderr when it exceeds its CPU time limit.
const CPULimitMessage = "out of CPU time"

// Enter fails: only Linux has a sandbox.
func Enter(string, int64) (string, error) { return "", errors.ErrUnsupported }

// LimitCPU fails: only Linux has a sandbox.
func LimitCPU(time.Duration) error { return errors.ErrUnsupported }

// ExitOnCPULimit does nothing, because no limit can be set.
func ExitOnCPULimit() {}
