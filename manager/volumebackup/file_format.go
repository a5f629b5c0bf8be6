package volumebackup

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file recognizes an uploaded file by its first bytes, and decides whether a service can load it.

const (
	uploadHeadSize  = 256 << 10 // holds the first block of a zstd stream, which has up to 128 KiB
	maxUploadWindow = 64 << 20  // limits the memory for decompressing an upload

	gzipMagic     = "\x1f\x8b"
	zstdMagic     = "\x28\xb5\x2f\xfd"
	byteOrderMark = "\xef\xbb\xbf"
)

var errLacksReplica = errors.New("the archive has no data of")

// fileFormat describes an uploaded file.
type fileFormat struct {
	backup     swarm.Backup
	head       []byte // the first bytes of the contents, decompressed and without a byte order mark
	compressor string // the program that compressed it, if any
	hasBOM     bool
}

// identifyFile describes a file by its first bytes.
func identifyFile(head []byte) (f fileFormat, err error) {
	switch {
	case len(head) == 0:
		return f, errors.New("the file is empty")
	case hasPrefix(head, "age-encryption.org/"), hasPrefix(head, "-----BEGIN AGE ENCRYPTED FILE-----"):
		return f, errors.New("the file is encrypted with age; decrypt it with `age -d -i KEY_FILE`, " +
			"or add its bucket with `gitswarm backup target add` and restore the backup by its ID")
	case hasPrefix(head, gzipMagic):
		f.compressor = "gzip"
	case hasPrefix(head, zstdMagic):
		f.compressor = "zstd"
	}
	var start []byte
	if plain, err := f.decode(bytes.NewReader(head)); err == nil {
		defer plain.Close()
		start, _ = io.ReadAll(io.LimitReader(plain, uploadHeadSize)) // a compressed head ends in the middle of a block
	}
	f.head, f.hasBOM = bytes.CutPrefix(start, []byte(byteOrderMark))
	f.backup = swarm.Backup{ID: copies.File, Files: f.compressor == "zstd" && isVolumeArchive(f.head), Type: dbdump.TypeOf(f.head)}
	return f, nil
}

func hasPrefix(data []byte, prefix string) bool { return bytes.HasPrefix(data, []byte(prefix)) }

// decode returns the contents of the file, of which head is the beginning.
func (f fileFormat) decode(file io.Reader) (plain io.ReadCloser, err error) {
	switch plain = io.NopCloser(file); f.compressor {
	case "gzip":
		plain, err = gzip.NewReader(file)
	case "zstd":
		var decoder *zstd.Decoder
		if decoder, err = zstd.NewReader(file, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxUploadWindow)); err == nil {
			plain = decoder.IOReadCloser()
		}
	}
	if err == nil && f.hasBOM {
		_, err = io.CopyN(io.Discard, plain, int64(len(byteOrderMark)))
	}
	return plain, err
}

// isVolumeArchive reports whether a tar archive begins like a file backup: with the root, and then the data directory.
func isVolumeArchive(head []byte) bool {
	for entries := tar.NewReader(bytes.NewReader(head)); ; {
		entry, err := entries.Next()
		if err != nil {
			return false
		}
		if path.Clean(entry.Name) == "_data" {
			return true
		}
	}
}

// checkReplicas reads an archive, and returns an error unless it has a directory of each of the replicas.
// One without would start empty.
func (f fileFormat) checkReplicas(archive io.Reader, directories map[int][]string) error {
	plain, err := f.decode(archive)
	if err != nil {
		return fmt.Errorf("decompress the file: %w", err)
	}
	defer plain.Close()
	missing := maps.Clone(directories)
	for entries := tar.NewReader(plain); len(missing) > 0; {
		entry, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%w %s; pass --replica with the replica that it was taken from",
				errLacksReplica, volumeslots.Describe(swarm.NewSlotSet(slices.Collect(maps.Keys(missing))...)))
		} else if err != nil {
			return incomplete(err)
		}
		if parent, name := path.Split(path.Clean(entry.Name)); parent == "_data/" {
			maps.DeleteFunc(missing, func(_ int, names []string) bool { return slices.Contains(names, name) })
		}
	}
	return nil
}

// A loader describes how a service loads a file.
type loader struct {
	builtIn swarm.DatabaseType // empty for an archive or a custom command
	decoded bool               // the command needs the contents; any other gets the file as it is

	directories map[int][]string // by slot, if the replicas that an archive replaces have their own
}

// loaderFor returns how a service loads the file, or an error if the file is of another kind than its
// backups. A volume without backups takes an archive or any built-in dump.
func (f fileFormat) loaderFor(s target) (loader, error) {
	file, policy, client := f.backup, s.policy, dbdump.SQLClient(s.policy.Restore)
	var wanted string
	switch configured := s.spec.Backup != nil && swarm.NewVolumeID(s.service.Stack(), s.spec.Backup.Volume) == s.volume; {
	case policy.Type != "":
		if file.Type != "" && loads(policy.Type, file.Type) {
			return loader{builtIn: policy.Type, decoded: true}, f.checkLineEndings()
		}
		wanted = fmt.Sprintf("a %s dump from `gitswarm backup download`", policy.Type)
	case client != "": // it may exit with 0 on input that it does not understand
		if file.Type != "" && loads(client, file.Type) || dbdump.IsScriptFor(client, f.head) {
			return loader{builtIn: file.Type, decoded: true}, f.checkLineEndings()
		}
		wanted = fmt.Sprintf("a %s SQL script for its restore command", client)
	case policy.Dumps():
		if file.Type != "" && file.Type != swarm.Redis { // Redis' header is the server's, so any command may have written it
			return loader{builtIn: file.Type, decoded: true}, f.checkLineEndings()
		}
		if !file.Files {
			return loader{}, nil
		}
		wanted = "the output of its backup command"
	case file.Files:
		return loader{}, nil
	case file.Type != "" && !configured:
		return loader{builtIn: file.Type, decoded: true}, f.checkLineEndings()
	case !configured && dbdump.Detect(s.spec) != "":
		wanted = "a dump or an archive from `gitswarm backup download`"
	default:
		wanted = "an archive of files from `gitswarm backup download`"
	}
	is, remedy := f.describe(s)
	return loader{}, fmt.Errorf("the file is %s, but %s needs %s; %s", is, s.service, wanted, remedy)
}

// checkLineEndings refuses a dump that was converted to CRLF. The values in it may have been changed
// too, which only its owner can judge.
func (f fileFormat) checkLineEndings() error {
	if line, _, _ := bytes.Cut(f.head, []byte("\n")); f.backup.Type == swarm.Redis || !bytes.HasSuffix(line, []byte("\r")) {
		return nil
	}
	return fmt.Errorf("the file has Windows line endings (CRLF), which would end up in the data; "+
		"use the original file, or pipe `%s | sed 's/\\r$//'` to this command with `--file -`", f.printCommand())
}

// printCommand returns a shell command that prints the file's contents.
func (f fileFormat) printCommand() string {
	if f.compressor == "" {
		return "cat FILE"
	}
	return f.compressor + " -dc FILE"
}

// describe returns what a refused file is, and what the user can do with it.
func (f fileFormat) describe(s target) (is, remedy string) {
	const check = "check the file and the volume, or change x-gitswarm.backup to match the file"
	load := func(command string) string {
		return fmt.Sprintf("to load it into the running service, run `%s | gitswarm exec -i %s -- %s`", f.printCommand(), s.service, command)
	}
	native, isNative := dbdump.NativeFormat(f.head)
	_, notTar := tar.NewReader(bytes.NewReader(f.head)).Next()
	switch database := dbdump.Detect(s.spec); {
	case f.backup.Files:
		return "an archive of files", check
	case f.backup.Type != "":
		return fmt.Sprintf("a %s dump", f.backup.Type), check
	case isNative && database != "" && loads(database, native.Database):
		return native.Name, load(native.Import) + " on an empty database that has the roles which the dump names"
	case isNative:
		return native.Name, check
	case notTar == nil && database == "":
		return "an ordinary tar archive", load("tar -x -C DIRECTORY")
	case notTar == nil:
		return "an ordinary tar archive", check
	case hasPrefix(f.head, "\xff\xfe"), hasPrefix(f.head, "\xfe\xff"):
		return "UTF-16 text", "PowerShell's > converts a dump and can damage it, so save it again with an option such as -o"
	case hasPrefix(f.head, "BZh"), hasPrefix(f.head, "\xfd7zXZ"), hasPrefix(f.head, "PK\x03\x04"):
		return "compressed with bzip2, xz or zip", "decompress it first"
	case len(f.head) == 0:
		return fmt.Sprintf("empty, truncated or not valid %s", cmp.Or(f.compressor, "text")), "download it again"
	}
	return fmt.Sprintf("of an unknown format that begins with %.40q", f.head), check
}
