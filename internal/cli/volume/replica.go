package volume

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

// moveSource is what `volume move` moves.
type moveSource struct {
	volume string
	node   string // empty if the user has not selected a copy
	slot   int    // 0 for the whole copy
}

// findSource resolves the argument of `volume move`: a volume, or else a replica such as shop/db.2.
func findSource(ctx context.Context, a *cli.App, name, from string) (moveSource, error) {
	dot := strings.LastIndexByte(name, '.')
	slot, err := strconv.Atoi(name[dot+1:])
	if dot < 0 || err != nil || slot < 1 {
		return moveSource{volume: name, node: from}, nil
	}
	volumes, err := selectVolumes(ctx, a, func(v status.Volume) bool { return v.Mounts == "" })
	if err != nil || slices.ContainsFunc(volumes, func(v status.Volume) bool { return v.HasName(name) }) {
		return moveSource{volume: name, node: from}, err
	}
	stack, service, _ := strings.Cut(name[:dot], "/")
	for _, v := range volumes {
		own := strings.HasPrefix(v.ID, stack+"/") && slices.Contains(v.Services, service)
		if v.Dropped != nil || from != "" && from != v.Hostname && from != v.Node || !own && !slices.Contains(v.Services, name[:dot]) {
			continue
		}
		if own && slices.Contains(v.Slots, slot) {
			return moveSource{volume: v.ID, node: v.Node, slot: slot}, nil
		}
		if !own { // an external volume, which moves as a whole
			return moveSource{volume: v.ID, node: from}, nil
		}
		if len(v.Slots) == 0 && slices.Equal(v.Pins, []string{service + name[dot:]}) { // the managers are not all upgraded yet
			return moveSource{volume: v.ID, node: v.Node}, nil
		}
	}
	return moveSource{}, fmt.Errorf("%s is neither a volume nor a replica that has one; `gitswarm volume ls` lists both", name)
}

// replicasOf returns the REPLICAS column: the replicas that use a copy, and the slots that will return to it.
func replicasOf(volume status.Volume) string {
	names := slices.Clone(volume.Pins)
	for _, slot := range volume.Slots {
		if !slices.ContainsFunc(volume.Pins, func(pin string) bool { return strings.HasSuffix(pin, "."+strconv.Itoa(slot)) }) {
			names = append(names, fmt.Sprintf("slot %d (idle)", slot))
		}
	}
	return strings.Join(names, ", ")
}
