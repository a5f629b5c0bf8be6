package wire

import (
	"context"
	"time"
)

// Location is where a manager answers, by its own word.
type Location struct {
	Incarnation string        `cbor:"1,keyasint,omitempty"` // of its log's folder: which manager it is
	Address     string        `cbor:"2,keyasint,omitempty"` // host:port
	Age         time.Duration `cbor:"3,keyasint,omitempty"` // since the manager said so
}

// Locations is what one manager tells another of where managers are.
type Locations struct {
	Managers []Location `cbor:"1,keyasint,omitempty"` // the one that speaks first
}

// maxLocations bounds what is taken of one message: more managers than a log has.
const maxLocations = 64

const locateMethod = "/" + managersService + "/Locate"

func locate(s ManagerServer, ctx context.Context, told Locations) (Locations, error) { //nolint:revive // like a method
	told.Managers = told.Managers[:min(len(told.Managers), maxLocations)]
	return s.Locate(ctx, told)
}

// Locate tells the manager where managers are, and asks it the same.
func (c *Client) Locate(ctx context.Context, told Locations) (Locations, error) {
	answer, err := call[Locations](ctx, c, locateMethod, told)
	answer.Managers = answer.Managers[:min(len(answer.Managers), maxLocations)]
	return answer, err
}
