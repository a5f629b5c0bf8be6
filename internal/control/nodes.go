package control

import "errors"

// ErrNodeIsUp refuses the removal of a node that is still part of the cluster.
var ErrNodeIsUp = errors.New("not down")
