package archive

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"iter"
	"math/bits"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

// A file is a sequence of frames. Numbers are varints unless noted, and a blob is a length and that many bytes.
//
//	frame  = magic, length of body (4 bytes), CRC-32C of body (4 bytes), body
//	body   = start in Unix seconds, step in seconds, index of the first new key, number of new keys, key…,
//	         totals of the host (blob), row…
//	key    = service, owner's key, owner's source (blobs)
//	row    = index of a key, totals (blob)
//	totals = bit mask of the fields that are not zero, their values; times are relative to start
const (
	magic      = "\xf5GU1"
	headerSize = len(magic) + 8

	// keyFrames is how many frames share a list of keys, and thus how many one damaged frame can affect.
	keyFrames = 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encoder encodes the consecutive frames of one file.
type encoder struct {
	indexes map[usage.Key]int
	frames  int
}

func (e *encoder) append(data []byte, frame usage.Frame, step time.Duration) []byte {
	if e.frames++; e.indexes == nil || e.frames > keyFrames {
		e.indexes, e.frames = map[usage.Key]int{}, 1
	}
	begin, known, start := len(data), len(e.indexes), frame.Start.Unix()
	var keys []byte
	for key := range frame.Services {
		if _, listed := e.indexes[key]; !listed {
			e.indexes[key] = len(e.indexes)
			for _, text := range []string{string(key.Service), key.Owner.Key, string(key.Owner.Source)} {
				keys = append(binary.AppendUvarint(keys, uint64(len(text))), text...)
			}
		}
	}
	data = append(append(data, magic...), make([]byte, headerSize-len(magic))...)
	for _, n := range []int64{start, int64(step / time.Second), int64(known), int64(len(e.indexes) - known)} {
		data = binary.AppendUvarint(data, uint64(n))
	}
	data = appendTotals(append(data, keys...), &frame.Host, start)
	for key, totals := range frame.Services {
		data = appendTotals(binary.AppendUvarint(data, uint64(e.indexes[key])), totals, start)
	}
	body := data[begin+headerSize:]
	binary.LittleEndian.PutUint32(data[begin+len(magic):], uint32(len(body)))
	binary.LittleEndian.PutUint32(data[begin+len(magic)+4:], crc32.Checksum(body, castagnoli))
	return data
}

func appendTotals(data []byte, totals *usage.Totals, start int64) []byte {
	var mask uint64
	values := make([]byte, 0, len(usage.Totals{})*binary.MaxVarintLen64)
	for field, value := range totals {
		if value == 0 {
			continue
		}
		if mask |= 1 << field; usage.IsTime(field) {
			value -= start
		}
		values = binary.AppendVarint(values, value)
	}
	head := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64), mask)
	return append(append(binary.AppendUvarint(data, uint64(len(head)+len(values))), head...), values...)
}

// cursor reads from a body. Beyond its end, numbers are zero and blobs empty.
type cursor []byte

func (c *cursor) number() uint64 {
	value, n := binary.Uvarint(*c)
	if n <= 0 {
		n = len(*c)
	}
	*c = (*c)[n:]
	return value
}

func (c *cursor) blob() cursor {
	n := c.number()
	n = min(n, uint64(len(*c)))
	blob := (*c)[:n]
	*c = (*c)[n:]
	return blob
}

// storedFrame is a frame whose totals are decoded on demand. It is valid until the next one is read.
type storedFrame struct {
	window usage.Window
	keys   []usage.Key // zero where damage has lost one
	known  int         // how many keys are unchanged since the previous frame
	host   cursor
	rest   cursor
}

// frames yields the intact frames of a file.
func frames(data []byte) iter.Seq[*storedFrame] {
	return func(yield func(*storedFrame) bool) {
		var frame storedFrame
		for len(data) > 0 {
			body, intact := bodyOf(data)
			if intact {
				data = data[headerSize+len(body):]
				if frame.parse(body) && !yield(&frame) {
					return
				}
				continue
			}
			frame.keys = nil // the lost frames may have begun another list
			next := bytes.Index(data[1:], []byte(magic))
			if next < 0 {
				return
			}
			data = data[1+next:]
		}
	}
}

func bodyOf(data []byte) (body cursor, intact bool) {
	if len(data) < headerSize || string(data[:len(magic)]) != magic {
		return nil, false
	}
	length, sum := binary.LittleEndian.Uint32(data[len(magic):]), binary.LittleEndian.Uint32(data[len(magic)+4:])
	if uint64(length) > uint64(len(data)-headerSize) {
		return nil, false
	}
	body = data[headerSize:][:length]
	return body, length > 0 && crc32.Checksum(body, castagnoli) == sum
}

func (f *storedFrame) parse(body cursor) bool {
	const maxKeys = 1 << 18
	start, step, first, added := body.number(), body.number(), body.number(), body.number()
	if first > maxKeys || added > maxKeys {
		return false
	}
	f.window = usage.Window{Since: time.Unix(int64(start), 0), Until: time.Unix(int64(start+step), 0)}
	f.known = min(len(f.keys), int(first))
	f.keys = append(f.keys[:f.known], make([]usage.Key, int(first)-f.known)...)
	f.keys = slices.Grow(f.keys, int(added))
	for range added {
		service, key, source := body.blob(), body.blob(), body.blob()
		owner := swarm.LogOwner{Key: string(key), Source: swarm.SourceID(source)}
		f.keys = append(f.keys, usage.Key{Service: swarm.ServiceID(service), Owner: owner})
	}
	f.host = body.blob()
	f.rest = body
	return true
}

// rows yields the index of each service's key, and its encoded totals.
func (f *storedFrame) rows(yield func(int, cursor) bool) {
	for rest := f.rest; len(rest) > 0; {
		index, row := rest.number(), rest.blob()
		if index < uint64(len(f.keys)) && f.keys[index].Service != "" && !yield(int(index), row) {
			return
		}
	}
}

// decode overwrites totals with a row, and returns them. It skips the fields of later releases.
func (f *storedFrame) decode(row cursor, totals *usage.Totals) *usage.Totals {
	*totals = usage.Totals{}
	start := f.window.Since.Unix()
	mask := row.number() & (1<<len(totals) - 1)
	var zigzag, shift uint64
	for _, b := range row { // queries spend most of their time here, so the varints are read in one loop
		if zigzag, shift = zigzag|uint64(b&0x7f)<<(shift&63), shift+7; b >= 0x80 {
			continue
		}
		if mask == 0 {
			break
		}
		field := bits.TrailingZeros64(mask)
		if totals[field] = int64(zigzag>>1) ^ -int64(zigzag&1); usage.IsTime(field) {
			totals[field] += start
		}
		mask, zigzag, shift = mask&(mask-1), 0, 0
	}
	return totals
}
