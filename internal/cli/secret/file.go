package secret

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

const maxFileSize = 16 << 20

// secretFile is a file as it was when the command started.
type secretFile struct {
	name   string
	target string // name without symbolic links
	exists bool
	mode   fs.FileMode
	data   []byte
}

func readSecretFile(name string) (f secretFile, err error) {
	f = secretFile{name: name, mode: 0o644}
	if f.target, err = atomicfile.Target(name); err != nil {
		return f, err
	}
	file, err := os.Open(f.target)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	} else if err != nil {
		return f, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return f, err
	}
	f.exists, f.mode = true, info.Mode().Perm()
	if f.data, err = io.ReadAll(io.LimitReader(file, maxFileSize+1)); len(f.data) > maxFileSize {
		return f, fmt.Errorf("%s is larger than %d MiB", name, maxFileSize>>20)
	}
	return f, err
}

// open decrypts the file with the user's keys. The cluster is never asked to decrypt.
func (f secretFile) open() (*sops.Document, error) {
	keys, err := personalKeys()
	if err != nil {
		return nil, err
	}
	doc, err := sops.Open(f.name, f.data, keys...)
	switch {
	case errors.Is(err, sops.ErrNotEncrypted):
		return nil, fmt.Errorf("%s is not encrypted; run `gitswarm secret encrypt %s` first", f.name, f.name)
	case errors.Is(err, sops.ErrNotRecipient):
		return nil, fmt.Errorf("%s %w; set SOPS_AGE_KEY_FILE, or send the output of `gitswarm secret public-key` to someone "+
			"who can run `gitswarm secret encrypt %s --recipient KEY`", f.name, err, f.name)
	case err != nil:
		return nil, fmt.Errorf("%s %w", f.name, err)
	}
	return doc, nil
}

// save encrypts plaintext, replaces the file if the result differs, and reports the outcome to w.
func (f secretFile) save(w io.Writer, doc *sops.Document, plaintext []byte) error {
	data, err := doc.Encrypt(plaintext)
	if _, syntax := errors.AsType[*sops.SyntaxError](err); syntax && !sops.Recognise(f.data) {
		return fmt.Errorf("%s %w; pass --binary to encrypt the file as a whole", f.name, err)
	}
	switch {
	case err != nil:
		return fmt.Errorf("%s %w", f.name, err)
	case len(data) > maxFileSize:
		return fmt.Errorf("%s would be larger than %d MiB", f.name, maxFileSize>>20)
	case bytes.Equal(data, f.data):
		fmt.Fprintf(w, "%s is unchanged\n", f.name)
		return nil
	}
	if now, err := readSecretFile(f.name); err != nil {
		return err
	} else if !bytes.Equal(now.data, f.data) {
		return fmt.Errorf("%s was changed by another program, and was not overwritten", f.name)
	}
	// Ciphertext is readable by all, so that its previous owner can still commit it after sudo.
	if err := atomicfile.Write(f.target, data, atomicfile.Options{Mode: f.mode | 0o044}); err != nil {
		return err
	}
	fmt.Fprintf(w, "encrypted %s\n", f.name)
	return nil
}
