package daemon

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLockWaitsOnlyForADaemonThatIsExiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := Config{DataDir: t.TempDir(), RunDir: t.TempDir()}
		unlock, err := config.lock()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := config.lock(); err == nil {
			t.Fatal("two daemons hold the lock")
		}
		time.AfterFunc(time.Second, unlock)
		if unlock, err = config.lock(); err != nil {
			t.Fatal(err)
		}
		unlock()
	})
}
