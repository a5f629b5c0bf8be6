package volumesync

import (
	"bufio"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
)

const (
	blockSize = 4 << 10

	keySize        = 16
	sumSize        = 16
	hashRecordSize = 8 + sumSize // the block's offset, then its hash

	compactionSlack = 1 << 20 // bytes of unused hashes that are always tolerated
)

// The files of an index are named after the version of the copy that they describe.
const (
	entriesSuffix = ".entries"
	hashesSuffix  = ".hashes"
)

// An index describes a copy, so that changes can be found without reading the copy. Its hash file
// holds a key and then one record for each block that is not a hole. That file is only appended
// to, so a pass costs nothing for the blocks of unchanged files.
type index struct {
	dir     string
	entries *list // nil if the copy is empty
	saved   bool  // entries belongs to a version

	hashes    *os.File
	size      int64 // of hashes
	savedSize int64 // hashes beyond it belong to no version
	live      int64 // bytes of hashes that entries refers to; set by a pass
	gmac      cipher.AEAD
}

// newIndex creates the index of an empty copy.
func newIndex(dir string) (*index, error) {
	key := make([]byte, keySize)
	_, _ = rand.Read(key) // never fails
	hashes, err := os.CreateTemp(dir, "hashes-")
	if err != nil {
		return nil, err
	}
	if _, err := hashes.Write(key); err != nil {
		hashes.Close()
		return nil, err
	}
	return loadIndex(dir, nil, hashes)
}

// openIndex opens the index of a version and deletes all others. It returns nil if that version is
// unknown or its index is damaged.
func openIndex(dir, version string) (*index, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(dir)
	for _, file := range files {
		if !strings.HasPrefix(file.Name(), fileName(version)+".") {
			err = cmp.Or(err, os.Remove(filepath.Join(dir, file.Name())))
		}
	}
	if err != nil {
		return nil, err
	}
	entries, err := os.Open(filepath.Join(dir, fileName(version)+entriesSuffix))
	if err != nil {
		return nil, nil
	}
	hashes, err := os.OpenFile(filepath.Join(dir, fileName(version)+hashesSuffix), os.O_RDWR, 0)
	if err != nil {
		entries.Close()
		return nil, nil
	}
	x, err := loadIndex(dir, &list{file: entries}, hashes)
	if err != nil {
		return nil, nil
	}
	if x.saved = true; !x.intact() {
		x.close()
		return nil, nil
	}
	return x, nil
}

// loadIndex takes ownership of the files.
func loadIndex(dir string, entries *list, hashes *os.File) (*index, error) {
	x := &index{dir: dir, entries: entries, hashes: hashes}
	key := make([]byte, keySize)
	_, err := hashes.ReadAt(key, 0)
	if err == nil {
		x.size, err = hashes.Seek(0, io.SeekEnd)
		x.savedSize = x.size
	}
	if err == nil {
		block, _ := aes.NewCipher(key) // the key size is valid
		x.gmac, err = cipher.NewGCM(block)
	}
	if err != nil {
		x.close()
		return nil, err
	}
	return x, nil
}

func (x *index) intact() bool {
	c := x.entries.cursor()
	ok := c.entry != nil
	for ; c.entry != nil && ok; c.next() {
		ok = c.entry.hashes.offset+c.entry.hashes.length <= x.size
	}
	return ok && c.err == nil
}

func (x *index) close() {
	x.setEntries(nil)
	if x.size > x.savedSize {
		_ = x.hashes.Truncate(x.savedSize) // or else compact frees the space
	}
	x.hashes.Close()
}

func (x *index) setEntries(entries *list) {
	if x.saved {
		x.entries.file.Close()
	} else {
		x.entries.discard()
	}
	x.entries, x.saved = entries, false
}

// save stores the index under a version. Earlier versions are kept, because the destination may
// never commit this one.
func (x *index) save(version string) error {
	name := filepath.Join(x.dir, version)
	err := cmp.Or(x.hashes.Sync(), x.entries.file.Sync())
	if err == nil {
		x.savedSize = x.size
		err = os.Link(x.hashes.Name(), name+hashesSuffix)
	}
	if err == nil {
		err = os.Link(x.entries.file.Name(), name+entriesSuffix)
	}
	return err
}

// compact rewrites the hash file if most of it is unused.
func (x *index) compact() error {
	if x.size <= 2*x.live+compactionSlack {
		return nil
	}
	hashes, err := os.CreateTemp(x.dir, "hashes-")
	if err != nil {
		return err
	}
	entries, err := x.copyLive(hashes)
	if err != nil {
		return errors.Join(err, hashes.Close(), os.Remove(hashes.Name()))
	}
	x.close()
	x.entries, x.hashes, x.size, x.savedSize = entries, hashes, keySize+x.live, 0
	return nil
}

func (x *index) copyLive(hashes io.Writer) (*list, error) {
	entries, err := newListWriter(x.dir)
	if err != nil {
		return nil, err
	}
	out := bufio.NewWriterSize(hashes, bufferSize)
	size, err := io.CopyN(out, io.NewSectionReader(x.hashes, 0, keySize), keySize)
	c := x.entries.cursor()
	for ; c.entry != nil && err == nil; c.next() {
		from := c.entry.hashes
		c.entry.hashes.offset, size = size, size+from.length
		_, err = io.CopyN(out, io.NewSectionReader(x.hashes, from.offset, from.length), from.length)
		err = cmp.Or(err, entries.add(c.entry))
	}
	return entries.finish(cmp.Or(err, c.err, out.Flush()))
}

var gmacNonce [12]byte

// appendHash appends the record of a block. The hash is GMAC, which is several times faster than
// SHA-256. Containers never see the key or the hashes, so they cannot construct a collision, and
// the nonce can be constant.
func (x *index) appendHash(to []byte, offset int64, block []byte) []byte {
	return x.gmac.Seal(binary.LittleEndian.AppendUint64(to, uint64(offset)), gmacNonce[:], nil, block)
}

// A hashCursor reads the hash records of one file.
type hashCursor struct {
	from   *bufio.Reader
	record [hashRecordSize]byte
	offset int64 // of the block that record describes; math.MaxInt64 at the end
	err    error
}

func (c *hashCursor) reset(x *index, of *entry) {
	var hashes span
	if of != nil {
		hashes = of.hashes
	}
	c.from.Reset(io.NewSectionReader(x.hashes, hashes.offset, hashes.length))
	c.next()
}

func (c *hashCursor) next() {
	_, err := io.ReadFull(c.from, c.record[:])
	if c.offset = int64(binary.LittleEndian.Uint64(c.record[:])); err != nil {
		c.offset = math.MaxInt64
	}
	if !errors.Is(err, io.EOF) {
		c.err = cmp.Or(c.err, err)
	}
}
