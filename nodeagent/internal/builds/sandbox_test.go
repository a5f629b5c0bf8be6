package builds

import (
	"errors"
	"testing"

	"github.com/gitswarm/gitswarm/internal/buildproto"
)

func TestErrorOfTheNodeCountsAsAnAttempt(t *testing.T) {
	err := new(sandbox).explain(t.Context(), errors.New("no free loop device"))
	if f, ok := errors.AsType[*buildproto.Failure](err); !ok || f.Code != buildproto.Internal {
		t.Errorf("got %#v", err)
	}
}
