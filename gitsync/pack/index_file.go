package pack

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"
)

// newIndex sorts objects by hash, and lists them as gitformat-pack(5) describes. An idxfile.Writer would need
// several times their memory.
func newIndex(objects []packed, checksum plumbing.Hash) *idxfile.MemoryIndex {
	slices.SortFunc(objects, func(a, b packed) int {
		return cmp.Or(bytes.Compare(a.hash[:], b.hash[:]), cmp.Compare(a.offset, b.offset))
	})
	objects = slices.CompactFunc(objects, func(a, b packed) bool { return a.hash == b.hash })
	index := &idxfile.MemoryIndex{Version: idxfile.VersionSupported, PackfileChecksum: checksum}
	start := 0
	for first := range index.Fanout {
		end := sort.Search(len(objects), func(i int) bool { return int(objects[i].hash[0]) > first })
		index.Fanout[first], index.FanoutMapping[first] = uint32(end), -1
		if end > start {
			index.FanoutMapping[first] = len(index.Names)
			addBucket(index, objects[start:end])
		}
		start = end
	}
	return index
}

// addBucket adds the objects whose hashes have the same first byte.
func addBucket(index *idxfile.MemoryIndex, objects []packed) {
	const inOffset64 = 1 << 31
	names := make([]byte, 0, len(objects)*len(plumbing.ZeroHash))
	var offsets, crcs []byte
	for _, object := range objects {
		offset := uint64(object.offset)
		if offset >= inOffset64 {
			index.Offset64 = binary.BigEndian.AppendUint64(index.Offset64, offset)
			offset = inOffset64 | uint64(len(index.Offset64)/8-1)
		}
		names = append(names, object.hash[:]...)
		offsets = binary.BigEndian.AppendUint32(offsets, uint32(offset))
		crcs = binary.BigEndian.AppendUint32(crcs, object.crc)
	}
	index.Names, index.Offset32, index.CRC32 = append(index.Names, names), append(index.Offset32, offsets), append(index.CRC32, crcs)
}
