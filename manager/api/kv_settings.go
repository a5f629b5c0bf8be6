package api

import (
	"cmp"
	"strconv"

	"github.com/docker/go-units"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

func kvLimitsOf(l swarm.KVLimits) KVLimits {
	l = l.WithDefaults()
	return KVLimits{KVValueSize: l.ValueSize, KVTotalSize: l.TotalSize, KVWriteRate: l.WriteRate, KVSessions: l.Sessions, KVWatches: l.Watches}
}

// KVLimitsChange changes the limits of the key-value store. An empty value restores the default.
type KVLimitsChange struct {
	KVValueSize *string `json:"kvValueSize,omitempty" maxLength:"32" doc:"size, such as 64k; empty for the default"`
	KVTotalSize *string `json:"kvTotalSize,omitempty" maxLength:"32" doc:"size, such as 64m; empty for the default"`
	KVWriteRate *string `json:"kvWriteRate,omitempty" maxLength:"32" doc:"number of writes per second; empty for the default"`
	KVSessions  *string `json:"kvSessions,omitempty" maxLength:"32" doc:"number of sessions; empty for the default"`
	KVWatches   *string `json:"kvWatches,omitempty" maxLength:"32" doc:"number of concurrent blocking queries; empty for the default"`
}

func (r KVLimitsChange) parse() (c control.KVChange, err error) {
	size := func(flag string, text *string, most int64) (*int64, error) {
		return parseLimit(flag, text, units.RAMInBytes, 1<<10, most, "a size from 1 KiB to "+bytesize.Exact(most)+", such as 64k")
	}
	count := func(flag string, text *string) (*int, error) {
		return parseLimit(flag, text, strconv.Atoi, 1, 1e6, "a number from 1 to 1000000")
	}
	var errs [5]error
	c.ValueSize, errs[0] = size("kv-value-size", r.KVValueSize, swarm.MaxKVValueSize)
	c.TotalSize, errs[1] = size("kv-total-size", r.KVTotalSize, swarm.MaxKVTotalSize)
	c.WriteRate, errs[2] = count("kv-write-rate", r.KVWriteRate)
	c.Sessions, errs[3] = count("kv-sessions", r.KVSessions)
	c.Watches, errs[4] = count("kv-watches", r.KVWatches)
	return c, cmp.Or(errs[:]...)
}
