package store

import (
	"maps"

	"github.com/gitswarm/gitswarm/swarm"
)

// ScaleEnds replaces StackRecord.ScaleEnds of a stack for which a command accepts a revision.
type ScaleEnds struct {
	Stack    swarm.StackName                 `cbor:"1,keyasint,omitempty"`
	Services map[string]swarm.ServiceVersion `cbor:"2,keyasint,omitempty"`
}

func (ch *change) putScaleEnds(all []ScaleEnds) {
	for _, ends := range all {
		record, exists := ch.view().Stack(ends.Stack)
		if !exists {
			continue
		}
		record.ScaleEnds = maps.Clone(ends.Services)
		for service := range ends.Services {
			if _, scaled := record.Scale[service]; !scaled { // a rollout has ended it since admission
				dropScale(&record, service)
			}
		}
		ch.record(record)
	}
}

// dropScale forgets an operator's scale of services.
func dropScale(record *swarm.StackRecord, services ...string) {
	record.Scale, record.ScaleEnds = without(record.Scale, services), without(record.ScaleEnds, services)
}
