package cluster

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

func addKVFlags(f *pflag.FlagSet) {
	f.String("kv-value-size", "", "maximum size of a value in the key-value store, up to 512k; '' for 512k")
	f.String("kv-total-size", "", "maximum size of each stack's keys and values, up to 256m; '' for 16m")
	f.String("kv-write-rate", "", "key-value writes per second for each stack; '' for 100")
	f.String("kv-sessions", "", "maximum number of key-value sessions of each stack; '' for 1000")
	f.String("kv-watches", "", "maximum number of concurrent blocking queries of each stack; '' for 1000")
}

func kvLimitsOf(l control.KVLimits) string {
	if l.KVTotalSize == 0 { // an older manager
		return "-"
	}
	return fmt.Sprintf("%s per value; per stack %s, %d writes/s, %d sessions, %d watches",
		bytesize.Exact(l.KVValueSize), bytesize.Exact(l.KVTotalSize), l.KVWriteRate, l.KVSessions, l.KVWatches)
}
