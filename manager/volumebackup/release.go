package volumebackup

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Data leaves its environment by one rule, whoever copies it: a mask always applies, and data without one needs a
// grant. What the cluster copies by itself, for previews and scheduled refreshes, needs a grant for masked data too.

// A holder is the environment or preview that has a stack or a volume.
type holder struct {
	environment string
	preview     string
}

// receiver returns the value of the grants that release data to the holder.
func (h holder) receiver() string {
	if h.preview != "" {
		return seeding.Previews
	}
	return h.environment
}

// holderOfStack takes a stack that no longer exists for the home's.
func holderOfStack(view *store.View, stack swarm.StackName) holder {
	record, _ := view.Stack(stack)
	h := holder{environment: view.ScopeOf(record.Of()).Name}
	if record.Preview != nil {
		h.preview = record.Preview.Name
	}
	return h
}

func holderOfVolume(view *store.View, volume swarm.VolumeID) holder {
	if _, environment := swarm.SplitEnvironment(string(volume)); environment != "" && !hostdir.IsVolume(volume) {
		return holder{environment: environment}
	}
	return holderOfStack(view, view.VolumeOwner(volume))
}

// release decides how a volume's data may reach a holder. It returns the reason if it may not.
func (t *term) release(ctx context.Context, view *store.View, volume swarm.VolumeID, to holder) (masks bool, refusal string, _ error) {
	s, err := t.target(ctx, view, volume)
	if errors.Is(err, errUnconfigured) {
		if s, err = t.requestedTarget(ctx, view, volume); err != nil { // no service uses it
			s, err = target{service: swarm.NewServiceID(view.VolumeOwner(volume), "")}, nil
		}
	}
	if err != nil {
		return false, "", err
	}
	if masks = s.policy.Mask != nil; masks || seeding.Permits(view.Grants(), s.service, to.receiver(), false) {
		return masks, "", nil
	}
	grant := swarm.Grant{Stack: s.service.Stack(), Service: s.service.Name(), Rule: seeding.UnmaskedData, Value: to.receiver()}
	return false, fmt.Sprintf("%s has no mask. Add `mask:` to its backup, or have an administrator release it as it is with `%s`",
		view.VolumeName(volume).Shown(), grant.Command()), nil
}
