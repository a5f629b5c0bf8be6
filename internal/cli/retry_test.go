package cli

import (
	"errors"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/forward"
)

func TestRequestsAreRetriedOnlyDuringAShortOutage(t *testing.T) {
	for name, test := range map[string]struct {
		err     error
		lasts   time.Duration
		succeed bool
	}{
		"restart":     {ErrUnreachable, 5 * time.Second, true},
		"election":    {&failure.Failure{Code: forward.CodeNoLeader}, 5 * time.Second, true},
		"long outage": {ErrUnreachable, time.Hour, false},
		"other error": {fs.ErrNotExist, time.Millisecond, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := RetryDuringOutage(t.Context(), func() error {
				if time.Since(began) < test.lasts {
					return test.err
				}
				return nil
			})
			if test.succeed && err != nil || !test.succeed && !errors.Is(err, test.err) {
				t.Errorf("%s: got error %v", name, err)
			}
		})
	}
}
